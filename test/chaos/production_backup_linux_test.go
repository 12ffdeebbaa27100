package chaos

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/test/s3server"
)

// objectStore is an S3 server, which the nodes reach through a proxy on the clients' host.
type objectStore struct {
	server *s3server.Server
	addr   string
	outage sync.RWMutex // while it is locked, requests get no response
}

func startObjectStore(t *testing.T) *objectStore {
	s3server.ReadWrite.Setenv(t)
	o := &objectStore{server: s3server.Run(t), addr: hostIP(0) + ":9000"}
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: o.server.Addr})
	proxy.ErrorLog = log.New(io.Discard, "", 0) // nodes crash during requests
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		o.outage.RLock()
		defer o.outage.RUnlock()
		proxy.ServeHTTP(w, r)
	})}
	listener, err := net.Listen("tcp", o.addr)
	Must(t, err)
	go func() { _ = server.Serve(listener) }() // until Close
	t.Cleanup(func() { server.Close() })
	return o
}

func (o *objectStore) url(prefix string) string {
	return strings.Replace(o.server.URL(prefix), o.server.Addr, o.addr, 1)
}

// writeCheckpoint returns a time before which the backup has everything.
func (s *site) writeCheckpoint() time.Time {
	began := time.Now()
	s.jocko("backup checkpoint")
	return began
}

func (s *site) verifyBackup() {
	if out, err := exec.Command(s.binary, "backup", "verify", s.bucketURL).CombinedOutput(); err != nil {
		s.t.Fatalf("jocko backup verify: %v\n%s", err, out)
	}
}

// The compacted topic sessions has these keys.
const keptSession, deletedSession = "kept", "deleted"

// writeSession writes a tombstone if value is nil.
func (s *site) writeSession(key string, value []byte) {
	ctx, cancel := context.WithTimeout(s.t.Context(), settleTime)
	defer cancel()
	cl := s.connect("shop", s.password("shop"))
	defer cl.Close()
	Must(s.t, cl.ProduceSync(ctx, &kgo.Record{Topic: "sessions", Key: []byte(key), Value: value}).FirstErr())
}

// backUpSessions puts both keys into the backup.
func (s *site) backUpSessions() {
	s.writeSession(deletedSession, []byte("open"))
	s.writeSession(keptSession, []byte("open"))
	s.writeCheckpoint()
}

func (s *site) deleteSession() {
	s.writeSession(deletedSession, nil)
	s.writeSession(keptSession, []byte("open")) // so that the last offset always has a record
}

// readSessions returns the last value of each key, which is nil for a tombstone.
func (s *site) readSessions() (map[string][]byte, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), settleTime)
	defer cancel()
	cl := s.connect("office", s.password("office"), kgo.ConsumeTopics("sessions"))
	defer cl.Close()
	ends, err := kadm.NewClient(cl).ListEndOffsets(ctx, "sessions")
	err = errors.Join(err, ends.Error())
	values := make(map[string][]byte)
	for next := int64(0); err == nil && next < ends["sessions"][0].Offset; {
		fetches := cl.PollFetches(ctx)
		err = fetches.Err()
		for r := range fetches.RecordsAll() {
			values[string(r.Key)] = r.Value
			next = r.Offset + 1
		}
	}
	return values, err
}

func hasPurgedTombstone(s *site) error {
	s.writeSession(keptSession, []byte("open")) // the cleaner needs new segments
	values, err := s.readSessions()
	if _, remains := values[deletedSession]; remains {
		return errors.New("the cleaner has not purged the tombstone")
	}
	return err
}

func hasOnlyKeptSession(s *site) error {
	values, err := s.readSessions()
	if err == nil && (values[keptSession] == nil || values[deletedSession] != nil) {
		return fmt.Errorf("the sessions are %q", values)
	}
	return err
}
