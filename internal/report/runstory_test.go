package report

import (
	"regexp"
	"testing"

	"github.com/lockproof/lockproof/internal/explore/search"
)

func TestRunStoriesOfKnownRaces(t *testing.T) {
	for name, want := range map[string]string{
		"nats-get-put":                 `not found.*not found.*Put .*acquired.*Put .*acquired`,
		"natslock-late-release":        `delay-request.*acquired.*Remove lock-0 -> done +.arrives, sent at .*acquired`,
		"lockgate-reader-joins-writer": `shared:true.*acquired \(.*acquired shared`,
	} {
		race, err := search.FindRepro(name)
		if err != nil {
			t.Fatal(err)
		}
		r, err := race.Simulate(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		story := terminalText(t, TerminalOptions{FindingsOnly: true}, Section{Result: r})
		if !regexp.MustCompile(`(?s)`+want).MatchString(story) || regexp.MustCompile(`.{81}`).MatchString(story) {
			t.Errorf("%s:\n%s", name, story)
		}
	}
}
