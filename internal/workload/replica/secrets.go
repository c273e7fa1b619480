package replica

import (
	"strings"

	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/subjects"
)

// secretsOf adds the secrets in the commands and variables of a to those of this process, and returns them all.
func secretsOf(a *subjects.Application) *redact.Redactor {
	secrets := redact.FromProcess()
	lines := append([]string{a.Setup, a.Load, ""}, a.Command...) // a word may be a script
	for _, word := range a.Command {
		if strings.Contains(word, " ") {
			word = `"` + word + `"`
		}
		lines[2] += word + " "
	}
	for _, line := range lines {
		secrets.AddCommand(withoutPlaceholders(line))
	}
	var variables []string
	for _, variable := range a.Env {
		variables = append(variables, withoutPlaceholders(variable))
	}
	secrets.AddVariables(variables)
	return secrets
}

// withoutPlaceholders masks the placeholders in text, which are no secrets. It drops those of ports, because a
// word in the place of a port would be taken for a password.
func withoutPlaceholders(text string) string {
	text = strings.NewReplacer(":{port}", "", ":{free-port}", "").Replace(text)
	return placeholder.ReplaceAllString(text, redact.Mask)
}

// WithoutSecrets returns a copy of a for reports, in which redact.Mask replaces each secret. Of a variable whose
// whole value is secret only the name remains, so a replay takes the value from its environment.
func WithoutSecrets(a *subjects.Application) *subjects.Application {
	secrets := secretsOf(a)
	mask := func(text string) string {
		// Without its placeholders as secrets, the text may have none.
		if bare := withoutPlaceholders(text); secrets.String(bare) == bare {
			return text
		}
		return secrets.String(text)
	}
	shown := &subjects.Application{Work: a.Work, Task: a.Task, Done: a.Done, Delivery: a.Delivery, TTL: a.TTL, Setup: mask(a.Setup), Load: mask(a.Load)}
	for _, pattern := range []*string{&shown.Work, &shown.Task, &shown.Done} {
		if secrets.String(*pattern) != *pattern {
			*pattern = "(" + redact.Mask + ")" // a part of it may not be a valid pattern
		}
	}
	for _, word := range a.Command {
		shown.Command = append(shown.Command, mask(word))
	}
	for _, variable := range a.Env {
		name, value, _ := strings.Cut(variable, "=")
		bare := withoutPlaceholders(value)
		switch masked := secrets.String(bare); {
		case masked == bare:
			shown.Env = append(shown.Env, variable)
		case masked == redact.Mask && bare == value:
			shown.Env = append(shown.Env, name)
		default:
			shown.Env = append(shown.Env, name+"="+masked)
		}
	}
	return shown
}
