package redact

import (
	"errors"
	"fmt"
	"io"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
)

func TestString(t *testing.T) {
	for _, c := range []struct{ env, text, want string }{
		{"", "at redis://ann:a/b@c@host:1/0", "at redis://ann:xxxxx@host:1/0"},
		{"", "nats://a:one@h1,nats://two@h2", "nats://a:xxxxx@h1,nats://xxxxx@h2"},
		{"", `host=h password = 'a \' b' user=ann`, "host=h password = xxxxx user=ann"},
		{"", "./lock --password abc -v", "./lock --password xxxxx -v"},
		{"", `invalid URL escape "%zz"`, `invalid URL escape "xxxxx"`},
		{"NATS_URL=nats://u:ab/cd@h", `invalid port ":ab" after host`, `invalid port ":xxxxx" after host`},
		{"NATS_URL=nats://u:abc", `invalid port ":abc" after host`, `invalid port ":xxxxx" after host`},
		{"MONGODB_URI=mongodb://u:abc%40h:1", "address u:abc@h:1", "address u:xxxxx"},
		{"LOCKPROOF_REDIS_URL=redis://abc@h/%", "redis://abc@h/%", "redis://xxxxx@h/%"},
		{"LOCKPROOF_POSTGRES_URL=password=ab cd ef port = 1", "password=ab cd ef port = 1", "password=xxxxx xxxxx port = 1"},
		{"", "open SU" + strings.Repeat("A", 56) + ": no such file", "open xxxxx: no such file"},
		{"", "open -----BEGIN NATS USER JWT-----\nabc\n------END NATS USER JWT------", "open -----BEGIN NATS USER JWT-----xxxxx-----END NATS USER JWT------"},
		{"NATS_URL=u:pw@h", "nats at u:pw@h", "nats at u:xxxxx@h"},
		{"NATS_URL=one@h1:1,two@h2:1", "one two", "xxxxx xxxxx"},
		{"NATS_URL=nats://a:one@h1, nats://b:two@h2", "h1 one h2 two", "h1 xxxxx h2 xxxxx"},
		{"MONGODB_URI=mongodb://u:a%2Fb@h", "wrong: a/b", "wrong: xxxxx"},
		{"LOCKPROOF_POSTGRES_URL=postgres://h/db?password=abc&x=y", "wrong: abc", "wrong: xxxxx"},
		{`PGPASSWORD=a"b`, `"a\"b" a%22b`, `"xxxxx" xxxxx`},
		{"KUBECONFIG=user:\n  token: abc", "no file user:\n  token: abc", "no file xxxxx"},
		{"A_SECRET={\n  first\n  second\n}", "log: second }", "log: xxxxx }"},
		{"A_TOKEN=0123456789abcdefghijklmnop", "0123456789abc\ndefghijklmnop 3456789abcdefg...", "xxxxx\nxxxxx xxxxx..."},
		{"A_PASSWORD=a'<é/b", `a''<é/b a'\u003cé/b a'<\u00e9/b a'<é\/b a'<\\u00e9/b`, "xxxxx xxxxx xxxxx xxxxx xxxxx"},
		{"db_password=abc", "wrong: abc", "wrong: xxxxx"},
		{"npm_config_api-token=abc", "wrong: abc", "wrong: xxxxx"},
		{"db_url=postgres://u:abc@h", "wrong: abc", "wrong: xxxxx"},
		{"STRIPE_KEY=sk_live_0123abcdEFGH", "wrong: sk_live_0123abcdEFGH", "wrong: xxxxx"},
		{"NATS_USER=abc", "token abc", "token xxxxx"},
		{"ETCDCTL_USER=root:abc", "root abc", "root xxxxx"},
		{"AWS_SESSION_TOKEN=12345678", "a12345678b", "axxxxxb"},
		{"AWS_SECRET_ACCESS_KEY=local", "local on localhost", "xxxxx on localhost"},
		{"LOCKPROOF_POSTGRES_URL=postgres://postgres:postgres@h", "postgres://postgres:postgres@h", "postgres://postgres:xxxxx@h"},
	} {
		if got := New([]string{c.env}, nil).String(c.text); got != c.want {
			t.Errorf("with %q: got %s, want %s", c.env, got, c.want)
		}
	}
}

func TestStringKeepsOtherText(t *testing.T) {
	r := New([]string{"LOCKPROOF_TOKEN=7", "LOCKPROOF_POSTGRES_URL=postgres://ann@h", "NATS_USER=ann", "NATS_PASSWORD=abc", "PATH=/bin:/go@v1"}, nil)
	const text = "token=7: password authentication failed for ann at postgres://ann@h, nats://h:1 in /go"
	if got := r.String(text); got != text {
		t.Errorf("got %s", got)
	}
}

func TestStringKeepsKeysOfAStore(t *testing.T) {
	for _, key := range []string{"leader1", "nightly-report-of-sales", "billing:v2:scheduler:lock"} {
		r := New([]string{"LOCK_KEY=" + key}, nil)
		r.AddCommand("./job --key " + key)
		if got := r.String(key); got != key {
			t.Errorf("got %s, want %s", got, key)
		}
	}
}

func TestStringKeepsHostsAndPorts(t *testing.T) {
	for _, address := range []string{"mongodb://a:1,b:2/db?w=x:y", "redis://[::1]:6379", "http://a:1,http://b:2", "unix:///run/a:b"} {
		if got := New(nil, []string{"--server", address}).String(address); got != address {
			t.Errorf("got %s, want %s", got, address)
		}
	}
}

func TestStringKeepsPathsBesideASecretFile(t *testing.T) {
	dir := t.TempDir()
	other := filepath.Dir(dir)
	if got := New([]string{"A_SECRET=" + dir}, nil).String(other); got != other {
		t.Errorf("got %s", got)
	}
}

func TestErrorWrapsCause(t *testing.T) {
	r := New(nil, []string{"--server=u:abc@h"})
	if err := r.Error(fmt.Errorf("abc: %w", io.EOF)); err.Error() != "xxxxx: EOF" || !errors.Is(err, io.EOF) {
		t.Errorf("got %v", err)
	}
	if err := r.Error(nil); err != nil {
		t.Errorf("got %v for nil", err)
	}
}

// FuzzPassword puts a marker into an arbitrary password, and looks for it in what a
// client library might say about the address.
func FuzzPassword(f *testing.F) {
	const marker = "zq7marker"
	for _, s := range []string{"", "/", "1/", "%zz", "%41", "@", "#", "?", ",", " ", "\n", `"`, "://", "é", "\xff", "@h/<"} {
		f.Add(s, "")
		f.Add("", s)
		f.Add(s, s)
	}
	f.Fuzz(func(t *testing.T, before, after string) {
		password := before + marker + after
		if nextURL.MatchString(password) {
			t.Skip("a list of URLs")
		}
		for _, prefix := range []string{"redis://u:", "redis://:", "nats://a:b@h,nats://u:"} {
			address := prefix + password + "@host:1"
			said := []string{address, fmt.Sprintf("%q", address), password}
			for _, part := range append(strings.Split(address, ","), address) {
				if u, err := url.Parse(part); err != nil {
					said = append(said, err.Error())
				} else {
					decoded, _ := u.User.Password()
					said = append(said, u.String(), decoded, u.Hostname(), u.Path, u.RawQuery, u.Fragment)
				}
			}
			r := New(nil, []string{"--server", address})
			for _, text := range said {
				if got := r.String(text); strings.Contains(got, marker) {
					t.Errorf("address %q: %q became %q", address, text, got)
				}
			}
		}
	})
}
