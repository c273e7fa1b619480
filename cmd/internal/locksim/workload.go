package locksim

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/internal/executor/scenario"
)

// setWorkload applies the values of --workload to w. Each is a comma-separated list of NAME=VALUE pairs.
func setWorkload(w *scenario.Workload, lists []string) error {
	for _, list := range lists {
		if list == "" {
			return errors.New("--workload is empty; omit it to use the default")
		}
		for pair := range strings.SplitSeq(list, ",") {
			name, value, ok := strings.Cut(strings.TrimSpace(pair), "=")
			if !ok {
				return fmt.Errorf("--workload: %q is not NAME=VALUE", pair)
			}
			settings := scenario.WorkloadSettings()
			i := slices.IndexFunc(settings, func(s scenario.WorkloadSetting) bool { return s.Name == name })
			if i < 0 {
				return fmt.Errorf("--workload: unknown setting %q; available: %s", name, strings.Join(workloadNames(), ", "))
			}
			if err := settings[i].Set(w, value); err != nil {
				return fmt.Errorf("--workload %s: %w", name, err)
			}
		}
	}
	return nil
}

// workloadNames returns the names of the settings that are offered to users.
func workloadNames() []string {
	var names []string
	for _, s := range scenario.WorkloadSettings() {
		if !s.SelfTest {
			names = append(names, s.Name)
		}
	}
	return names
}
