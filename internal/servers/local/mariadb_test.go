package local

import (
	"net"
	"testing"

	"github.com/lockproof/lockproof/internal/slow"
)

func TestMariaDBHasPassword(t *testing.T) {
	slow.Test(t)
	p := start(t, mariaDBKind)
	host, port, _ := net.SplitHostPort(p.Address())
	_, err := runClient(t.Context(), "mariadb", "--no-defaults", "--host="+host, "--port="+port,
		"--user="+p.Access.User, "--password="+p.Access.Password, "--execute=CREATE USER other")
	if err != nil || p.Access.Password == "" {
		t.Errorf("password %q: %v", p.Access.Password, err)
	}
}
