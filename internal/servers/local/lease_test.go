package local

import (
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"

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
	parameters, err := mongoCommand(t.Context(), start(t, mongoDBKind).Address(), "getParameter", bson.M{"allParameters": true})
	if err != nil {
		t.Fatal(err)
	}
	if seconds, _ := parameters.Lookup("ttlMonitorSleepSecs").AsInt64OK(); seconds != 1 {
		t.Errorf("expired documents are removed every %d s", seconds)
	}
}
