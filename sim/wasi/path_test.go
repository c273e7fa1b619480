package wasi

import (
	"testing"
	"time"
)

func TestRename(t *testing.T) {
	d := NewDisk(func() time.Duration { return 0 })
	dir, file := d.create(true), d.create(false)
	d.root.link("dir", dir)
	d.root.link("file", file)
	if e := file.resize(100); e != 0 {
		t.Fatal(e)
	}
	if e := d.rename("/file", "/dir/file"); e != 0 || d.used != 100 {
		t.Errorf("a file of 100 bytes: error %v, %d bytes in use", e, d.used)
	}
	if e := d.rename("/dir", "/dir/inside"); e != errInvalid {
		t.Errorf("a directory into itself: error %v", e)
	}
}
