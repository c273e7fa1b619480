package fleet

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/internal/tempdir"
	"github.com/lockproof/lockproof/report"
)

// keep stores the run folders of failures, each as seed-N.tar.gz. notKept is how many it could not store,
// mostly for want of space. Nothing is lost with them but time: a seed can be run again.
func (s *Sweep) keep(ctx context.Context, runs []*harness.Result) (notKept int, err error) {
	if len(runs) == 0 {
		return 0, nil
	}
	dir, err := tempdir.New("sweep")
	if err != nil {
		return len(runs), err
	}
	defer func() { err = errors.Join(err, dir.Remove()) }()
	for i, r := range runs {
		name := fmt.Sprintf("seed-%d", r.Scenario.Seed)
		folder, err := report.WriteFolder(filepath.Join(dir.Path(), name), r)
		if err != nil {
			return len(runs) - i, err
		}
		packed, err := pack(folder.Dir, name)
		if err != nil {
			return len(runs) - i, err
		}
		if err := once(ctx, func(ctx context.Context) error { return s.put(ctx, name+".tar.gz", packed) }); err != nil {
			return len(runs) - i, err
		}
	}
	return 0, nil
}

func (s *Sweep) put(ctx context.Context, name string, data []byte) error {
	store, err := s.js.ObjectStore(ctx, runsPrefix+s.Name)
	if err != nil {
		return err
	}
	_, err = store.Put(ctx, jetstream.ObjectMeta{Name: name}, bytes.NewReader(data))
	return err
}

// pack returns a folder as a compressed archive, in which it has that name.
func pack(dir, name string) ([]byte, error) {
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	archive := tar.NewWriter(z)
	for _, f := range files {
		data, err := os.ReadFile(filepath.Join(dir, f.Name()))
		if err != nil {
			return nil, err
		}
		if err := archive.WriteHeader(&tar.Header{Name: name + "/" + f.Name(), Mode: 0o644, Size: int64(len(data))}); err != nil {
			return nil, err
		}
		if _, err := archive.Write(data); err != nil {
			return nil, err
		}
	}
	err = errors.Join(archive.Close(), z.Close())
	return b.Bytes(), err
}
