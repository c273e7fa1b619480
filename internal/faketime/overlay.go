package faketime

import (
	"bytes"
	_ "embed"
	"os"
	"path/filepath"
)

// The interface to offset.go.txt: the variable that names a file, and the size of that file.
const (
	goVariable = "LOCKPROOF_CLOCK"
	sharedSize = 8
)

//go:embed offset.go.txt
var offsetSource []byte

// nowFunction is the beginning of time.Now.
const nowFunction = "func Now() Time {\n\tsec, nsec, mono := "

// goOverlay returns the files, by path, to replace or add in the Go installation goroot so that time.Now
// follows a Clock. A program that is built with them and started without Clock.Env is unaffected. The
// result is nil if this version of Go cannot be patched.
func goOverlay(goroot string) (map[string][]byte, error) {
	dir := filepath.Join(goroot, "src", "time")
	source, err := os.ReadFile(filepath.Join(dir, "time.go"))
	if err != nil {
		return nil, err
	}
	before, after, ok := bytes.Cut(source, []byte(nowFunction+"runtimeNow()"))
	if !ok {
		return nil, nil
	}
	return map[string][]byte{
		filepath.Join(dir, "time.go"):             bytes.Join([][]byte{before, after}, []byte(nowFunction+"offsetNow()")),
		filepath.Join(dir, "lockproof_offset.go"): offsetSource,
	}, nil
}
