package bucket_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"

	"github.com/minio/minio-go/v7"
	"golang.org/x/sync/errgroup"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/test/s3server"
)

func TestDirectoryContract(t *testing.T) {
	root := "file:///" + filepath.ToSlash(t.TempDir())
	checkContract(t, openStore(t, root))
	checkUnavailable(t, openStore(t, root+"/unmounted"), "unmounted")
}

func requireS3Step(t *testing.T) {
	if os.Getenv(s3server.ProgramEnv) == "" {
		t.Skip("bash .ci/full s3 runs this test")
	}
}

func TestS3Contract(t *testing.T) {
	requireS3Step(t)
	s3server.ForEach(t, checkS3Contract)
}

func checkS3Contract(t *testing.T, server *s3server.Server) {
	t.Setenv("AWS_CA_BUNDLE", server.CAFile)
	s3server.ReadWrite.Setenv(t)
	must(t, put(t, openStore(t, server.URL("a/prod2")), "many/neighbor", nil))
	url := server.URL("a/prod")
	store := openStore(t, url)
	checkContract(t, store)
	checkResponsesAreProofs(t, url)
	must(t, bucket.CheckListing(t.Context(), store, "check/"))
	if isVersioned, isKnown := bucket.IsVersioned(store); isVersioned || !isKnown {
		t.Errorf("IsVersioned of a bucket without versions: got %v, %v", isVersioned, isKnown)
	}
	for _, parameter := range []string{"checksum=md5", "checksum=none", "addressing=path"} {
		checkRoundTrip(t, openStore(t, url+"&"+parameter), parameter)
	}
	checkUnavailable(t, openStore(t, strings.Replace(url, s3server.Bucket, "missing", 1)), "bucket missing") // SeaweedFS has another code for writes

	s3server.ReadOnly.Setenv(t)
	reader := openStore(t, strings.Split(url, "&region")[0])
	for _, err := range []error{put(t, reader, "new", nil), reader.Delete(t.Context(), "many/0000")} {
		if !errors.As(err, new(bucket.SettingsError)) {
			t.Errorf("a change with read access: got %v, want a SettingsError", err)
		}
	}
	_, err := get(t, reader, "many/0000")
	must(t, err)

	s3server.Identity{AccessKey: s3server.ReadWrite.AccessKey, SecretKey: "wrong"}.Setenv(t)
	checkUnavailable(t, openStore(t, url), "SignatureDoesNotMatch")
	s3server.ReadWrite.Setenv(t)
	server.Stop()
	checkUnavailable(t, store, "refused")
	must(t, server.Start())
	_, err = get(t, store, "many/0000")
	must(t, err)
}

// A countingConn adds the bytes that it receives to a total.
type countingConn struct {
	net.Conn
	received *atomic.Int64
}

func (c countingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.received.Add(int64(n))
	return n, err
}

// checkResponsesAreProofs checks that a store reads back no upload but its first. That one shows that SeaweedFS ignores CRC32.
func checkResponsesAreProofs(t *testing.T, url string) {
	const size = 1 << 20
	for _, parameter := range []string{"checksum=", "checksum=md5", "checksum=none"} {
		var received atomic.Int64
		store, err := bucket.Open(url+"&"+parameter, bucket.Options{Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, addr)
			return countingConn{conn, &received}, err
		}})
		must(t, err)
		defer store.Close()
		must(t, put(t, store, "proven/first", []byte("x")))
		must(t, put(t, store, "proven/second", make([]byte, size)))
		if received.Load() >= size {
			t.Errorf("%s: the upload was read back", parameter)
		}
	}
}

// checkRoundTrip writes, reads and lists an object whose content is its name.
func checkRoundTrip(t *testing.T, store bucket.Store, name string) {
	t.Helper()
	dir := name + "/"
	must(t, put(t, store, dir+"object", []byte(name)))
	if got, err := get(t, store, dir+"object"); err != nil || string(got) != name {
		t.Errorf("%s: got %q, %v", name, got, err)
	}
	wantListing(t, store, dir, "", []bucket.Entry{{Key: dir + "object", Size: int64(len(name))}})
}

