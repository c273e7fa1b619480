package local

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"

	"github.com/lockproof/lockproof/internal/tempdir"
	"github.com/lockproof/lockproof/locktest/subject"
)

var s3Package = condaPackage{server: "s3", title: "SeaweedFS", name: "seaweedfs", version: "4.18", program: "weed", size: "80 MB"}

var s3Kind = Kind{Name: "s3", Optional: true, Install: s3Package.get, locate: s3Package.find, prepare: prepareS3}

// s3Key is an access key and its secret. SDKs insist on one, and the server accepts any.
const s3Key = "anonymous"

// prepareS3 returns SeaweedFS with its S3 gateway, which has conditional writes. A namespace is a bucket.
func prepareS3(_ context.Context, program string, dir *tempdir.Dir) (*Process, error) {
	p := &Process{Access: subject.Credentials{User: s3Key, Password: s3Key}, name: "SeaweedFS", quit: os.Kill, confined: true}
	master, filer := p.extraPort(), p.extraPort()
	args := []string{"-logtostderr", "server", "-dir=.", "-ip=" + loopbackHost, "-ip.bind=" + loopbackHost,
		"-s3", "-s3.iam=false", "-s3.port.iceberg=0",
		"-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock", "-master.volumeSizeLimitMB=64", "-volume.max=100",
		fmt.Sprint("-master.port=", master), fmt.Sprint("-filer.port=", filer), fmt.Sprint("-volume.port=", p.extraPort())}
	for _, service := range []string{"master", "filer", "volume", "s3"} {
		port := p.extraPort()
		args = append(args, fmt.Sprintf("-%s.port.grpc=%d", service, port))
		p.sockets = append(p.sockets, fmt.Sprintf("/tmp/seaweedfs-%s-grpc-%d.sock", service, port)) // no flag moves it
	}
	p.command = func(port int) (*exec.Cmd, error) {
		cmd := exec.Command(program, append(args, fmt.Sprint("-s3.port=", port))...)
		cmd.Dir = dir.Path()
		return cmd, nil
	}
	p.ping = func(ctx context.Context, address string, _ *childProcess) (string, error) {
		// Only this server's gateway has what is written through its filer.
		object := "/ping/" + filepath.Base(dir.Path())
		write := httpRequest{method: http.MethodPut, url: "http://" + loopback(filer) + "/buckets" + object, body: "ping"}
		for _, r := range []httpRequest{write, {url: "http://" + address + object}} {
			if _, err := r.send(ctx); err != nil {
				return "", err
			}
		}
		var status struct{ Version string }
		err := httpRequest{url: "http://" + loopback(master) + "/dir/status"}.decode(ctx, &status)
		return "the S3 gateway of SeaweedFS " + regexp.MustCompile(`\d+\.\d+`).FindString(status.Version), err
	}
	p.create = func(ctx context.Context, address, name string) error {
		_, err := httpRequest{method: http.MethodPut, url: "http://" + address + "/" + name}.send(ctx)
		return err
	}
	return p, nil
}
