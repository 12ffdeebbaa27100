package broker

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestOutdatedBrokerFailsRetriably checks that a client does not take the closing of a new connection for a missing
// SASL configuration, for which franz-go fails the records that it has buffered.
func TestOutdatedBrokerFailsRetriably(t *testing.T) {
	o := newTestBroker(t)
	o.outdated.Store(true)
	client, err := kgo.NewClient(kgo.SeedBrokers(o.conn.RemoteAddr().String()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	_, err = client.SeedBrokers()[0].Request(t.Context(), kmsg.NewPtrMetadataRequest())
	if !kgo.IsRetryableBrokerErr(err) {
		t.Errorf("got %v, want an error after which the client asks another broker", err)
	}
}
