package sim

import (
	"crypto/sha256"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/test/chaos"
	"github.com/travisjeffery/jocko/test/tier"
)

const (
	quorumCycles = 20
	// fiftyEntries is the approximate size in bytes of fifty metadata log entries.
	fiftyEntries = "6000"
	metadataLog  = "/data/__raft"
	// voterRecoveryTime is how long a node that lost its metadata log takes to become a voter again.
	voterRecoveryTime = 30 * time.Second
)

// TestQuorumCampaign snapshots the metadata log about every fifty entries while it kills and partitions nodes and
// corrupts the metadata log on a minority. A corrupted node must either recover or name the corrupt directory and
// leave it untouched. In the end all nodes must have the same metadata, everything that was acknowledged, and their
// partitions' records.
func TestQuorumCampaign(t *testing.T) {
	tier.Integration(t)
	cycles := max(*chaos.QuorumFlag, quorumCycles)
	total := make(tally)
	for seed := *chaos.SeedFlag; cycles > 0; seed++ {
		runSeed(t, seed, func(t *testing.T, seed uint64, trace io.Writer) { quorumHistory(t, seed, total, trace) })
		cycles -= quorumCycles
	}
	t.Logf("%v", total)
}

// tally counts faults and outcomes by name.
type tally map[string]int

func quorumHistory(t *testing.T, seed uint64, total tally, trace io.Writer) {
	r := rand.New(rand.NewPCG(seed, 15))
	c := New(t, seed, 3+2*r.IntN(2), config.Map{
		"metadata.log.max.record.bytes.between.snapshots": fiftyEntries,
	})
	defer c.traced(trace)()
	c.checkImages()
	for _, m := range c.Machines {
		m.Start()
	}
	c.awaitServing(t)
	l := c.NewLoad()
	for range quorumCycles {
		c.cycle(t, r, total)
		c.heal()
		c.awaitServing(t)
	}
	l.Finish()
	c.awaitSameMetadata(t)
	l.Check(t)
}

// cycle applies one random fault to some of the nodes.
func (c *Cluster) cycle(t *testing.T, r *rand.Rand, total tally) {
	sleepUpTo := func(limit time.Duration) { time.Sleep(time.Duration(r.Int64N(int64(limit)))) }
	victims := make([]*Machine, 0, len(c.Machines))
	for _, i := range r.Perm(len(c.Machines))[:1+r.IntN(len(c.Machines)/2)] {
		victims = append(victims, c.Machines[i])
	}
	what := []string{"killed", "killed again", "all killed", "partitioned", "partitioned one way", "corrupted", "corrupted"}[r.IntN(7)]
	total[what]++
	c.Note("%d machines, %d first: %s", len(victims), victims[0].Number, what)
	switch what {
	case "killed", "killed again":
		for range 1 + strings.Count(what, "again") {
			for _, m := range victims {
				m.Kill()
			}
			sleepUpTo(20 * time.Second)
			for _, m := range victims {
				m.Start()
			}
			sleepUpTo(500 * time.Millisecond)
		}
	case "all killed":
		for _, m := range c.Machines {
			m.Kill()
		}
	case "partitioned":
		for _, m := range victims {
			c.Net.Isolate(m.IP)
		}
		sleepUpTo(20 * time.Second)
	case "partitioned one way":
		for _, m := range c.Machines {
			if m != victims[0] {
				c.Net.Cut(victims[0].IP, m.IP)
			}
		}
		sleepUpTo(20 * time.Second)
	case "corrupted":
		time.Sleep(voterRecoveryTime) // otherwise the victims could be a majority of the voters
		for _, m := range victims {
			m.Kill()
			sleepUpTo(2 * time.Second)
			total[c.corruptMetadataLog(t, r, m)]++
		}
	}
}

// corruptMetadataLog corrupts a metadata log file on a stopped machine and starts it. If startup fails, it moves the
// log away as the error instructs. It returns the outcome.
func (c *Cluster) corruptMetadataLog(t *testing.T, r *rand.Rand, m *Machine) string {
	entries, err := m.disk.ReadDir(metadataLog)
	if err != nil || len(entries) == 0 {
		t.Fatalf("machine %d has no metadata log: %v", m.Number, err)
	}
	name := metadataLog + "/" + entries[r.IntN(len(entries))].Name
	b, err := vfs.ReadFile(m.disk, name)
	if err != nil {
		t.Fatal(err)
	}
	kind, how := name[strings.LastIndexAny(name, "./")+1:], "removed"
	if at := r.IntN(3*len(b)/2 + 1); at < len(b) {
		how = "changed"
		b[at] ^= byte(1 + r.IntN(255))
		err = vfs.WriteAtomic(m.disk, name, b)
	} else {
		err = m.disk.Remove(name)
	}
	if err != nil {
		t.Fatal(err)
	}
	c.Note("machine %d: %s is %s", m.Number, name, how)
	m.MayFail = true
	defer func() { m.MayFail = false }()
	m.Start()
	select {
	case <-m.Ready():
		return kind + " " + how + ": recovered"
	case <-m.process.node.Done():
	case <-time.After(time.Minute):
		t.Fatalf("timed out waiting for machine %d to start serving or exit", m.Number)
	}
	if err := m.process.node.Wait(); err == nil || !strings.Contains(err.Error(), metadataLog) {
		t.Fatalf("machine %d: error does not name the metadata log: %v", m.Number, err)
	}
	c.Note("machine %d: %v", m.Number, m.process.node.Wait())
	m.process = nil
	if err := m.disk.Rename(metadataLog, metadataLog+"-corrupt"+fmt.Sprint(m.starts)); err != nil {
		t.Fatal(err)
	}
	m.Start()
	return kind + " " + how + ": startup failed"
}

// awaitSameMetadata waits until all nodes have identical metadata images.
func (c *Cluster) awaitSameMetadata(t *testing.T) {
	t.Helper()
	for range 600 {
		time.Sleep(100 * time.Millisecond)
		sums := make(map[[sha256.Size]byte]int)
		for _, m := range c.Machines {
			sums[hashImage(m.process.node.Image())]++
		}
		if len(sums) == 1 {
			return
		}
	}
	t.Error("metadata differs between nodes")
}

// hashImage returns a hash of an image's records.
func hashImage(img *metadata.Image) (s [sha256.Size]byte) {
	e := protocol.GetEncoder()
	defer e.Put()
	for r := range img.Records() {
		protocol.EncodeRecord(e, r)
	}
	return sha256.Sum256(e.Bytes())
}
