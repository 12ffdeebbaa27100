// Package s3server runs real S3 servers on loopback, for tests and benchmarks. The default server is SeaweedFS.
package s3server

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/travisjeffery/jocko/test/ports"
	"github.com/travisjeffery/jocko/test/tier"
)

const (
	// ProgramEnv is the environment variable with the path of SeaweedFS's program. The default is weed on PATH.
	ProgramEnv = "TEST_WEED"
	// Bucket exists once the server has started.
	Bucket = "backups"

	region       = "us-east-1"
	startTimeout = 90 * time.Second
)

// An Identity is a pair of credentials.
type Identity struct{ AccessKey, SecretKey string }

// The identities that a server accepts.
var (
	ReadWrite = Identity{"writer", "secret-of-the-writer"}
	ReadOnly  = Identity{"reader", "secret-of-the-reader"}
	// admin is separate, because its writes create a missing bucket.
	admin = Identity{"admin", "secret-of-the-admin"}
)

// Env returns the environment variables that give a process the identity.
func (id Identity) Env() []string {
	return []string{"AWS_ACCESS_KEY_ID=" + id.AccessKey, "AWS_SECRET_ACCESS_KEY=" + id.SecretKey, "AWS_SESSION_TOKEN="}
}

// Setenv gives this process the identity until the test ends.
func (id Identity) Setenv(t testing.TB) {
	for _, variable := range id.Env() {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
}

// A Server keeps its address and objects across Stop and Start, which must not be called concurrently.
type Server struct {
	Addr string // the host:port of the S3 API
	// CAFile is the PEM file with the private CA of the server's certificate. It is empty if the server does not use TLS.
	CAFile string

	program string
	dir     string
	args    []string
	env     []string
	sockets []string // which it creates outside dir, and leaves behind when it is killed
	stop    func()
}

func program() string { return cmp.Or(os.Getenv(ProgramEnv), "weed") }

// Run starts a SeaweedFS server that stops when the test ends. Without the program, it calls tier.Missing.
func Run(t testing.TB) *Server {
	t.Helper()
	tier.RequirePrograms(t, program())
	s, err := New(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Stop)
	return s
}

// New starts a SeaweedFS server that keeps its files in an existing directory. It fails like Start, or if it finds no free ports.
func New(dir string) (*Server, error) {
	identities := fmt.Appendf(nil, `{"identities": [
		{"name": "admin", "credentials": [{"accessKey": %q, "secretKey": %q}], "actions": ["Admin"]},
		{"name": "writer", "credentials": [{"accessKey": %q, "secretKey": %q}], "actions": ["Read", "List", "Write"]},
		{"name": "reader", "credentials": [{"accessKey": %q, "secretKey": %q}], "actions": ["Read", "List"]}]}`,
		admin.AccessKey, admin.SecretKey, ReadWrite.AccessKey, ReadWrite.SecretKey, ReadOnly.AccessKey, ReadOnly.SecretKey)
	if err := os.WriteFile(filepath.Join(dir, "s3.json"), identities, 0o600); err != nil {
		return nil, err
	}

	s := &Server{program: program(), dir: dir, args: []string{
		"-logtostderr", "server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.resumeState=false",
		"-master.volumeSizeLimitMB=4096", "-volume.max=100", "-volume.preStopSeconds=0", "-filer.localSocket=filer.sock",
		"-s3", "-s3.config=s3.json", "-s3.port.iceberg=0", "-s3.localSocket=s3.sock",
	}}
	for _, name := range strings.Fields("master.port master.port.grpc volume.port volume.port.grpc filer.port filer.port.grpc s3.port s3.port.grpc") {
		port, err := ports.Find()
		if err != nil {
			return nil, err
		}
		s.args = append(s.args, fmt.Sprintf("-%s=%d", name, port))
		if service, ok := strings.CutSuffix(name, ".port.grpc"); ok {
			s.sockets = append(s.sockets, fmt.Sprintf("/tmp/seaweedfs-%s-grpc-%d.sock", service, port))
		}
		if name == "s3.port" {
			s.Addr = fmt.Sprintf("127.0.0.1:%d", port)
		}
	}
	return s, s.Start()
}

// URL returns the remote.storage.url of a prefix in Bucket.
func (s *Server) URL(prefix string) string {
	return fmt.Sprintf("s3://%s/%s?endpoint=%s&region=%s", Bucket, prefix, s.Endpoint(), region)
}

// Endpoint returns the scheme and the address of the S3 API.
func (s *Server) Endpoint() string {
	if s.CAFile != "" {
		return "https://" + s.Addr
	}
	return "http://" + s.Addr
}

// Start starts a stopped server, and waits until it stores objects. It fails if the program is missing, exits or does not become
// ready, and the server is then stopped.
func (s *Server) Start() error {
	log, err := os.Create(filepath.Join(s.dir, "server.log"))
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(s.program, s.args...)
	cmd.Dir = s.dir
	cmd.Env = append([]string{"HOME=" + s.dir}, s.env...) // SeaweedFS would accept this process's AWS credentials as an administrator's
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("cannot start the S3 server (install it, or set %s for SeaweedFS): %w", ProgramEnv, err)
	}
	running, exit := context.WithCancelCause(context.Background())
	go func() { exit(cmd.Wait()) }()
	s.stop = func() {
		_ = cmd.Process.Kill() // it may have exited
		<-running.Done()
		for _, socket := range s.sockets {
			_ = os.Remove(socket) // it may not exist
		}
	}

	ctx, cancel := context.WithTimeout(running, startTimeout)
	defer cancel()
	for ctx.Err() == nil {
		if err = s.probe(ctx); err == nil {
			return nil
		}
		time.Sleep(100 * time.Millisecond)
	}
	s.Stop()
	output, _ := os.ReadFile(log.Name()) // only for the message
	return fmt.Errorf("%s is not ready (%w): %w\n%s", s.program, context.Cause(ctx), err, output[max(0, len(output)-4096):])
}

// Connect returns a client of the server at an address, without TLS. It fails if that is invalid.
func (id Identity) Connect(addr string) (*minio.Client, error) {
	return minio.New(addr, &minio.Options{Creds: credentials.NewStaticV4(id.AccessKey, id.SecretKey, ""), Region: region})
}

// ConnectAsAdmin returns a client that may configure the server's buckets. It fails if CAFile is unreadable.
func (s *Server) ConnectAsAdmin() (*minio.Client, error) {
	if s.CAFile == "" {
		return admin.Connect(s.Addr)
	}
	ca, err := os.ReadFile(s.CAFile)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	return minio.New(s.Addr, &minio.Options{
		Creds: credentials.NewStaticV4(admin.AccessKey, admin.SecretKey, ""), Region: region,
		Secure: true, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}},
	})
}

// probe creates the bucket if necessary, and writes to it, because the API is up before the volumes are.
func (s *Server) probe(ctx context.Context) error {
	cl, err := s.ConnectAsAdmin()
	if err != nil {
		return err
	}
	_ = cl.MakeBucket(ctx, Bucket, minio.MakeBucketOptions{}) // it exists after a restart
	body := strings.NewReader(strings.Repeat("x", 1<<20))
	if _, err := cl.PutObject(ctx, Bucket, "probe", body, body.Size(), minio.PutObjectOptions{}); err != nil {
		return err
	}
	return cl.RemoveObject(ctx, Bucket, "probe", minio.RemoveObjectOptions{})
}

// Stop kills the server, if it is running, and waits for its exit.
func (s *Server) Stop() {
	if s.stop != nil {
		s.stop()
	}
}
