//go:build unix && lite

package main

import "testing"

func startDynamoDB(t *testing.T) testServer {
	t.Helper()
	t.Skip("left out of this build by -tags lite")
	return testServer{}
}
