package wire

// This file sorts the requests of each protocol into reads, writes and waits; see Request.Class.

import (
	"net/http"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/fault"
)

// noClass is the class of a request that only prepares others, such as the start of a transaction.
const noClass fault.Class = ""

// classes has the class of each operation of a protocol, by its name in lower case.
type classes map[string]fault.Class

// classesOf returns the classes for lists of operations, which are separated by spaces.
func classesOf(lists map[fault.Class]string) classes {
	all := classes{}
	for class, ops := range lists {
		for op := range strings.FieldsSeq(strings.ToLower(ops)) {
			all[op] = class
		}
	}
	return all
}

func (c classes) of(op string) fault.Class { return c[strings.ToLower(op)] }

var (
	storeClasses = classesOf(map[fault.Class]string{
		fault.Reads:  "Get Scan",
		fault.Writes: "CompareAndSwap Delete Put PutIf Remove",
		fault.Waits:  "Wait",
	})
	natsClasses = classesOf(map[fault.Class]string{
		fault.Reads: "KV.Get JS.DIRECT.GET JS.STREAM.MSG.GET",
		fault.Writes: `KV.Create KV.Update KV.Put KV.Delete KV.Purge PUB JS.STREAM.PURGE JS.STREAM.MSG.DELETE
			JS.ACK JS.NAK JS.WPI JS.NXT JS.TERM`,
		fault.Waits: "JS.CONSUMER.CREATE JS.CONSUMER.MSG.NEXT", // a watch is a consumer
	})
	dynamoDBClasses = classesOf(map[fault.Class]string{
		fault.Reads:  "GetItem BatchGetItem TransactGetItems Query Scan",
		fault.Writes: "PutItem UpdateItem DeleteItem BatchWriteItem TransactWriteItems",
	})
	kubernetesClasses = classesOf(map[fault.Class]string{
		fault.Reads:  "get list",
		fault.Writes: "create update patch delete",
		fault.Waits:  "watch",
	})
	// etcdClasses has the names of gRPC's methods, and the shorter ones of the JSON gateway. The grant of a lease
	// begins a session, and takes no lock.
	etcdClasses = classesOf(map[fault.Class]string{
		fault.Reads:  "Range LeaseTimeToLive TimeToLive Leader",
		fault.Writes: "Put DeleteRange Txn LeaseKeepAlive KeepAlive LeaseRevoke Revoke Lock Unlock Campaign Proclaim Resign",
		fault.Waits:  "Watch Observe",
	})
	mongoClasses = classesOf(map[fault.Class]string{
		fault.Reads:  "find aggregate count distinct",
		fault.Writes: "insert update delete findAndModify bulkWrite commitTransaction",
		fault.Waits:  "getMore", // a lock uses a cursor only to follow changes
	})
	zkClasses = classesOf(map[fault.Class]string{
		fault.Reads:  "exists getData getChildren getEphemerals getAllChildrenNumber multiRead",
		fault.Writes: "create delete setData multi closeSession",
		fault.Waits:  "addWatch",
	})
	fileClasses = classesOf(map[fault.Class]string{
		fault.Reads:  "read readdir readlink stat access",
		fault.Writes: "create write truncate flock fcntl unlock utime chmod mkdir rmdir mknod unlink rename link symlink",
	})
	// redisClasses lacks the writes, which are all other commands.
	redisClasses = classesOf(map[fault.Class]string{
		fault.Reads: `GET MGET GETRANGE GETBIT STRLEN EXISTS TYPE TTL PTTL EXPIRETIME PEXPIRETIME KEYS SCAN DUMP DIGEST
			HGET HMGET HGETALL HEXISTS HKEYS HVALS HLEN HSCAN HSTRLEN HTTL HPTTL LINDEX LLEN LPOS LRANGE
			SCARD SISMEMBER SMISMEMBER SMEMBERS SRANDMEMBER SSCAN XLEN XRANGE XREVRANGE XPENDING XINFO
			ZCARD ZCOUNT ZRANGE ZRANGEBYSCORE ZRANGEBYLEX ZRANK ZREVRANGE ZREVRANGEBYSCORE ZREVRANK ZSCORE ZMSCORE ZSCAN
			EVAL_RO EVALSHA_RO FCALL_RO`,
		fault.Waits: `SUBSCRIBE PSUBSCRIBE SSUBSCRIBE BLPOP BRPOP BLMOVE BLMPOP BRPOPLPUSH BZPOPMIN BZPOPMAX BZMPOP
			XREAD XREADGROUP WAIT WAITAOF`,
		noClass: `MULTI DISCARD WATCH UNWATCH RESET UNSUBSCRIBE PUNSUBSCRIBE SUNSUBSCRIBE PUBLISH SPUBLISH PUBSUB
			SCRIPT FUNCTION CONFIG ACL TIME ROLE DBSIZE READWRITE ASKING`,
	})
	sqlClasses = classesOf(map[fault.Class]string{
		fault.Reads:  "SELECT WITH COPY",
		fault.Writes: strings.Join(writeVerbs, " ") + " CALL DO EXECUTE LOCK UNLOCK TRUNCATE LOAD",
		fault.Waits:  "LISTEN",
	})
)

