package archive

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/remote/bucket"
)

// openS3 returns a store whose server is the handler.
func openS3(t *testing.T, handle http.HandlerFunc) bucket.Store {
	server := httptest.NewServer(handle)
	t.Cleanup(server.Close)
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	store, err := bucket.Open("s3://backups?region=r&endpoint="+server.URL, bucket.Options{Dial: new(net.Dialer).DialContext})
	check(t, err)
	t.Cleanup(store.Close)
	return store
}

// The listing could stop at its first object, which is beyond the chain, and would then show no disorder.
func TestUnorderedListingDoesNotMakeAnObjectMissing(t *testing.T) {
	id := ChainID{Backup: "b", Number: 1}
	wanted := Object{Chain: id, End: 10, ID: 1}
	later := Object{Chain: id, First: 10, End: 20, ID: 2, Previous: 1}
	store := openS3(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, "<ListBucketResult><Contents><Key>%s</Key></Contents><Contents><Key>%s</Key></Contents></ListBucketResult>", later.Key(), wanted.Key())
	})
	_, err := ListObjects(t.Context(), store, id, Chain{End: 10, LastObject: 1}, nil)
	if !errors.As(err, new(bucket.SettingsError)) {
		t.Errorf("got %v, want a SettingsError about the order", err)
	}
}

func TestReaderReusesItsConnection(t *testing.T) {
	const blockSize, indexSize = 100, 100
	o := Object{End: 1, ID: 1, Size: blockSize + indexSize}
	content := make([]byte, o.Size)
	o.SealBlock(content[:blockSize], 0, 1)
	var clients sync.Map
	store := openS3(t, func(w http.ResponseWriter, r *http.Request) {
		clients.Store(r.RemoteAddr, true)
		http.ServeContent(w, r, "", time.Now(), bytes.NewReader(content))
	})
	for range 10 {
		check(t, new(Reader).Read(t.Context(), store, []Object{o}, func([]byte) error { return nil }))
	}
	connections := 0
	for range clients.Range {
		connections++
	}
	if connections != 1 {
		t.Errorf("10 downloads have used %d connections", connections)
	}
}
