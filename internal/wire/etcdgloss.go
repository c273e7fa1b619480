package wire

// This file has the glosses of etcd's messages. The numbers are those of the fields in its rpc.proto and kv.proto.

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
)

const etcdOpRange = 1

// etcdOps has the method that corresponds to each field of a RequestOp and of a ResponseOp.
var etcdOps = []string{etcdOpRange: "KV/Range", etcdOpPut: "KV/Put", etcdOpDelete: "KV/DeleteRange"}

// grpcMessage returns the message in a frame, if that has just one, which is whole and not compressed.
func grpcMessage(frame reader) (message []byte, ok bool) {
	if len(frame) < grpcPrefix {
		return nil, false
	}
	compressed, size := frame.int(1), frame.int(grpcPrefix-1)
	return frame, compressed == 0 && size == int64(len(frame))
}

// etcdGloss describes a request to etcd. It returns "" for an unknown method, whose message may have a password.
func etcdGloss(method string, frame []byte) string {
	m, ok := grpcMessage(frame)
	if !ok {
		return ""
	}
	var text string
	switch method {
	case "KV/Range", "KV/Put", "KV/DeleteRange":
		_, text, _ = strings.Cut(etcdOp(method, m), " ")
	case "KV/Txn":
		text = etcdTxn(m)
	case "Lease/LeaseGrant":
		text = fmt.Sprintf("for %ds", protoNumber(m, etcdGrantTTL))
	case "Lease/LeaseKeepAlive", "Lease/LeaseRevoke", "Lease/LeaseTimeToLive":
		text = etcdLeaseID(m, etcdRevokeID)
	case "Watch/Watch":
		const create = 1
		text = cmp.Or(etcdKeys(protoField(m, create)), "cancel or poll")
	case "Lock/Lock", "Lock/Unlock", "Election/Campaign":
		text = value(string(protoField(m, etcdKey)), maxValue)
	}
	return tidy(labeled(method+" ", text), maxGloss)
}

// etcdTxn describes a transaction, as in "put k=v if create(k) = 0". The operations come first, because a story
// may cut the rest. What is only read if the condition fails shows in the reply.
func etcdTxn(m []byte) string {
	const compare, failure = 1, 3
	var conditions []string
	for _, c := range protoFields(m, compare) {
		conditions = append(conditions, etcdCondition(c))
	}
	var otherwise string
	if slices.ContainsFunc(protoFields(m, failure), func(op []byte) bool { return protoField(op, etcdOpRange) == nil }) {
		otherwise = etcdBranch(m, failure, etcdOp)
	}
	return words(etcdBranch(m, etcdTxnSuccess, etcdOp), labeled("if ", strings.Join(conditions, " and ")), labeled("else ", otherwise))
}

// etcdCondition describes a Compare in the syntax of etcdctl.
func etcdCondition(c []byte) string {
	const result, target, key, firstOperand = 1, 2, 3, 4
	relations, targets := []string{"=", ">", "<", "!="}, []string{"version", "create", "mod", "value", "lease"}
	r, t := protoNumber(c, result), protoNumber(c, target)
	if r >= uint64(len(relations)) || t >= uint64(len(targets)) {
		return "?"
	}
	field := firstOperand + protowire.Number(t)
	operand := strconv.FormatUint(protoNumber(c, field), 10)
	switch targets[t] {
	case "value":
		operand = value(string(protoField(c, field)), maxValue)
	case "lease":
		operand = cmp.Or(etcdLeaseID(c, field), "0")
	}
	return fmt.Sprintf("%s(%s) %s %s", targets[t], value(string(protoField(c, key)), maxValue), relations[r], operand)
}

// etcdBranch describes the operations, or their results, in a field of a transaction.
func etcdBranch(m []byte, field protowire.Number, describe func(method string, m []byte) string) string {
	var parts []string
	for _, op := range protoFields(m, field) {
		text := "a nested transaction"
		for number, method := range etcdOps {
			if inner := protoField(op, protowire.Number(number)); method != "" && inner != nil {
				text = describe(method, inner)
			}
		}
		parts = append(parts, text)
	}
	return strings.Join(parts, ", ")
}

func etcdOp(method string, m []byte) string {
	const putValue = 2
	switch method {
	case "KV/Put":
		return words("put", etcdPair(m, putValue), labeled("with lease ", etcdLeaseID(m, etcdPutLease)))
	case "KV/DeleteRange":
		return "delete " + etcdKeys(m)
	}
	return "get " + etcdKeys(m)
}

// etcdPair describes the key of a message, and the value in a field unless that is empty.
func etcdPair(m []byte, field protowire.Number) string {
	key := value(string(protoField(m, etcdKey)), maxValue)
	if v := protoField(m, field); len(v) > 0 {
		return key + "=" + value(string(v), maxValue)
	}
	return key
}

// etcdKeys describes a key. A star marks the first key of a range, which is mostly a prefix.
func etcdKeys(m []byte) string {
	const rangeEnd = 2
	switch key := string(protoField(m, etcdKey)); {
	case key == "":
		return ""
	case len(protoField(m, rangeEnd)) > 0:
		return value(key, maxValue) + "*"
	default:
		return value(key, maxValue)
	}
}

// etcdLeaseID returns the ID in a field as etcd puts it into the keys of its locks, or "" if there is none.
func etcdLeaseID(m []byte, field protowire.Number) string {
	if id := protoNumber(m, field); id != 0 {
		return strconv.FormatUint(id, 16)
	}
	return ""
}

// etcdReplyGloss describes a response of etcd, or returns "".
func etcdReplyGloss(method string, frame []byte) string {
	m, ok := grpcMessage(frame)
	if !ok {
		return ""
	}
	return tidy(etcdResult(method, m), maxGloss)
}

func etcdResult(method string, m []byte) string {
	const (
		rangePairs, pairValue = 2, 5
		txnResponses          = 3
		leaseID, leaseTTL     = 2, 3
	)
	switch method {
	case "KV/Range":
		var pairs []string
		for _, pair := range protoFields(m, rangePairs) {
			pairs = append(pairs, etcdPair(pair, pairValue))
		}
		return "[" + strings.Join(pairs, " ") + "]"
	case "KV/DeleteRange":
		return fmt.Sprint(protoNumber(m, etcdDone), " deleted")
	case "KV/Txn":
		results := etcdBranch(m, txnResponses, etcdResult)
		if protoNumber(m, etcdDone) == 0 {
			return "condition failed" + labeled(": ", results)
		}
		return cmp.Or(results, "OK")
	case "Lease/LeaseGrant":
		return etcdLeaseID(m, leaseID)
	case "Lease/LeaseKeepAlive", "Lease/LeaseTimeToLive":
		if left := int64(protoNumber(m, leaseTTL)); left > 0 || left == 0 && method != "Lease/LeaseKeepAlive" {
			return fmt.Sprintf("%ds left", left)
		}
		return "error: the lease has ended"
	case "KV/Put", "Lease/LeaseRevoke", "Watch/Watch", "Lock/Lock", "Lock/Unlock", "Election/Campaign":
		return "OK"
	}
	return ""
}