// redisClass returns the class of a command. A script is a write, unless it is the reference lock's read.
func redisClass(r Request) fault.Class {
	if r.script != "" {
		return storeClasses.of(string(r.script))
	}
	name, _, _ := strings.Cut(r.Op, " ")
	if class, listed := redisClasses[strings.ToLower(name)]; listed {
		return class
	}
	return fault.Writes
}

// kubernetesAside matches the resources in which no client keeps anything: Events and access reviews.
var kubernetesAside = regexp.MustCompile(`^(events|\w+reviews)$`)

// KubernetesClass returns the class of an operation of Kubernetes, such as "update leases". It is empty for an
// operation of another protocol.
func KubernetesClass(op string) fault.Class {
	verb, resource, ok := strings.Cut(op, " ")
	if !ok || kubernetesAside.MatchString(resource) {
		return noClass
	}
	return kubernetesClasses[verb]
}

// etcdClass returns the class of a message of gRPC. A transaction that has nothing but gets is a read.
func etcdClass(method string, frame []byte) fault.Class {
	const failure = 3
	m, whole := grpcMessage(frame)
	if method == "KV/Txn" && whole {
		ops := slices.Concat(protoFields(m, etcdTxnSuccess), protoFields(m, failure))
		if !slices.ContainsFunc(ops, func(op []byte) bool { return protoField(op, etcdOpRange) == nil }) {
			return fault.Reads
		}
	}
	return etcdClasses.of(path.Base(method))
}

var (
	etcdGatewayPath = regexp.MustCompile(`^/v3(alpha|beta)?/(kv|lease|lock|election|watch|auth|maintenance|cluster)\b`)
	// setupPath matches the discovery of Kubernetes, what Consul says about itself, and the start of its sessions.
	setupPath = regexp.MustCompile(`^/(apis?(/[^/]+){0,2}|openapi/.*|v1/(agent|status)/.*|v1/session/create)$`)
)

// class returns the class of a request, which for an unknown service follows from its method.
func (p plainHTTP) class(r *http.Request) fault.Class {
	query := r.URL.Query()
	isBucket := p.s3 && !strings.Contains(strings.Trim(r.URL.Path, "/"), "/")
	switch {
	case isBucket && !query.Has("list-type") && !query.Has("prefix") && !query.Has("delete"):
		return noClass
	case !p.s3 && etcdGatewayPath.MatchString(r.URL.Path):
		return etcdClasses.of(path.Base(r.URL.Path))
	case !p.s3 && setupPath.MatchString(r.URL.Path), r.Method == http.MethodOptions:
		return noClass
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		return fault.Writes
	case p.consul && strings.Trim(query.Get("index"), "0") != "": // a blocking query
		return fault.Waits
	}
	return fault.Reads
}

var (
	// sqlLockFunction matches a call that takes or releases a lock, or changes a sequence.
	sqlLockFunction = regexp.MustCompile(`(?i)\b(pg_\w*advisory_\w+|GET_LOCK|RELEASE_LOCK|RELEASE_ALL_LOCKS|nextval|setval) ?\(`)
	// sqlSetup matches the queries with which a driver learns about the server, or changes a setting.
	sqlSetup = regexp.MustCompile(`(?i)^SELECT (1$|@@|(pg_catalog\.)?(set_config|current_setting|version|current_schema|database) ?\()` +
		`|\bFROM (pg_catalog\.)?(pg_type|information_schema)\b`)
)

// sqlClass returns the class of statements that are sent together. They are a write if one of them is.
func sqlClass(commands []sqlCommand) fault.Class {
	all := noClass
	for _, s := range commands {
		switch class := sqlClasses.of(s.verb()); {
		case class == fault.Writes, class == fault.Reads && (s.has(sqlLockFunction) || s.has(rowLock) || s.has(rowChange) || s.has(bulkLoad)):
			return fault.Writes
		case class != noClass && !s.has(sqlSetup):
			all = class
		}
	}
	return all
}

// fileClass returns the class of a system call. args has its flags.
func fileClass(op string, args []string) fault.Class {
	switch {
	case slices.Contains(args, "F_GETLK") || slices.Contains(args, "F_OFD_GETLK"):
		return fault.Reads
	case slices.Contains(args, "O_TRUNC"):
		return fault.Writes
	}
	return fileClasses.of(op)
}
