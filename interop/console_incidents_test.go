package interop

import (
	"fmt"
	"os"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/interop/brokers"
)

// TestWebConsoleIncidents takes a three-node cluster through each kind of incident, and checks every page in each.
func TestWebConsoleIncidents(t *testing.T) {
	t.Parallel()
	f := newConsoleFixture(t)
	cluster, err := brokers.StartCluster(t.Context(), brokers.Jocko, 3, brokers.Options{
		Dir: t.TempDir(), Admin: true, Config: map[string]string{
			"default.replication.factor": "3", "offsets.topic.replication.factor": "3", "offsets.topic.num.partitions": "3",
		},
		// A node with an empty disk would otherwise join with a new ID.
		PerNode: func(id int, opt *brokers.Options) { opt.Config["node.id"] = fmt.Sprint(id) },
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range cluster {
		t.Cleanup(b.Kill)
	}
	first, victim := cluster[0], cluster[2]
	f.connect(first.Addr)
	victimID := f.findBrokerID(victim.Addr)
	check := func(state string) {
		t.Run(state, func(t *testing.T) {
			subtest := *f
			subtest.t = t
			subtest.runBrowser("incidents.test.js", "STATE="+state, "CONSOLE_URL=http://"+first.AdminAddr+"/",
				fmt.Sprint("VICTIM_ID=", victimID))
		})
	}
	restart := func(b *brokers.Broker, whileStopped func() error) {
		if err := b.Stop(); err != nil {
			t.Fatal(err)
		}
		if err := whileStopped(); err != nil {
			t.Fatal(err)
		}
		if err := b.Restart(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	check("empty")

	f.addNumbers()
	f.jocko(fmt.Sprint("topic create lost --assign ", victimID))
	f.produce("lost", &kgo.Record{Value: []byte("only copy")})
	check("healthy")

	f.jocko("topic create filler --partitions 1 --config retention.ms=-1")
	for range 40 {
		f.produce("filler", &kgo.Record{Value: make([]byte, 900_000)})
	}
	for _, b := range cluster {
		b.SetConfig("log.dir.capacity.bytes", "32000000") // less than the filler
		restart(b, func() error { return nil })
	}
	check("full-disks")
	f.jocko("topic delete filler")

	restart(victim, func() error { return os.RemoveAll(victim.DataDir) }) // as after the replacement of its disk
	check("lost-partition")

	f.jocko("topic delete lost")
	victim.Kill()
	check("dead-broker")

	cluster[1].Kill()
	check("lost-quorum")
}

// findBrokerID returns the ID of the live broker at an address.
func (f *consoleFixture) findBrokerID(addr string) int32 {
	live, err := kadm.NewClient(f.client).ListBrokers(f.t.Context())
	if err != nil {
		f.t.Fatal(err)
	}
	for _, b := range live {
		if fmt.Sprintf("%s:%d", b.Host, b.Port) == addr {
			return b.NodeID
		}
	}
	f.t.Fatalf("no broker listens at %s", addr)
	return -1
}
