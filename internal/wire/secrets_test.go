package wire

import (
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/redact"
)

// carriers returns conversations in which the client sends text.
func carriers(text string) [][]turn {
	return [][]turn{
		{up(cmd("SET", "leader", text))},
		{up(cmd("EVAL", "return '"+text+"'", "0"))},
		afterLogin(up(pg('Q', "SELECT '"+text+"', '"+strings.Repeat("-", 90)+"'\x00"))),
		afterLogin(up(pg('Q', "SELECT '"+strings.Repeat("-", 200)+"', '"+paddedAfter(text)+"'\x00"))),
	}
}

// paddedAfter moves the padding from before a secret to after it.
func paddedAfter(text string) string {
	secret := strings.TrimLeft(text, "-")
	return secret + text[:len(text)-len(secret)]
}

func TestSecretsAreMaskedWhereverTheyAreCut(t *testing.T) {
	secrets := map[string]string{
		"SHORT_PASSWORD": "ZZZZZZ", "ID_TOKEN": "Z.ZZZZZZZZZZZZZZZZZZZZZZZZZ1.Z", "LONG_TOKEN": "Z." + strings.Repeat("Z", 150),
		"LINES_SECRET": "ZZ ZZ\n\tZZZ\"ZZZZZZZZZZZZZZZZ\nZZZZ", "HEX_TOKEN": strings.Repeat("f9", 16),
	}
	for name, secret := range secrets {
		t.Setenv(name, secret)
		for padding := range maxLine {
			text := strings.Repeat("-", padding) + secret
			shown := []string{StoreReply("1", []byte(strings.Repeat("-", maxRecordText-maxLine)+text))}
			for _, turns := range carriers(text) {
				for _, r := range newSession(turns...).log.Since(0) {
					shown = append(shown, strings.TrimPrefix(r.Text, r.Op))
				}
			}
			if got := redact.String(strings.Join(shown, "\n")); strings.Contains(got, "Z") || strings.Contains(got, "f9") {
				t.Errorf("%s after %d bytes:\n%s", name, padding, got)
				break
			}
		}
	}
}

func TestSecretsStayOutOfOperations(t *testing.T) {
	t.Setenv("HOOK_SECRET", "onlyletters")
	if got := newSession(up(httpRequest("GET /hook/onlyletters", ""))).log.Get(1).Op; got != "GET /hook/*" {
		t.Errorf("got %s", got)
	}
}

func TestSecretsDoNotChangeWhatMatches(t *testing.T) {
	one, other := strings.Repeat("a1", 40), strings.Repeat("b2", 40)
	t.Setenv("ONE_TOKEN", one)
	t.Setenv("OTHER_TOKEN", other)
	t.Setenv("QUEUE_PASSWORD", "invoices")
	text := func(token string) string {
		return newSession(up(cmd("LPUSH", "invoices:"+token+":done", strings.Repeat("-", maxLine)))).log.Get(1).Text
	}
	got := text(one)
	if !strings.HasPrefix(got, "LPUSH invoices:") || !strings.Contains(got, ":done") {
		t.Errorf("got %s", got)
	}
	if got != text(one) || got == text(other) {
		t.Errorf("got %s, %s and %s", got, text(one), text(other))
	}
}
