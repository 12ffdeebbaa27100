package brokers

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/wire"
)

// TestStartClusterWaitsForAllBrokers checks that the first topic of a new cluster has three replicas, all in the
// ISR.
func TestStartClusterWaitsForAllBrokers(t *testing.T) {
	all, err := StartCluster(t.Context(), Jocko, 3, Options{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range all {
		t.Cleanup(b.Kill)
	}
	if err := wire.CreateReplicated(t.Context(), all[0].Addr, "t", 1, -1, nil); err != nil {
		t.Fatal(err)
	}
	c, err := wire.Dial(all[0].Addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	resp, err := c.Do(kmsg.NewPtrMetadataRequest())
	if err != nil {
		t.Fatal(err)
	}
	if p := resp.(*kmsg.MetadataResponse).Topics[0].Partitions[0]; len(p.ISR) != 3 {
		t.Errorf("replicas %v, in sync %v; want three", p.Replicas, p.ISR)
	}
}
