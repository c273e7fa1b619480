package safefile

import (
	"bufio"
	"compress/flate"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"regexp"
)

// ErrNotRegular is the error of Open for anything but a regular file.
var ErrNotRegular = errors.New("not a regular file")

// Open opens a file for reading. It must be a regular file: opening a named pipe
// without a writer would block forever.
func Open(path string) (*os.File, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is %s, %w", path, kindOf(info.Mode()), ErrNotRegular)
	}
	return os.Open(path)
}

func kindOf(mode fs.FileMode) string {
	switch {
	case mode.IsDir():
		return "a directory"
	case mode&fs.ModeNamedPipe != 0:
		return "a pipe"
	case mode&fs.ModeSocket != 0:
		return "a socket"
	}
	return "a device"
}

// ReadFile reads a regular file of at most limit bytes.
func ReadFile(path string, limit int64) ([]byte, error) {
	f, size, err := openSized(path, limit)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b := make([]byte, size)
	if _, err := io.ReadFull(f, b); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return b, nil
}

// Matches reports whether path is a regular file in whose first megabyte pattern has a match.
func Matches(path string, pattern *regexp.Regexp) bool {
	f, size, err := openSized(path, math.MaxInt64)
	if err != nil {
		return false
	}
	defer f.Close()
	return pattern.MatchReader(bufio.NewReader(io.LimitReader(f, min(size, 1<<20))))
}

// Digest returns the SHA-256, in hex, of a regular file of at most limit bytes.
func Digest(path string, limit int64) (string, error) {
	f, size, err := openSized(path, limit)
	if err != nil {
		return "", err
	}
	defer f.Close()
	h := sha256.New()
	if _, err := io.CopyN(h, f, size); err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return hex.EncodeToString(h.Sum(nil)), nil
}

// openSized opens a regular file and returns its size. Callers read no more than that:
// some files in /proc look regular and empty, but block or never end.
func openSized(path string, limit int64) (*os.File, int64, error) {
	f, err := Open(path)
	if err != nil {
		return nil, 0, err
	}
	info, err := f.Stat()
	if err == nil && info.Size() > limit {
		err = fmt.Errorf("%s is larger than %d bytes", path, limit)
	}
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	return f, info.Size(), nil
}

// Compressed data may expand to expansionAllowance bytes plus maxExpansion times its size.
// Histories compress to about a tenth or a twentieth, a decompression bomb to a thousandth.
const (
	maxExpansion       = 100
	expansionAllowance = 16 << 20
)

// ErrExpansion is the error of a reader from Gunzip for data that expands too much.
var ErrExpansion = fmt.Errorf("gzip data expands more than %d times; if you trust it, decompress it first", maxExpansion)

// explainGzip names the cause of an error of package gzip.
func explainGzip(err error) error {
	switch _, corrupt := errors.AsType[flate.CorruptInputError](err); {
	case errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New("truncated: the gzip data ends too soon")
	case corrupt, errors.Is(err, gzip.ErrChecksum), errors.Is(err, gzip.ErrHeader):
		return fmt.Errorf("the gzip data is damaged: %w", err)
	}
	return err
}

// Gunzip is gzip.NewReader for untrusted data; see ErrExpansion.
func Gunzip(r io.Reader) (io.Reader, error) {
	in := &countingReader{r: r}
	z, err := gzip.NewReader(in)
	if err != nil {
		return nil, explainGzip(err)
	}
	return &boundedGzip{in: in, out: &countingReader{r: z}}, nil
}

type boundedGzip struct{ in, out *countingReader }

func (g *boundedGzip) Read(b []byte) (int, error) {
	if g.out.n > expansionAllowance+maxExpansion*g.in.n {
		return 0, ErrExpansion
	}
	n, err := g.out.Read(b)
	return n, explainGzip(err)
}

type countingReader struct {
	r io.Reader
	n int64
}

func (c *countingReader) Read(b []byte) (int, error) {
	n, err := c.r.Read(b)
	c.n += int64(n)
	return n, err
}
