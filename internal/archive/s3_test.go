package archive

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/travisjeffery/jocko/internal/bucket"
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
