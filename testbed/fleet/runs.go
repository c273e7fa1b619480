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

// storeRuns stores the run folders of failed seeds as seed-N.tar.gz, and returns how many
// it dropped, usually for lack of space. A dropped folder can be recreated by running its
// seed.
func (s *Sweep) storeRuns(ctx context.Context, runs []*harness.Result) (dropped int, err error) {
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
		if err := withTimeout(ctx, func(ctx context.Context) error { return s.put(ctx, name+".tar.gz", packed) }); err != nil {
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

// pack returns the files in dir as a tar.gz archive with the top-level directory name.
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
