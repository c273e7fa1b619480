//go:build wasip1

package main

import (
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

const (
	routePort = 6222
	// lookEvery is how often a server finds out whether it leads.
	lookEvery = 100 * time.Millisecond
)

// serveInCluster serves as one of several. Whichever of them leads JetStream makes the bucket, and whichever has become the
// leader of the bucket says so (wasm.Server).
func serveInCluster(b bucket, host string, hosts []string) error {
	o := &server.Options{
		ServerName: "nats-" + strings.ReplaceAll(host, ".", "-"), Host: host,
		// A connection that was accepted has no address in the simulator, so each server tells its own.
		Cluster: server.ClusterOpts{Name: "lockproof", Host: host, Port: routePort, Advertise: route(host)},
	}
	for _, other := range hosts {
		if other != host {
			o.Routes = append(o.Routes, &url.URL{Scheme: "nats", Host: route(other)})
		}
	}
	s, err := start(o)
	if err != nil {
		return err
	}
	account, stream := server.DEFAULT_GLOBAL_ACCOUNT, "KV_"+b.name
	for led := false; s.Running(); time.Sleep(lookEvery) {
		if s.JetStreamIsLeader() && !s.JetStreamIsStreamAssigned(account, stream) && len(s.JetStreamClusterPeers()) == len(hosts) {
			_ = b.create(s) // a fault may be in the way; it is tried again
		}
		leads := s.JetStreamIsStreamLeader(account, stream)
		if leads && !led {
			fmt.Println("leads")
		}
		led = leads
	}
	return errShutDown
}

func route(host string) string { return net.JoinHostPort(host, strconv.Itoa(routePort)) }