func TestS3EncryptionAndAddressing(t *testing.T) {
	requireS3Step(t)
	server := s3server.RunMinIO(t)
	t.Setenv("AWS_CA_BUNDLE", server.CAFile)
	s3server.ReadWrite.Setenv(t)
	admin, err := server.ConnectAsAdmin()
	must(t, err)

	for parameters, want := range map[string]string{
		"sse=": "", "sse=AES256": "AES256", "sse=aws:kms": "aws:kms", "sse=aws:kms&sse-kms-key-id=" + s3server.KMSKey: "aws:kms",
	} {
		checkRoundTrip(t, openStore(t, server.URL("prod")+"&"+parameters), parameters)
		info, err := admin.StatObject(t.Context(), s3server.Bucket, "prod/"+parameters+"/object", minio.StatObjectOptions{})
		must(t, err)
		if got := info.Metadata.Get("X-Amz-Server-Side-Encryption"); got != want {
			t.Errorf("%s: the object's encryption is %q, want %q", parameters, got, want)
		}
	}
	if put(t, openStore(t, server.URL("prod")+"&sse=aws:kms&sse-kms-key-id=unknown"), "key", []byte("x")) == nil {
		t.Error("the server has accepted an upload with an unknown key")
	}

	// MinIO takes the bucket from a host name below its domain.
	checkRoundTrip(t, openStoreAt(t, server.Addr, "s3://backups/prod?region=us-east-1&addressing=virtual&endpoint=https://"+s3server.Domain), "virtual")
	// The library replaces this host, so MinIO checks the signature that the store has computed again.
	checkRoundTrip(t, openStoreAt(t, server.Addr, "s3://backups/prod?region=us-east-1&addressing=path&endpoint=https://"+s3server.AmazonHost), "signed")
}

func TestS3ServerThatListsByTimeIsRejected(t *testing.T) {
	requireS3Step(t)
	server := s3server.RunRclone(t)
	s3server.ReadWrite.Setenv(t)
	err := bucket.CheckListing(t.Context(), openStore(t, server.URL("prod")), "check/")
	wantSettingsError(t, err, "does not list objects in the order of their keys")
}

func checkContract(t *testing.T, store bucket.Store) {
	t.Run("objects", func(t *testing.T) {
		for _, size := range []int{0, 1, 65<<20 + 1} {
			want := make([]byte, size)
			_, _ = rand.NewChaCha8([32]byte{}).Read(want)
			must(t, put(t, store, "one/_a-b/object", want))
			if got, err := get(t, store, "one/_a-b/object"); err != nil || !bytes.Equal(got, want) {
				t.Errorf("an object of %d bytes differs: got %d bytes, %v", size, len(got), err)
			}
			wantListing(t, store, "one/", "", []bucket.Entry{{Key: "one/_a-b/object", Size: int64(size)}})
			for range 2 {
				must(t, store.Delete(t.Context(), "one/_a-b/object"))
			}
			if _, err := get(t, store, "one/_a-b/object"); !errors.Is(err, bucket.ErrNotFound) {
				t.Errorf("a deleted object: got %v", err)
			}
			wantListing(t, store, "one/", "", nil)
		}
	})
	t.Run("ranges", func(t *testing.T) {
		must(t, put(t, store, "ranges/object", []byte("0123456789")))
		for r, want := range map[[2]int64]string{{0, 1}: "0", {3, 4}: "3456", {0, 10}: "0123456789", {8, 5}: "89"} {
			body, err := store.GetRange(t.Context(), "ranges/object", r[0], r[1])
			must(t, err)
			if got, err := io.ReadAll(body); err != nil || string(got) != want {
				t.Errorf("%d bytes from %d: got %q, %v", r[1], r[0], got, err)
			}
			body.Close()
		}
		if _, err := store.GetRange(t.Context(), "ranges/missing", 1, 1); !errors.Is(err, bucket.ErrNotFound) {
			t.Errorf("a missing object: got %v", err)
		}
	})
	t.Run("failing body", func(t *testing.T) {
		cause := errors.New("the log is corrupt")
		open := func() io.Reader { return io.MultiReader(strings.NewReader("half"), iotest.ErrReader(cause)) }
		if err := store.Put(t.Context(), "failed/object", 8, open); !errors.Is(err, cause) {
			t.Errorf("got %v, want the body's error", err)
		}
		wantListing(t, store, "failed/", "", nil)
	})
	t.Run("listings", func(t *testing.T) {
		var all []bucket.Entry
		var puts errgroup.Group
		puts.SetLimit(16)
		for i := range 1100 { // a page has 1,000
			key := fmt.Sprintf("many/%04d", i)
			all = append(all, bucket.Entry{Key: key, Size: 1})
			puts.Go(func() error { return put(t, store, key, []byte("x")) })
		}
		must(t, puts.Wait())
		must(t, put(t, store, "many2/neighbor", nil))
		for after, first := range map[string]int{"": 0, "many/0007": 8, "many/002": 20, "many/1099": 1100} {
			wantListing(t, store, "many/", after, all[first:])
		}

		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var last error
		for _, last = range store.List(ctx, "many/", "") {
			cancel()
		}
		if !errors.Is(last, context.Canceled) {
			t.Errorf("a canceled listing ends with %v", last)
		}
	})
}

