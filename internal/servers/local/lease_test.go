package local

import (
	"testing"

	"github.com/lockproof/lockproof/internal/slow"
)

func TestEtcdGrantsShortLease(t *testing.T) {
	slow.Test(t)
	var granted struct{ TTL string }
	grant := httpRequest{url: "http://" + start(t, Etcd).Address() + "/v3/lease/grant", body: `{"TTL": 1}`}
	if err := grant.decode(t.Context(), &granted); err != nil || granted.TTL != "1" {
		t.Errorf("got a lease of %s s, %v; want 1 s", granted.TTL, err)
	}
}

func TestMongoDBExpiresEverySecond(t *testing.T) {
	slow.Test(t)
	parameters, err := mongoCommand(t.Context(), start(t, mongoDBKind).Address(), "getParameter", bsonString("*"))
	if err != nil {
		t.Fatal(err)
	}
	if seconds := parameters.get("ttlMonitorSleepSecs").number(); seconds != 1 {
		t.Errorf("expired documents are removed every %v s", seconds)
	}
}
