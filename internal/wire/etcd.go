package wire

import (
	"encoding/binary"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
)

// grpcPrefix is the size of the flag and the length that precede a message of gRPC.
const grpcPrefix = 5

// grpcPartial collects the frames of a message of gRPC.
type grpcPartial struct {
	data []byte
	next int // where the first message begins that is not yet whole
}

// add reports whether the data of a frame completes the message, and any others that it begins.
func (p *grpcPartial) add(data []byte) bool {
	p.data = append(p.data, data...)
	for len(p.data)-p.next >= grpcPrefix {
		size := int64(binary.BigEndian.Uint32(p.data[p.next+1:]))
		if size > int64(len(p.data)-p.next-grpcPrefix) {
			break
		}
		p.next += grpcPrefix + int(size)
	}
	return len(data) > 0 && p.next == len(p.data)
}

// take returns what has been collected, and begins anew.
func (p *grpcPartial) take() (data []byte) {
	data, *p = p.data, grpcPartial{}
	return data
}

// etcdError returns the status code and the message of an error that a request can get from a server in trouble, or "".
//
// etcd says "too many requests" only if its log is too far ahead of its state, and only to what would add to that log.
// Without a leader, a read times out and a renewal fails. A watch goes on, unless it has asked for an error.
func etcdError(method string, class fault.Class, needsLeader bool) (code, description string) {
	const resourceExhausted, unavailable = "8", "14"
	switch service, _, _ := strings.Cut(method, "/"); {
	case !slices.Contains([]string{"KV", "Lease", "Watch", "Lock", "Election"}, service):
		return resourceExhausted, "too many requests"
	case method == "Lease/LeaseGrant", class == fault.Writes && method != "Lease/LeaseKeepAlive":
		return resourceExhausted, "etcdserver: too many requests"
	case needsLeader, service == "Lease":
		return unavailable, "etcdserver: no leader"
	case class != fault.Waits:
		return unavailable, "etcdserver: request timed out"
	}
	return "", ""
}

// The numbers of the fields in etcd's rpc.proto.
const (
	etcdGrantTTL, etcdRevokeID = 1, 1
	etcdKey, etcdPutLease      = 1, 3
	etcdTxnSuccess             = 2
	etcdOpPut, etcdOpDelete    = 2, 3
	// etcdDone is "succeeded" in the response to a transaction, and "deleted" in that to a deletion.
	etcdDone = 2
)

// grpcRefusal matches a call that has ended with an error, and one that grpcReply has marked.
var grpcRefusal = regexp.MustCompile(`^no message$|, (condition failed|none deleted)$`)

// etcdLease returns the TTL of a LeaseGrantRequest, or 0 for any other message of gRPC.
func etcdLease(method string, message []byte) time.Duration {
	if method != "Lease/LeaseGrant" || len(message) < grpcPrefix {
		return 0
	}
	return time.Duration(int32(protoNumber(message[grpcPrefix:], etcdGrantTTL))) * time.Second
}

// RenewalPause returns the history.Profile.RenewalPause of a lock that is renewed by requests like r.
//
// The official client of etcd looks for due keep-alives only twice a second, and waits as long before it replaces
// a stream that has failed. It is made for leases of several seconds, and tests often use shorter ones.
func (r Request) RenewalPause() time.Duration {
	if r.Op == "Lease/LeaseKeepAlive" {
		return time.Second / 2
	}
	return 0
}

// etcdHolds returns the key with a lease that a message of gRPC writes, and what it deletes or revokes. Of a
// transaction it reads the first operation.
func etcdHolds(method string, message []byte) (takes, releases Hold) {
	message = message[min(grpcPrefix, len(message)):]
	var put, deletion []byte
	switch method {
	case "KV/Put":
		put = message
	case "KV/DeleteRange":
		deletion = message
	case "KV/Txn":
		put, deletion = protoField(message, etcdTxnSuccess, etcdOpPut), protoField(message, etcdTxnSuccess, etcdOpDelete)
	case "Lease/LeaseRevoke":
		return Hold{}, Hold{Owner: strconv.FormatUint(protoNumber(message, etcdRevokeID), 16)}
	}
	if lease := protoNumber(put, etcdPutLease); lease != 0 {
		takes = Hold{Name: string(protoField(put, etcdKey)), Owner: strconv.FormatUint(lease, 16)}
	}
	return takes, Hold{Name: string(protoField(deletion, etcdKey))}
}

// grpcReply describes a response by its size, and says if etcd did not do what it was asked to. A compressed
// response is not read.
func grpcReply(method string, message []byte) string {
	refusal := map[string]string{"KV/Txn": ", condition failed", "KV/DeleteRange": ", none deleted"}[method]
	if refusal == "" || len(message) <= grpcPrefix || message[0] != 0 || protoNumber(message[grpcPrefix:], etcdDone) != 0 {
		return size(len(message))
	}
	return size(len(message)) + refusal
}
