package remote_test

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/jockotest"
	"github.com/travisjeffery/jocko/test/s3server"
)

// The tests in this file need what only an S3 server has, and so run in real time.

// A classedServer is an S3 server whose record objects are all in one storage class. Only the class GLACIER is unreadable.
type classedServer struct {
	// listings counts the listings. While hangs is set, the server responds to nothing.
	listings atomic.Int32
	hangs    atomic.Bool

	mu      sync.Mutex
	objects map[string][]byte
	class   string
}

func startS3Site(t *testing.T) (*site, *classedServer) {
	m := &classedServer{objects: make(map[string][]byte)}
	server := httptest.NewServer(m)
	t.Cleanup(server.Close)
	s3server.ReadWrite.Setenv(t)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	s := startSite(t, 1, "", rareCheckpoints, jockotest.Config("remote.storage.url", "s3://backups?region=r&endpoint="+server.URL))
	s.CreateTopic("t", 1)
	s.produce("t", "a")
	must(s.tryCheckpoint())
	return s, m
}

func (m *classedServer) setClass(class string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.class = class
}

func (m *classedServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	key := strings.TrimPrefix(r.URL.Path, "/backups/")
	if key == "" {
		m.listings.Add(1)
	}
	if m.hangs.Load() {
		<-r.Context().Done()
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	classOf := func(key string) string {
		if strings.HasPrefix(key, "records/") {
			return m.class
		}
		return "STANDARD"
	}
	switch {
	case r.Method == http.MethodPut:
		m.objects[key] = body
		w.Header().Set("X-Amz-Checksum-Crc32", r.Header.Get("X-Amz-Checksum-Crc32"))
	case r.Method == http.MethodDelete:
		delete(m.objects, key)
		w.WriteHeader(http.StatusNoContent)
	case key == "":
		fmt.Fprint(w, "<ListBucketResult>")
		for _, key := range slices.Sorted(maps.Keys(m.objects)) {
			if strings.HasPrefix(key, r.URL.Query().Get("prefix")) {
				fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size><StorageClass>%s</StorageClass></Contents>", key, len(m.objects[key]), classOf(key))
			}
		}
		fmt.Fprint(w, "</ListBucketResult>")
	case classOf(key) == "GLACIER":
		http.Error(w, "<Error><Code>InvalidObjectState</Code></Error>", http.StatusForbidden)
	default:
		http.ServeContent(w, r, "", time.Now(), bytes.NewReader(m.objects[key]))
	}
}

func (s *site) awaitState(want string) {
	s.t.Helper()
	for deadline := time.Now().Add(30 * time.Second); s.status().State != want; time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			s.t.Fatalf("got %+v, want the state %s", s.status(), want)
		}
	}
}

func TestOnlyAnUnreadableStorageClassFailsTheBackup(t *testing.T) {
	s, server := startS3Site(t)
	server.setClass("GLACIER")
	must(s.tryCheckpoint())
	s.awaitState("failing")
	status := s.status("t")
	s.expectText(status.Problem, "storage class GLACIER (1 in all) are archived")
	s.expect([]any{status.IncludedTopics, status.TopicsCompleteMs}, "[[] [0]]")

	server.setClass("GLACIER_IR")
	must(s.tryCheckpoint())
	s.awaitState("ok")
}

func TestStatusWaitsOnlyOnceForABucketThatHangs(t *testing.T) {
	s, server := startS3Site(t)
	server.hangs.Store(true)
	began := time.Now()
	s.expect(s.describeUndo("t"), "[retrying []]")
	listings := server.listings.Load()
	for range 20 {
		s.expectText(s.status("t").Problem, "did not respond within 2s")
	}
	if waited := time.Since(began); waited > 8*time.Second || server.listings.Load() != listings {
		t.Errorf("21 requests for the status took %v, and the last 20 caused %d listings", waited, server.listings.Load()-listings)
	}
}
