package s3server

import (
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/rogpeppe/go-internal/testscript"

	"github.com/travisjeffery/jocko/test/ports"
)

// TestS3Backup runs the scripts with the jocko binary. Each has its own $PREFIX in $URL, and a free $PORT for a broker.
func TestS3Backup(t *testing.T) {
	if os.Getenv(ProgramEnv) == "" {
		t.Skip("bash .ci/full s3 runs this test")
	}
	bin := t.TempDir()
	if output, err := exec.Command("go", "build", "-o", bin, "../../cmd/jocko").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	ForEach(t, func(t *testing.T, server *Server) { checkBackup(t, server, bin) })
	t.Run("rclone", func(t *testing.T) {
		RunRclone(t).runScript(t, bin, "mistake", "CAUSE=does not list objects in the order of their keys")
	})
}

func checkBackup(t *testing.T, server *Server, bin string) {
	t.Run("restore", func(t *testing.T) { server.runScript(t, bin, "restore") })
	url := "URL=" + server.URL("mistake")
	for _, c := range []struct{ name, setting, cause string }{
		{"secret", "AWS_SECRET_ACCESS_KEY=secret-of-nobody", "SignatureDoesNotMatch"},
		{"access key", "AWS_ACCESS_KEY_ID=nobody", "InvalidAccessKeyId"},
		{"empty access key", "AWS_ACCESS_KEY_ID=", "only one of AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"},
		{"bucket", strings.Replace(url, Bucket, "missing", 1), "NoSuchBucket"},
		{"endpoint", strings.Replace(url, server.Addr, ports.FreeAddr(t), 1), "connection refused"},
		{"secret in URL", strings.Replace(url, "//", "//writer:secret-of-the-writer@", 1), "must not contain credentials"},
	} {
		t.Run(c.name, func(t *testing.T) { server.runScript(t, bin, "mistake", c.setting, "CAUSE="+c.cause) })
	}
	t.Run("no credentials", func(t *testing.T) {
		server.runScript(t, bin, "mistake", append(Identity{}.Env(), "CAUSE=found no credentials")...)
	})
	t.Run("read-only", func(t *testing.T) {
		server.runScript(t, bin, "mistake", append(ReadOnly.Env(), "CAUSE=AccessDenied")...)
	})
	t.Run("versioned", func(t *testing.T) {
		const locked = "locked" // Object Lock also turns on versioning.
		cl, err := server.ConnectAsAdmin()
		must(t, err)
		must(t, cl.MakeBucket(t.Context(), locked, minio.MakeBucketOptions{ObjectLocking: true}))
		must(t, cl.SetObjectLockConfig(t.Context(), locked, new(minio.Compliance), new(uint(1)), new(minio.Days)))
		server.runScript(t, bin, "versioned", strings.Replace(url, Bucket, locked, 1))
	})
	if server.CAFile == "" { // Only MinIO has TLS and a KMS.
		return
	}
	t.Run("unknown CA", func(t *testing.T) {
		server.runScript(t, bin, "mistake", "AWS_CA_BUNDLE=", "CAUSE=set the environment variable AWS_CA_BUNDLE")
	})
	t.Run("missing CA file", func(t *testing.T) {
		server.runScript(t, bin, "mistake", "AWS_CA_BUNDLE=missing.pem", "CAUSE=cannot read the file that AWS_CA_BUNDLE names")
	})
	t.Run("restore with encryption", func(t *testing.T) {
		server.runScript(t, bin, "restore", "PREFIX=encrypted", "URL="+server.URL("encrypted")+"&sse=aws:kms&sse-kms-key-id="+KMSKey)
	})
}

func (s *Server) runScript(t *testing.T, bin, name string, env ...string) {
	testscript.Run(t, testscript.Params{
		Files: []string{"testdata/" + name + ".txtar"},
		Setup: func(e *testscript.Env) error {
			port := strconv.Itoa(ports.Free(t))
			e.Vars = append(e.Vars, ReadWrite.Env()...)
			e.Vars = append(e.Vars, "PATH="+bin, "URL="+s.URL(port), "PREFIX="+port, "AWS_CA_BUNDLE="+s.CAFile,
				"PORT="+port, "JOCKO_BOOTSTRAP=127.0.0.1:"+port, "JOCKO_ADMIN_LISTENER=", "AWS_EC2_METADATA_DISABLED=true")
			e.Vars = append(e.Vars, env...)
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){"await-status": awaitStatus, "print-bucket": s.printBucket},
	})
}

// awaitStatus waits until the output of backup status contains its argument.
func awaitStatus(ts *testscript.TestScript, _ bool, args []string) {
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(200 * time.Millisecond) {
		if ts.Exec("jocko", "backup", "status") == nil && strings.Contains(ts.ReadFile("stdout"), args[0]) {
			return
		}
	}
	ts.Fatalf("the status lacks %q", args[0])
}

// printBucket prints the keys and decompressed contents of the script's objects.
func (s *Server) printBucket(ts *testscript.TestScript, _ bool, _ []string) {
	cl, err := s.ConnectAsAdmin()
	ts.Check(err)
	ctx := context.Background()
	for o := range cl.ListObjectsIter(ctx, Bucket, minio.ListObjectsOptions{Prefix: ts.Getenv("PREFIX") + "/", Recursive: true}) {
		ts.Check(o.Err)
		fmt.Fprintln(ts.Stdout(), o.Key)
		object, err := cl.GetObject(ctx, Bucket, o.Key, minio.GetObjectOptions{})
		ts.Check(err)
		var body io.Reader = object
		if strings.HasSuffix(o.Key, ".gz") {
			body, err = gzip.NewReader(object)
			ts.Check(err)
		}
		_, err = io.Copy(ts.Stdout(), body)
		ts.Check(err)
		object.Close()
	}
}