// checkUnavailable checks that a store that cannot be read does not appear to be empty.
func checkUnavailable(t *testing.T, store bucket.Store, cause string) {
	t.Helper()
	_, getErr := get(t, store, "many/0000")
	_, listErr := list(t, store, "many/", "")
	for name, err := range map[string]error{"Get": getErr, "List": listErr, "Put": put(t, store, "many/new", []byte("x"))} {
		if err == nil || errors.Is(err, bucket.ErrNotFound) || !strings.Contains(err.Error(), cause) {
			t.Errorf("%s: got %v, want an error with %q", name, err, cause)
		}
	}
}

func openStore(t *testing.T, url string) bucket.Store {
	t.Helper()
	store, err := bucket.Open(url, bucket.Options{FS: vfs.OS(), Dial: new(net.Dialer).DialContext})
	must(t, err)
	t.Cleanup(store.Close)
	return store
}

func put(t *testing.T, store bucket.Store, key string, body []byte) error {
	return store.Put(t.Context(), key, int64(len(body)), func() io.Reader { return bytes.NewReader(body) })
}

func get(t *testing.T, store bucket.Store, key string) ([]byte, error) {
	body, err := store.Get(t.Context(), key)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return io.ReadAll(body)
}

func list(t *testing.T, store bucket.Store, dir, after string) (entries []bucket.Entry, _ error) {
	for e, err := range store.List(t.Context(), dir, after) {
		if err != nil {
			return nil, err
		}
		entries = append(entries, e)
	}
	return entries, nil
}

func wantListing(t *testing.T, store bucket.Store, dir, after string, want []bucket.Entry) {
	t.Helper()
	if got, err := list(t, store, dir, after); err != nil || !slices.Equal(got, want) {
		t.Errorf("%s after %q: got %d entries from %v, %v; want %d", dir, after, len(got), got[:min(len(got), 1)], err, len(want))
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestIsSameLocation(t *testing.T) {
	// The URLs of one row name the same location, and those of different rows do not.
	locations := [][]string{
		{"file:///a/b", "file:///a/b/", "file:////a/./b", "file:///a/c/../b", "file:///a/%62"},
		{"file:///a", "file:///a/b/..", "file:///a/b/%2E%2E"},
		{"file:///a/bc"},
		{"s3://a/b", "s3://a/b/", "s3://a/b?region=eu-west-1", "s3://a/b?addressing=path&checksum=none&sse=aws:kms&sse-kms-key-id=k"},
		{"s3://a/b/../c"},
		{"s3://a/c"},
		{"s3://c/b"},
		{"s3://a/b?endpoint=https://h", "s3://a/b?region=r&endpoint=https%3A%2F%2Fh%2F"},
		{"s3://a/b?endpoint=http://h", "s3://a/b?endpoint=http://h&endpoint=https://h"},
	}
	for i, row := range locations {
		for j, other := range locations {
			for _, a := range row {
				for _, b := range other {
					if got := bucket.IsSameLocation(a, b); got != (i == j) {
						t.Errorf("%s and %s: got %v", a, b, got)
					}
				}
			}
		}
	}
	if bucket.IsSameLocation("", "") {
		t.Error("invalid URLs name a location")
	}
}
