package local

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"github.com/lockproof/lockproof/internal/tempdir"
	"github.com/lockproof/lockproof/locktest/subject"
)

// Files in the API server's temporary directory.
const (
	apiServerCert   = "serving.crt"
	apiServerKey    = "serving.key" // also signs service account tokens
	apiServerTokens = "tokens.csv"
)

var kubernetesKind = Kind{
	Name: "kubernetes", Variable: KubernetesVariable, Docker: true, Install: installKubernetes, locate: findKubernetes, prepare: prepareKubernetes,
}

// UnprivilegedToken returns the token of a user without permissions, given that of the
// administrator of a server that this package has started.
func UnprivilegedToken(admin string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(admin))) }

// prepareKubernetes returns kube-apiserver and its etcd, from KUBEBUILDER_ASSETS, PATH or the cache.
// There are no controllers and no nodes.
func prepareKubernetes(ctx context.Context, program string, dir *tempdir.Dir) (*Process, error) {
	access, err := writeCredentials(dir.Path())
	if err != nil {
		return nil, err
	}
	etcd := Etcd
	etcd.locate = func() (string, error) { return kubernetesProgram(etcdPackage) }
	p := &Process{
		name: "kube-apiserver", Access: access,
		quit: os.Kill, // it has no state, and open watches delay a graceful shutdown by a minute
	}
	if p.needs, err = etcd.Start(ctx); err != nil {
		return nil, err
	}
	s := &apiServer{etcd: p.needs.Address(), access: access}
	p.command = func(port int) (*exec.Cmd, error) {
		return exec.Command(program, apiServerFlags(dir.Path(), s.etcd, port)...), nil
	}
	p.ping = func(ctx context.Context, address string, _ *childProcess) (string, error) {
		return s.ping(ctx, address)
	}
	p.create, p.clear = s.create, s.clear
	return p, nil
}

// An apiServer talks to a kube-apiserver and its etcd.
type apiServer struct {
	etcd   string // host:port
	access subject.Credentials
	// initial has the objects that the server had when it first responded; see the method objects.
	initial map[string]string
}

// ping implements Process.ping. The certificate proves that a response is from this server.
func (s *apiServer) ping(ctx context.Context, address string) (_ string, err error) {
	// The server creates this Service last, when it is ready already.
	for _, path := range []string{"/readyz", "/api/v1/namespaces/default/services/kubernetes"} {
		if _, err := s.request(address, path, "").send(ctx); err != nil {
			return "", err
		}
	}
	if s.initial == nil {
		if s.initial, err = s.objects(ctx); err != nil {
			return "", err
		}
	}
	var version struct{ GitVersion string }
	err = s.request(address, "/version", "").decode(ctx, &version)
	return "kube-apiserver " + version.GitVersion + " with etcd, without controllers", err
}

// create implements Process.create.
func (s *apiServer) create(ctx context.Context, address, namespace string) error {
	_, err := s.request(address, "/api/v1/namespaces", fmt.Sprintf(`{"metadata": {"name": %q}}`, namespace)).send(ctx)
	return err
}

// request returns an administrator's request to the server at address.
func (s *apiServer) request(address, path, body string) httpRequest {
	header := http.Header{"Authorization": {"Bearer " + s.access.Token}, "Content-Type": {"application/json"}}
	return httpRequest{url: "https://" + address + path, body: body, header: header, tls: s.access.TLS}
}

// writeCredentials writes the server's certificate, key and tokens to dir, and returns the
// credentials of the administrator.
func writeCredentials(dir string) (c subject.Credentials, err error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return c, err
	}
	// Some clients refuse a server whose own certificate is the authority. Clock faults are
	// shorter than a day.
	from, until := time.Now().AddDate(0, 0, -1), time.Now().AddDate(1, 0, 0)
	authority := &x509.Certificate{
		Subject: pkix.Name{CommonName: "lockproof"}, SubjectKeyId: []byte{1}, NotBefore: from, NotAfter: until,
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	server := &x509.Certificate{
		Subject: pkix.Name{CommonName: loopbackHost}, NotBefore: from, NotAfter: until,
		IPAddresses: []net.IP{net.ParseIP(loopbackHost)}, DNSNames: []string{"localhost"},
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	authorityDER, authorityErr := x509.CreateCertificate(rand.Reader, authority, authority, &key.PublicKey, key)
	serverDER, serverErr := x509.CreateCertificate(rand.Reader, server, authority, &key.PublicKey, key)
	keyDER, keyErr := x509.MarshalECPrivateKey(key)
	encode := func(kind string, der []byte) []byte { return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}) }
	roots := encode("CERTIFICATE", authorityDER)
	c.Token, c.PEM = rand.Text(), &subject.PEM{ServerName: loopbackHost, Roots: string(roots)}
	c.TLS = &tls.Config{ServerName: loopbackHost, RootCAs: x509.NewCertPool()}
	c.TLS.RootCAs.AppendCertsFromPEM(roots)
	tokens := c.Token + ",admin,admin,system:masters\n" + UnprivilegedToken(c.Token) + ",nobody,nobody,\n"
	return c, errors.Join(authorityErr, serverErr, keyErr,
		os.WriteFile(filepath.Join(dir, apiServerCert), encode("CERTIFICATE", serverDER), 0o600),
		os.WriteFile(filepath.Join(dir, apiServerKey), encode("EC PRIVATE KEY", keyDER), 0o600),
		os.WriteFile(filepath.Join(dir, apiServerTokens), []byte(tokens), 0o600),
	)
}

func apiServerFlags(dir, etcd string, port int) []string {
	return []string{
		"--bind-address=127.0.0.1",
		"--advertise-address=127.0.0.1",
		"--secure-port=" + strconv.Itoa(port),
		"--etcd-servers=http://" + etcd,
		"--tls-cert-file=" + filepath.Join(dir, apiServerCert),
		"--tls-private-key-file=" + filepath.Join(dir, apiServerKey),
		"--token-auth-file=" + filepath.Join(dir, apiServerTokens),
		"--authorization-mode=RBAC",
		"--anonymous-auth=false",
		"--service-account-issuer=https://lockproof.invalid",
		"--service-account-key-file=" + filepath.Join(dir, apiServerKey),
		"--service-account-signing-key-file=" + filepath.Join(dir, apiServerKey),
		"--service-cluster-ip-range=10.0.0.0/24",
		"--endpoint-reconciler-type=none",
		"--disable-admission-plugins=ServiceAccount", // no controller creates the accounts
		"--enable-priority-and-fairness=false",
		"--profiling=false",
	}
}
