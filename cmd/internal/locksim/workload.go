package locksim

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/harness/scenario"
)

// workloadOverride is one validated NAME=VALUE pair of --workload.
type workloadOverride struct {
	setting scenario.WorkloadSetting
	value   string
}

// parseWorkload parses the values of --workload, each a comma-separated list of
// NAME=VALUE pairs.
func parseWorkload(lists []string) ([]workloadOverride, error) {
	var overrides []workloadOverride
	for _, list := range lists {
		if list == "" {
			return nil, errors.New("--workload is empty; omit it to use the default")
		}
		for pair := range strings.SplitSeq(list, ",") {
			name, value, ok := strings.Cut(strings.TrimSpace(pair), "=")
			if !ok {
				return nil, fmt.Errorf("--workload: %q is not NAME=VALUE", pair)
			}
			i := slices.Index(workloadNames(), name)
			if i < 0 {
				return nil, fmt.Errorf("--workload: unknown setting %q; available: %s", name, strings.Join(workloadNames(), ", "))
			}
			setting := scenario.WorkloadSettings()[i]
			if err := setting.Set(&scenario.Workload{}, value); err != nil {
				return nil, fmt.Errorf("--workload %s: %w", name, err)
			}
			overrides = append(overrides, workloadOverride{setting, value})
		}
	}
	return overrides, nil
}

func workloadNames() []string {
	var names []string
	for _, s := range scenario.WorkloadSettings() {
		names = append(names, s.Name)
	}
	return names
}
