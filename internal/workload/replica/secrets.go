package replica

// This file finds the passwords and keys in an application's commands and variables, so that they can
// be masked in histories and reports.

import (
	"strings"

	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/subjects"
)

// secretsOf returns a Redactor that masks the secrets in the application's commands and variables.
// It adds them to the one Redactor that all code in this process shares (see redact.FromProcess),
// and returns that.
func secretsOf(a *subjects.Application) *redact.Redactor {
	secrets := redact.FromProcess()
	// Search each word of the command as a command line of its own, because a word may be a shell
	// script.
	lines := append([]string{a.Setup, a.Load, ""}, a.Command...)
	// Also search the whole command, because a flag and its secret value may be separate words. Put
	// the whole command together in lines[2].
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

// withoutPlaceholders replaces each placeholder in text by redact.Mask, so that a placeholder such
// as {password} is not itself taken for a secret.
func withoutPlaceholders(text string) string {
	// Remove a placeholder for a port together with its colon. Otherwise redis://db:{port}/0 would
	// become redis://db:xxxxx/0. The Redactor assumes that a URL whose port is not a number is a
	// mistyped redis://user:password@host, and so would take all that follows the colon for a
	// password.
	text = strings.NewReplacer(":{port}", "", ":{free-port}", "").Replace(text)
	return placeholder.ReplaceAllString(text, redact.Mask)
}

// WithoutSecrets returns a copy of the application that may be shown in reports and saved in files:
// each secret is replaced by redact.Mask. If the whole value of an --env variable is secret, only the
// variable's name is kept, so that a replay takes the value from the environment in which it runs.
func WithoutSecrets(a *subjects.Application) *subjects.Application {
	secrets := secretsOf(a)
	mask := func(text string) string {
		// If the text has no secret outside its placeholders, return it unmasked. For example, masking
		// redis://user:{password}@{host} could replace {password} as if it were a real password. A
		// replay of the saved command would then lack the placeholder.
		if bare := withoutPlaceholders(text); secrets.String(bare) == bare {
			return text
		}
		return secrets.String(text)
	}
	shown := new(*a)
	shown.Setup, shown.Load = mask(a.Setup), mask(a.Load)
	shown.Command, shown.Env = nil, nil // they are masked below
	shown.Unmatched = nil
	for _, pattern := range []*string{&shown.Work, &shown.Task, &shown.Done} {
		if secrets.String(*pattern) != *pattern {
			// Replace the whole pattern, because masking only a part might leave an invalid regular
			// expression. The parentheses are there because --task and --done must have a capturing
			// group.
			*pattern = "(" + redact.Mask + ")"
		}
	}
	for _, word := range a.Command {
		shown.Command = append(shown.Command, mask(word))
	}
	for _, variable := range a.Env {
		name, value, _ := strings.Cut(variable, "=")
		bare := withoutPlaceholders(value)
		switch masked := secrets.String(bare); {
		case masked == bare: // the value has no secret
			shown.Env = append(shown.Env, variable)
		case masked == redact.Mask && bare == value: // the whole value is a secret
			shown.Env = append(shown.Env, name)
		default:
			shown.Env = append(shown.Env, name+"="+masked)
		}
	}
	return shown
}
