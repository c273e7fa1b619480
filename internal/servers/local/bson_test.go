package local

import "testing"

// helloWorld is the first example of https://bsonspec.org/faq.html.
const helloWorld = "\x16\x00\x00\x00\x02hello\x00\x06\x00\x00\x00world\x00\x00"

// everyType has a field of each type before its last, so that a wrong size hides that one.
const everyType = "\x83\x00\x00\x00" +
	"\x02s\x00\x02\x00\x00\x00x\x00" + "\x03d\x00" + helloWorld + "\x04a\x00\x05\x00\x00\x00\x00" +
	"\x05b\x00\x01\x00\x00\x00\x00x" + "\x07o\x00twelve bytes" + "\x08y\x00\x01" + "\x09t\x00 8 bytes" + "\x0an\x00" +
	"\x10i\x00\xfe\xff\xff\xff" + "\x11u\x00 8 bytes" + "\x12l\x00\x03\x00\x00\x00\x00\x00\x00\x00" +
	"\x01ok\x00\x00\x00\x00\x00\x00\x00\xf0\x3f" + "\x00"

func TestBSON(t *testing.T) {
	if got := bsonDocument(bsonField{"hello", bsonString("world")}); string(got.data) != helloWorld {
		t.Errorf("encoded %q", got.data)
	}
	document := bsonValue{bsonTypeDocument, []byte(everyType)}
	if got := document.get("d").get("hello").text(); got != "world" {
		t.Errorf("d.hello is %q", got)
	}
	for name, want := range map[string]float64{"y": 1, "i": -2, "l": 3, "ok": 1, "s": 0, "hello": 0} {
		if got := document.get(name).number(); got != want {
			t.Errorf("%s is %v, want %v", name, got, want)
		}
	}
}

func FuzzBSON(f *testing.F) {
	f.Add([]byte(everyType), "ok")
	f.Add([]byte(everyType[:20]), "d")
	f.Fuzz(func(t *testing.T, data []byte, name string) {
		field := bsonValue{bsonTypeDocument, data}.get(name)
		if field.text() != "" && field.number() != 0 || len(field.get(name).data) > len(field.data) {
			t.Errorf("decoded %v", field)
		}
	})
}
