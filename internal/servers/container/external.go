package container

import (
	"cmp"
	"context"
	"net"
	"strconv"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/servers/connect"
	"github.com/lockproof/lockproof/internal/servers/local"
)

// etcdProbeTimeout bounds the first requests to an external cluster, which the SDK would retry.
const etcdProbeTimeout = 2 * time.Second

func (s *Server) askEtcd(ctx context.Context) (address, description string, err error) {
	ctx, cancel := context.WithTimeout(ctx, etcdProbeTimeout)
	defer cancel()
	client, err := connect.Etcd(s.Endpoint("", 0))
	if err != nil {
		return "", "", err
	}
	defer func() { _ = client.Close() }()
	status, err := client.Status(ctx, client.Endpoints()[0])
	if err != nil {
		return "", "", err
	}
	members, err := client.MemberList(ctx)
	if err != nil {
		return "", "", err
	}
	return connect.EtcdAddress(s.url), "etcd " + status.Version + ", " + humanize.Counted(len(members.Members), "member"), nil
}

// askMongoDB queries the server's version, topology and primary.
func (s *Server) askMongoDB(ctx context.Context) (address, description string, err error) {
	client, closeAll, err := connect.MongoDB(s.Endpoint("", 0))
	if err != nil {
		return "", "", err
	}
	defer closeAll()
	var reply struct {
		Version, Primary string
		SetName          string `bson:"setName"`
		Msg              string // "isdbgrid" from the router of a sharded cluster
	}
	for _, command := range []string{"hello", "buildInfo"} {
		if err := client.Database("admin").RunCommand(ctx, bson.D{{Key: command, Value: 1}}).Decode(&reply); err != nil {
			return "", "", err
		}
	}
	topology := "standalone"
	switch {
	case reply.Msg == "isdbgrid":
		topology = "sharded"
	case reply.SetName != "":
		topology = "replica set " + reply.SetName
	}
	return cmp.Or(reply.Primary, options.Client().ApplyURI(s.url).Hosts[0]), "MongoDB " + reply.Version + ", " + topology, nil
}

func (s *Server) askPostgres(ctx context.Context) (address, description string, err error) {
	pool, closePool, err := connect.Postgres(ctx, s.Endpoint("", 0))
	if err != nil {
		return "", "", err
	}
	defer closePool()
	err = pool.QueryRow(ctx, "SHOW server_version").Scan(&description)
	config := pool.Config().ConnConfig
	return net.JoinHostPort(config.Host, strconv.Itoa(int(config.Port))), "PostgreSQL " + description, err
}

func (s *Server) askRedis(ctx context.Context) (address, description string, err error) {
	client, err := connect.Redis(s.Endpoint("", 0))
	if err != nil {
		return "", "", err
	}
	defer func() { _ = client.Close() }()
	info, err := client.Info(ctx).Result()
	return client.Options().Addr, local.DescribeRedis(info) + ",", err
}

func (s *Server) askFirestore(ctx context.Context) (address, description string, err error) {
	return s.url, "Firestore emulator", local.PingFirestore(ctx, s.url)
}
