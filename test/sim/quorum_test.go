package sim

import (
	"crypto/sha256"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/vfs"
	"github.com/travisjeffery/jocko/test/chaos"
)

const (
	quorumCycles = 20
	// fiftyEntries is about what they take in the metadata log.
	fiftyEntries = "6000"
	metadataLog  = "/data/__raft"
	// votesTake is how long it takes until nodes that lost their metadata log vote again.
	votesTake = 30 * time.Second
)

// TestQuorumCampaign takes a snapshot after some fifty entries of the metadata log, and kills and cuts off
// nodes, and damages the files of the metadata log on a minority of them. A damaged node has to go on, or to
// say which directory is damaged and leave it as it is. In the end all nodes have the same metadata, all that
// was acknowledged, and the records of their partitions.
func TestQuorumCampaign(t *testing.T) {
	cycles := max(*chaos.QuorumFlag, quorumCycles)
	total := make(tally)
	for seed := *chaos.SeedFlag; cycles > 0; seed++ {
		play(t, seed, func(t *testing.T, seed uint64, trace io.Writer) { quorumHistory(t, seed, total, trace) })
		cycles -= quorumCycles
	}
	t.Logf("%v", total)
}

// tally counts what happened.
type tally map[string]int

func quorumHistory(t *testing.T, seed uint64, total tally, trace io.Writer) {
	r := rand.New(rand.NewPCG(seed, 15))
	c := New(t, seed, 3+2*r.IntN(2), config.Map{
		"metadata.log.max.record.bytes.between.snapshots": fiftyEntries,
	})
	defer c.traced(trace)()
	c.judgeImages()
	for _, m := range c.Machines {
		m.Start()
	}
	c.serves(t)
	l := c.NewLoad()
	for range quorumCycles {
		c.cycle(t, r, total)
		c.heal()
		c.serves(t)
	}
	l.Finish()
	c.agree(t)
	l.Check(t)
}

// cycle does one thing to some of the nodes.
func (c *Cluster) cycle(t *testing.T, r *rand.Rand, total tally) {
	pause := func(most time.Duration) { time.Sleep(time.Duration(r.Int64N(int64(most)))) }
	some := make([]*Machine, 0, len(c.Machines))
	for _, i := range r.Perm(len(c.Machines))[:1+r.IntN(len(c.Machines)/2)] {
		some = append(some, c.Machines[i])
	}
	what := []string{"killed", "killed again", "all killed", "cut off", "cut off one way", "damaged", "damaged"}[r.IntN(7)]
	total[what]++
	c.Note("%d machines, %d first: %s", len(some), some[0].Number, what)
	switch what {
	case "killed", "killed again":
		for range 1 + strings.Count(what, "again") {
			for _, m := range some {
				m.Kill()
			}
			pause(20 * time.Second)
			for _, m := range some {
				m.Start()
			}
			pause(500 * time.Millisecond)
		}
	case "all killed":
		for _, m := range c.Machines {
			m.Kill()
		}
	case "cut off":
		for _, m := range some {
			c.Net.Isolate(m.IP)
		}
		pause(20 * time.Second)
	case "cut off one way":
		for _, m := range c.Machines {
			if m != some[0] {
				c.Net.Cut(some[0].IP, m.IP)
			}
		}
		pause(20 * time.Second)
	case "damaged":
		time.Sleep(votesTake) // else these may be most of the voters
		for _, m := range some {
			m.Kill()
			pause(2 * time.Second)
			total[c.damage(t, r, m)]++
		}
	}
}

// damage changes a file of the metadata log of a machine that is down, and starts that. If the node
// refuses, the log is moved away, as the refusal says. It returns what came of it.
func (c *Cluster) damage(t *testing.T, r *rand.Rand, m *Machine) string {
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
	m.MayRefuse = true
	defer func() { m.MayRefuse = false }()
	m.Start()
	select {
	case <-m.Ready():
		return kind + " " + how + ": it goes on"
	case <-m.run.ended:
	case <-time.After(time.Minute):
		t.Fatalf("machine %d neither serves nor ends", m.Number)
	}
	if err := m.run.err; err == nil || !strings.Contains(err.Error(), metadataLog) {
		t.Fatalf("machine %d says only: %v", m.Number, err)
	}
	c.Note("machine %d: %v", m.Number, m.run.err)
	m.run = nil
	if err := m.disk.Rename(metadataLog, metadataLog+"-damaged"+fmt.Sprint(m.starts)); err != nil {
		t.Fatal(err)
	}
	m.Start()
	return kind + " " + how + ": it refuses"
}

// agree waits until all nodes have applied the same, and compares what they made of it.
func (c *Cluster) agree(t *testing.T) {
	t.Helper()
	for range 600 {
		time.Sleep(100 * time.Millisecond)
		sums := make(map[[sha256.Size]byte]int)
		for _, m := range c.Machines {
			sums[sum(m.run.node.Image())]++
		}
		if len(sums) == 1 {
			return
		}
	}
	t.Error("the nodes' metadata differs")
}

// sum is the hash of all that an image holds.
func sum(img *metadata.Image) (s [sha256.Size]byte) {
	e := protocol.GetEncoder()
	defer e.Put()
	for r := range img.Records() {
		protocol.EncodeRecord(e, r)
	}
	return sha256.Sum256(e.Bytes())
}
