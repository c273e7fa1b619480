package replica

import (
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/internal/wire"
)

// unreadWork returns the value of history.Params.Unreadable for a run with the given requests. A connection that cannot
// be read does no harm if the application shows its work in another way, such as by its output. That is so if some
// replica has worked, although no request was meant as work.
func (c *Classifier) unreadWork(requests []wire.Request, worked bool) string {
	if worked && !slices.ContainsFunc(requests, c.Attempts) {
		return ""
	}
	return whyUnreadable(requests)
}

// whyUnreadable says why some of the requests could not be read, or returns "".
func whyUnreadable(requests []wire.Request) string {
	i := slices.IndexFunc(requests, func(q wire.Request) bool { return q.Unreadable != "" && !q.Background })
	if i < 0 {
		return ""
	}
	return fmt.Sprintf("a connection of c%d %s", requests[i].Client, requests[i].Unreadable)
}
