package local

import (
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/lockproof/lockproof/internal/slow"
)

func needLandlock(t *testing.T) {
	t.Helper()
	if landlockVersion() == 0 {
		t.Skip("this kernel has no Landlock")
	}
}

func TestConfinedProgramWritesOnlyInItsDirectory(t *testing.T) {
	needLandlock(t)
	own := t.TempDir()
	for dir, want := range map[string]bool{own: true, t.TempDir(): false} {
		cmd := exec.Command("sh", "-c", `echo >/dev/null && echo >"$0/file"`, dir)
		confine(cmd, own)
		out, _ := cmd.CombinedOutput()
		if _, err := os.Stat(filepath.Join(dir, "file")); (err == nil) != want {
			t.Errorf("written: %v, want %v; %s", err == nil, want, out)
		}
	}
}

// SeaweedFS makes the name of a volume's files from that of its collection, which a client chooses.
func TestS3ClientCannotReachHost(t *testing.T) {
	slow.Test(t)
	needLandlock(t)
	p, other := start(t, s3Kind), t.TempDir()
	collection, err := filepath.Rel(p.Dir(), filepath.Join(other, "written"))
	if err != nil {
		t.Fatal(err)
	}
	master := loopback(p.ports[0].LocalAddr().(*net.UDPAddr).Port - 1) // it was reserved first
	grow := func(collection string) error {
		_, err := httpRequest{url: "http://" + master + "/vol/grow?count=1&collection=" + url.QueryEscape(collection)}.send(t.Context())
		return err
	}
	if err := grow("inside"); err != nil {
		t.Fatal(err)
	}
	err = grow(collection)
	if files, _ := os.ReadDir(other); len(files) > 0 {
		t.Errorf("the server wrote %v outside its directory; %v", files, err)
	}
}
