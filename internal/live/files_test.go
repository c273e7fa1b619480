package live

import (
	"os"
	"testing"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/live/trace"
)

func TestFilesFaultsAtCalls(t *testing.T) {
	if err := trace.Available(); err != nil {
		t.Skip(err)
	}
	const whole = " delivered replied answered"
	for _, c := range []struct {
		effect         fault.Effect
		moment         fault.Moment
		early, finally bool // whether the file exists during the fault, and in the end
		fate           string
	}{
		{fault.DelayRequest, "", false, true, whole},
		{fault.DelayReply, "", true, true, whole},
		{fault.ErrorReply, "", false, false, " replied answered"},
		{fault.Crash, fault.Before, false, false, ""},
		{fault.Crash, fault.Applied, true, true, " delivered replied"},
		{fault.Pause, fault.Before, false, true, whole},
	} {
		t.Run(string(c.effect)+"/"+string(c.moment), func(t *testing.T) {
			dir, log := t.TempDir(), newLog()
			files := NewFiles(dir, ProxyConfig{Log: log})
			p, err := Launcher{Files: files}.StartProcess([]string{"sh", "-c", `read -r _; echo >"$0/f"`, dir})
			if err != nil {
				t.Fatal(err)
			}
			defer p.Kill()
			exists := func() bool {
				_, err := os.Stat(dir + "/f")
				return err == nil
			}
			client := Client{Files: files, Stop: p.Stop, Continue: p.Continue, Crash: p.Kill, Restart: func() {}}
			in := inject(t, Targets{Clients: []Client{client}}, c.effect, first(c.moment))
			_ = p.Send([]byte("\n"))
			in.await()
			early := exists()
			in.end()
			<-p.Done()
			if early != c.early || exists() != c.finally {
				t.Errorf("the file exists during the fault: %t, and in the end: %t", early, exists())
			}
			expectFate(t, log.Get(1), string(c.effect)+c.fate)
		})
	}
}
