package live

import (
	"crypto/tls"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/wire"
)

// converseInMySQL plays one side of a login and a statement. It returns an error if the other side's packets do not arrive.
func converseInMySQL(c net.Conn, isClient bool, encrypt func(net.Conn) net.Conn) error {
	const ok = "\x00\x01\x00\x00\x00\x00\x00"
	login := "\x00\x02\x00\x00" + strings.Repeat("\x00", 28) // the protocol 4.1
	packets := []string{"\x0a11.8\x00" + strings.Repeat("\xff", 40), login + "me\x00", ok, "\x03DELETE FROM t", ok}
	if encrypt != nil {
		packets[1] = "\x00\x0a" + login[2:] + "me\x00"
	}
	send := func(mine bool, body string) (err error) {
		if mine {
			_, err = io.WriteString(c, string([]byte{byte(len(body)), 0, 0, 0})+body)
		} else {
			_, err = wire.ReadMySQLPacket(c)
		}
		return err
	}
	_ = c.SetDeadline(time.Now().Add(testTimeout))
	for i, body := range packets {
		if i == 1 && encrypt != nil {
			if err := send(isClient, body[:len(login)]); err != nil {
				return err
			}
			c = encrypt(c)
		}
		if err := send(isClient == (i%2 == 1), body); err != nil {
			return err
		}
	}
	return nil
}

func TestTLSWithinMySQLIsDecrypted(t *testing.T) {
	id, err := identityOf("server")
	if err != nil {
		t.Fatal(err)
	}
	for _, encrypts := range []bool{false, true} {
		var asServer, asClient func(net.Conn) net.Conn
		if encrypts {
			asServer = func(c net.Conn) net.Conn { return tls.Server(c, &tls.Config{Certificates: id.certificates}) }
			asClient = func(c net.Conn) net.Conn { return tls.Client(c, &tls.Config{InsecureSkipVerify: true}) }
		}
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		var server sync.WaitGroup
		server.Go(func() {
			if c, err := listener.Accept(); err == nil {
				_ = converseInMySQL(c, false, asServer) // the client fails too
				_ = c.Close()
			}
		})
		log := wire.NewLog(func() time.Duration { return 1 }, nil)
		p, err := NewProxy(listener.Addr().String(), ProxyConfig{Chooser: seeded(), Log: log, Protocol: MySQL})
		if err != nil {
			t.Fatal(err)
		}
		c, err := net.Dial("tcp", p.Addr())
		if err != nil {
			t.Fatal(err)
		}
		err = converseInMySQL(c, true, asClient)
		if q := log.Get(log.Last()); err != nil || q.Text != "DELETE FROM t" || q.Reply != "OK, 1 affected" {
			t.Errorf("with TLS %v: %v, and the last request is %s -> %s", encrypts, err, q.Text, q.Reply)
		}
		_, _, _ = c.Close(), p.Close(), listener.Close()
		server.Wait()
	}
}
