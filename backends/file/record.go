package file

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"

	"github.com/lockproof/lockproof/backends/internal/version"
	"github.com/lockproof/lockproof/lock"
)

const (
	recordMagic = "lockproof-record"
	floorMagic  = "lockproof-floor"
	format      = "1"

	// maxFile exceeds the size of any file that this package writes.
	maxFile = maxValue + 4*maxKey + 256
)

var (
	errCorrupt = errors.New("it is truncated or corrupt")
	errForeign = errors.New("it is not a record of this store")
	errNewer   = errors.New("it has a newer format; update this program")
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// encodeRecord returns a human-readable header line followed by the value:
//
//	lockproof-record 1 revision 1763715634000001 bytes 5 crc32c 0f8e3c21 key "team/report"
func encodeRecord(key string, record lock.Record) []byte {
	head := fmt.Appendf(nil, "%s %s revision %s bytes %d crc32c ", recordMagic, format, record.Revision, len(record.Value))
	tail := append(strconv.AppendQuote([]byte(" key "), key), '\n')
	tail = append(tail, record.Value...)
	sum := crc32.Update(crc32.Checksum(head, castagnoli), castagnoli, tail)
	data := make([]byte, 0, len(head)+8+len(tail))
	return append(fmt.Appendf(append(data, head...), "%08x", sum), tail...)
}

// decodeRecord is the inverse of encodeRecord and rejects any other input.
func decodeRecord(data []byte) (key string, record lock.Record, err error) {
	head, value, ok := bytes.Cut(data, []byte("\n"))
	if err := checkMagic(string(head), recordMagic); err != nil {
		return "", lock.Record{}, err
	}
	fields := strings.SplitN(string(head), " ", 10)
	if !ok || len(fields) != 10 {
		return "", lock.Record{}, errCorrupt
	}
	revision, err := version.ParseNumber[uint64](lock.Revision(fields[3]))
	if err != nil {
		return "", lock.Record{}, errCorrupt
	}
	if key, err = strconv.Unquote(fields[9]); err != nil {
		return "", lock.Record{}, errCorrupt
	}
	record = lock.Record{Value: bytes.Clone(value), Revision: version.Number(revision)}
	if !bytes.Equal(encodeRecord(key, record), data) {
		return "", lock.Record{}, errCorrupt
	}
	return key, record, nil
}

func encodeFloor(floor uint64) []byte {
	return fmt.Appendf(nil, "%s %s revision %d\n", floorMagic, format, floor)
}

// decodeFloor is the inverse of encodeFloor and rejects any other input.
func decodeFloor(data []byte) (uint64, error) {
	if err := checkMagic(string(data), floorMagic); err != nil {
		return 0, err
	}
	fields := strings.Fields(string(data))
	if len(fields) != 4 {
		return 0, errCorrupt
	}
	floor, err := version.ParseNumber[uint64](lock.Revision(fields[3]))
	if err != nil || !bytes.Equal(encodeFloor(floor), data) {
		return 0, errCorrupt
	}
	return floor, nil
}

// checkMagic checks the magic word and format version. It distinguishes foreign
// files, newer formats and corrupt files.
func checkMagic(line, magic string) error {
	if line == "" {
		return errCorrupt
	}
	rest, ok := strings.CutPrefix(line, magic+" ")
	if !ok {
		return errForeign
	}
	version, _, _ := strings.Cut(rest, " ")
	if n, err := strconv.ParseUint(version, 10, 32); err == nil && strconv.FormatUint(n, 10) == version && n > 1 {
		return errNewer
	}
	if version != format {
		return errCorrupt
	}
	return nil
}

const (
	recordSuffix = ".record"
	indexSuffix  = ".index"
	lockName     = ".lockproof-lock"
	floorName    = ".lockproof-floor"
	tempPrefix   = ".lockproof-temp-"

	// maxPlain is the length of the longest encoded key that is used as a file name
	// in full. With the suffix that is 143 bytes, the lowest limit of any common file
	// system (eCryptfs); most allow 255.
	maxPlain = 143 - len(recordSuffix)
	// readablePrefix is how much of a longer name is kept.
	readablePrefix = 60
)

// fileName maps a key to a unique file name. Lower-case letters, digits, "-", "_"
// and any dot but a leading one are unchanged; every other byte becomes "=" and two
// hexadecimal digits. For example, "team.report" becomes team.report.record and
// "team/A" becomes team=2f=41.record. Upper-case letters are escaped because some
// file systems are case-insensitive.
//
// A name that is too long is truncated and ends in "~" and the SHA-256 of the key.
// The record holds the full key, so even a hash collision is detected.
func fileName(key string) string { return escape(key) + recordSuffix }

// indexName returns the name of the subdirectory that lists the records in dir.
func indexName(dir string) string { return escape(dir) + indexSuffix }

// escape returns a file name without its suffix.
func escape(key string) string {
	var b strings.Builder
	b.Grow(len(key))
	for i := range len(key) {
		c := key[i]
		if unreserved(c) || c == '.' && i > 0 {
			b.WriteByte(c)
			continue
		}
		fmt.Fprintf(&b, "=%02x", c)
	}
	name := b.String()
	if len(name) > maxPlain {
		sum := sha256.Sum256([]byte(key))
		name = name[:readablePrefix] + "~" + hex.EncodeToString(sum[:])
	}
	return name
}

// unreserved reports whether c never needs escaping.
func unreserved(c byte) bool {
	return 'a' <= c && c <= 'z' || '0' <= c && c <= '9' || c == '-' || c == '_'
}
