package s3server

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/security/auth/certs"
	"github.com/travisjeffery/jocko/test/ports"
	"github.com/travisjeffery/jocko/test/tier"
)

const (
	// Domain is the host name below which MinIO accepts virtual-hosted requests. No DNS server resolves it.
	Domain = "s3.test"
	// AmazonHost is a further name in MinIO's certificate, for the tests of Amazon's endpoints.
	AmazonHost = "s3.eu-future-1.amazonaws.com"
	// KMSKey is the name of the only key in MinIO's KMS.
	KMSKey = "backup-key"
)

// ForEach runs a subtest with SeaweedFS and one with MinIO.
func ForEach(t *testing.T, test func(*testing.T, *Server)) {
	t.Run("SeaweedFS", func(t *testing.T) { test(t, Run(t)) })
	t.Run("MinIO", func(t *testing.T) { test(t, RunMinIO(t)) })
}

// RunMinIO is like Run for MinIO, whose programs minio and mc must be on PATH. The server uses TLS with a private CA, has a KMS, and
// grants ReadWrite and ReadOnly exactly the permissions in docs/reference/buckets.md.
func RunMinIO(t testing.TB) *Server {
	t.Helper()
	tier.RequirePrograms(t, "minio", "mc")
	dir := t.TempDir()
	s := &Server{Addr: ports.FreeAddr(t), CAFile: filepath.Join(dir, "ca.pem"), program: "minio", dir: dir}
	s.args = []string{"server", "--address", s.Addr, "--certs-dir", dir, "data"}
	s.env = []string{
		"MINIO_ROOT_USER=" + admin.AccessKey, "MINIO_ROOT_PASSWORD=" + admin.SecretKey, "MINIO_BROWSER=off", "MINIO_UPDATE=off",
		"MINIO_DOMAIN=" + Domain, "MINIO_KMS_SECRET_KEY=" + KMSKey + ":" + base64.StdEncoding.EncodeToString(make([]byte, 32)),
	}
	must(t, s.writeCertificates())
	t.Cleanup(s.Stop)
	must(t, s.Start())
	must(t, s.addMinIOUser(t.Context(), ReadWrite, `"s3:GetObject", "s3:PutObject", "s3:DeleteObject"`))
	must(t, s.addMinIOUser(t.Context(), ReadOnly, `"s3:GetObject"`))
	return s
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// writeCertificates writes a new CA to CAFile, and the server's certificate and key to the files in which MinIO expects them.
func (s *Server) writeCertificates() error {
	const validity = 24 * time.Hour
	ca, err := certs.NewAuthority("private CA", validity)
	if err != nil {
		return err
	}
	pair, err := ca.Issue("minio", validity, "127.0.0.1", Domain, "*."+Domain, AmazonHost)
	if err != nil {
		return err
	}
	return errors.Join(
		os.WriteFile(s.CAFile, ca.Certificate, 0o600),
		os.WriteFile(filepath.Join(s.dir, "public.crt"), pair.Certificate, 0o600),
		os.WriteFile(filepath.Join(s.dir, "private.key"), pair.Key, 0o600),
	)
}

// addMinIOUser lets an identity list every bucket, and apply the actions, a list of JSON strings, to every object.
func (s *Server) addMinIOUser(ctx context.Context, id Identity, actions string) error {
	policyFile := filepath.Join(s.dir, id.AccessKey+".json")
	policy := fmt.Appendf(nil, `{"Version": "2012-10-17", "Statement": [
		{"Effect": "Allow", "Action": ["s3:ListBucket"], "Resource": ["arn:aws:s3:::*"]},
		{"Effect": "Allow", "Action": [%s], "Resource": ["arn:aws:s3:::*/*"]}]}`, actions)
	if err := os.WriteFile(policyFile, policy, 0o600); err != nil {
		return err
	}
	for _, args := range [][]string{
		{"admin", "user", "add", "server", id.AccessKey, id.SecretKey},
		{"admin", "policy", "create", "server", "policy-of-" + id.AccessKey, policyFile},
		{"admin", "policy", "attach", "server", "policy-of-" + id.AccessKey, "--user", id.AccessKey},
	} {
		cmd := exec.CommandContext(ctx, "mc", args...)
		cmd.Env = []string{
			"HOME=" + s.dir, "MC_CONFIG_DIR=" + filepath.Join(s.dir, "mc"), "SSL_CERT_FILE=" + s.CAFile,
			fmt.Sprintf("MC_HOST_server=https://%s:%s@%s", admin.AccessKey, admin.SecretKey, s.Addr),
		}
		if output, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("mc %v: %w\n%s", args[:3], err, output)
		}
	}
	return nil
}

// RunRclone is like Run for `rclone serve s3`, which must be on PATH. Up to version 1.73, it lists objects by modification time.
func RunRclone(t testing.TB) *Server {
	t.Helper()
	tier.RequirePrograms(t, "rclone")
	s := &Server{Addr: ports.FreeAddr(t), program: "rclone", dir: t.TempDir()}
	s.args = []string{"serve", "s3", "--addr", s.Addr, t.TempDir()}
	for _, id := range []Identity{admin, ReadWrite} {
		s.args = append(s.args, "--auth-key", id.AccessKey+","+id.SecretKey)
	}
	t.Cleanup(s.Stop)
	must(t, s.Start())
	return s
}
