package local

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"syscall"

	"github.com/lockproof/lockproof/internal/tempdir"
)

// mongoDBSet is the name of the replica sets that this package initiates.
const mongoDBSet = "rs0"

// MongoDBQuickExpiry is the parameter that makes MongoDB remove expired documents every second. With the default of a
// minute, a lease that rests on a TTL index lasts up to a minute longer than it says.
const MongoDBQuickExpiry = "ttlMonitorSleepSecs=1"

var mongoDBPackage = condaPackage{
	server: "mongodb", title: "MongoDB", version: "8.0.23", program: "mongod", size: "100 MB",
	places: []string{ // of Homebrew and the Windows installer
		"/opt/homebrew/opt/mongodb-community*/bin/mongod", "/usr/local/opt/mongodb-community*/bin/mongod",
		"C:/Program Files/MongoDB/Server/*/bin/mongod.exe",
	},
	otherwise: "install MongoDB (https://www.mongodb.com/docs/manual/installation), or set " +
		MongoDBVariable + " to a running one",
}

var mongoDBKind = Kind{
	Name: "mongodb", Variable: MongoDBVariable, Docker: true,
	locate: mongoDBPackage.find, Install: mongoDBPackage.get, prepare: prepareMongoDB,
}

// prepareMongoDB returns a replica set of one member, the minimum for change streams and majority writes.
func prepareMongoDB(_ context.Context, program string, dir *tempdir.Dir) (*Process, error) {
	return mongod(program, dir, true), nil
}

// StartMongod starts the installed mongod with the extra command-line options, and initiates no
// replica set.
func StartMongod(ctx context.Context, options ...string) (*Process, error) {
	k := mongoDBKind
	k.prepare = func(_ context.Context, program string, dir *tempdir.Dir) (*Process, error) {
		return mongod(program, dir, false), nil
	}
	return k.Start(ctx, options...)
}

// mongod shortens the journal commit interval from 100ms, because linearizable reads wait for
// the journal.
func mongod(program string, dir *tempdir.Dir, primary bool) *Process {
	return &Process{
		name: "MongoDB", quit: syscall.SIGTERM, abort: os.Kill,
		command: func(port int) (*exec.Cmd, error) {
			args := []string{"--port", strconv.Itoa(port), "--bind_ip", "127.0.0.1", "--dbpath", dir.Path(),
				"--oplogSize", "64", "--journalCommitInterval", "5", "--wiredTigerCacheSizeGB", "0.25",
				"--setParameter", "diagnosticDataCollectionEnabled=false", "--setParameter", MongoDBQuickExpiry}
			if primary {
				args = append(args, "--replSet", mongoDBSet)
			}
			if runtime.GOOS != "windows" {
				args = append(args, "--nounixsocket")
			}
			return exec.Command(program, args...), nil
		},
		ping: func(ctx context.Context, address string, _ *childProcess) (string, error) {
			reply, err := mongoCommand(ctx, address, "getCmdLineOpts", bsonInt(1))
			if err != nil {
				return "", err
			}
			if reply.get("parsed").get("storage").get("dbPath").text() != dir.Path() {
				return "", errPortTaken
			}
			if primary {
				return MakeMongoDBPrimary(ctx, address, address)
			}
			return mongoDBRelease(ctx, address)
		},
	}
}

// MakeMongoDBPrimary initiates a replica set whose only member is the server at address, which knows
// itself as host. It fails until that is the primary, and then describes it.
func MakeMongoDBPrimary(ctx context.Context, address, host string) (description string, err error) {
	hello, err := mongoCommand(ctx, address, "hello", bsonInt(1))
	if err != nil {
		return "", err
	}
	if hello.get("isWritablePrimary").number() == 1 {
		release, err := mongoDBRelease(ctx, address)
		return release + ", replica set " + mongoDBSet, err
	}
	if hello.get("setName").text() == "" {
		member := bsonDocument(bsonField{"_id", bsonInt(0)}, bsonField{"host", bsonString(host)})
		set := bsonDocument(bsonField{"_id", bsonString(mongoDBSet)}, bsonField{"members", bsonArray(member)})
		_, err = mongoCommand(ctx, address, "replSetInitiate", set)
	}
	return "", errors.Join(errors.New("no primary yet"), err)
}

func mongoDBRelease(ctx context.Context, address string) (string, error) {
	reply, err := mongoCommand(ctx, address, "buildInfo", bsonInt(1))
	return "MongoDB " + reply.get("version").text(), err
}

// opMsg is the start of a message with one document, which follows it. See
// https://www.mongodb.com/docs/manual/reference/mongodb-wire-protocol/#op_msg.
type opMsg struct {
	Length, RequestID, ResponseTo, OpCode, Flags uint32
	SectionKind                                  uint8
}

const opMsgCode = 2013

// mongoCommand runs a command on the admin database. MongoDB has no HTTP API, and its packages do
// not include its shell.
func mongoCommand(ctx context.Context, address, name string, value bsonValue) (reply bsonValue, err error) {
	command := bsonDocument(bsonField{name, value}, bsonField{"$db", bsonString("admin")}).data
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return reply, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	head := opMsg{Length: uint32(binary.Size(opMsg{}) + len(command)), OpCode: opMsgCode}
	message, _ := binary.Append(nil, binary.LittleEndian, head) // head has a fixed size
	if _, err := conn.Write(append(message, command...)); err != nil {
		return reply, err
	}
	if err := binary.Read(conn, binary.LittleEndian, &head); err != nil {
		return reply, err
	}
	if head.OpCode != opMsgCode {
		return reply, errPortTaken
	}
	reply.kind = bsonTypeDocument
	reply.data, err = io.ReadAll(io.LimitReader(conn, int64(head.Length)-int64(binary.Size(head))))
	if err == nil && reply.get("ok").number() != 1 {
		err = fmt.Errorf("%s: %q", name, reply.get("errmsg").text())
	}
	return reply, err
}
