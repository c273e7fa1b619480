package live

import (
	"net"
	"testing"
)

func TestRefuseDialsKeepsPort(t *testing.T) {
	_, p, _ := setUp(t)
	for range 2 {
		p.RefuseDials()
		late, err := p.NewEndpoint()
		if err != nil {
			t.Fatal(err)
		}
		for _, address := range []string{p.Addr(), late.Addr()} {
			if other, err := net.Listen("tcp", address); err == nil {
				_ = other.Close()
				t.Errorf("another listener got %s", address)
			}
		}
		if err := p.AllowDials(); err != nil {
			t.Fatal(err)
		}
		c := dial(t, p)
		c.send("again")
		c.expect("again")
	}
}
