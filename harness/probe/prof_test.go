package probe_test
import ("testing";"github.com/lockproof/lockproof/harness/probe";"github.com/lockproof/lockproof/harness/scenario")
func TestProf(t *testing.T){ s:=run(t,builtIn(t,"reference"),scenario.Scenario{},probe.Config{Only:[]string{"A.try-shared+B","release/1/lose"}}); t.Log(len(s.Probes)) }
