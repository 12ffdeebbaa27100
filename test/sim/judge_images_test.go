package sim

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"sync"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/replica"
)

// imageJudge checks each image that a node applies. docs/faults.md lists the invariants by their numbers.
type imageJudge struct {
	c      *Cluster
	failed sync.Once

	mu     sync.Mutex
	sums   map[uint64][sha256.Size]byte // by index of the metadata log
	newest *metadata.Image              // of all nodes
}

// judgeImages has the images of all processes checked that start from now on.
func (c *Cluster) judgeImages() *imageJudge {
	j := &imageJudge{c: c, sums: make(map[uint64][sha256.Size]byte), newest: metadata.Empty()}
	c.equip = func(r *run, env *node.Env) {
		env.Observe = func(store *metadata.Store, _ *replica.Replicas) { j.follow(r, store) }
	}
	return j
}

// fail reports the first invariant that is broken. Most later ones follow from it.
func (j *imageJudge) fail(format string, args ...any) {
	j.failed.Do(func() {
		j.c.Note(format, args...)
		j.c.t.Errorf(format, args...)
	})
}

// image returns the newest image that any node has applied.
func (j *imageJudge) image() *metadata.Image {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.newest
}

// follow checks the images of one process until it is killed.
func (j *imageJudge) follow(r *run, store *metadata.Store) {
	store.Subscribe(func(prev, next *metadata.Image, _ *metadata.Delta) {
		if r.killed.Load() {
			return
		}
		j.mu.Lock()
		defer j.mu.Unlock()
		if next.Index() < prev.Index() {
			j.fail("I5: broker %d applies entry %d after %d", store.Self(), next.Index(), prev.Index())
		}
		own := sum(next)
		if other, ok := j.sums[next.Index()]; ok && other != own {
			j.fail("I5: after entry %d, broker %d has other metadata than another node", next.Index(), store.Self())
		}
		j.sums[next.Index()] = own
		if next.Index() > j.newest.Index() {
			j.advanceLocked(next)
		}
	})
}

// advanceLocked compares an image that is new to all nodes with the one before it.
func (j *imageJudge) advanceLocked(next *metadata.Image) {
	for b := range next.Brokers() {
		if was := j.newest.Broker(b.ID); was != nil && b.Epoch < was.Epoch {
			j.fail("I10: broker %d has epoch %d after %d", b.ID, b.Epoch, was.Epoch)
		}
	}
	for t := range next.Topics() {
		before := j.newest.TopicByID(t.ID)
		for i, p := range t.Partitions {
			was := p
			if before != nil && i < len(before.Partitions) {
				was = before.Partitions[i]
			}
			if was.PartitionEpoch != p.PartitionEpoch && len(p.Replicas) > 1 {
				j.c.Note("%s-%d: %s", t.Name, i, describe(p))
			}
			if broken := brokenBy(next, minInSync(next, t, p), was, p); broken != "" {
				j.fail("%s: %s-%d has %s, and had %s", broken, t.Name, i, describe(p), describe(was))
			}
		}
	}
	j.newest = next
}

// minInSync is what the topic asks for, or else two.
func minInSync(img *metadata.Image, t *metadata.Topic, p *metadata.Partition) int {
	own := img.Config(metadata.Resource{Type: metadata.TopicResource, Name: t.Name})
	n, _ := strconv.Atoi(own["min.insync.replicas"])
	return min(cmp.Or(n, 2), len(p.Replicas)-len(p.Adding))
}

// brokenBy returns the invariant that a change of a partition breaks, "" if it breaks none.
func brokenBy(img *metadata.Image, minISR int, was, p *metadata.Partition) string {
	candidates := slices.Concat(p.ISR, p.ELR)
	slices.Sort(candidates)
	switch {
	case p.LeaderEpoch < was.LeaderEpoch || p.PartitionEpoch < was.PartitionEpoch:
		return "I10: an epoch went back"
	case p.LeaderEpoch == was.LeaderEpoch && p.Leader != was.Leader:
		return "I10: two leaders in one epoch"
	case len(candidates)+len(p.LastKnownELR) == 0:
		return "I7: no replica is left to recover from"
	case p.Leader != metadata.NoLeader && !slices.Contains(p.ISR, p.Leader):
		return "I12: the leader isn't in sync"
	case len(p.ISR) >= minISR && len(p.ELR) > 0:
		return "I12: replicas are eligible though enough are in sync"
	case slices.ContainsFunc(candidates, func(id metadata.BrokerID) bool { return !slices.Contains(p.Replicas, id) }):
		return "I12: a broker without a replica may lead"
	case slices.ContainsFunc(p.ISR, func(id metadata.BrokerID) bool { return img.Broker(id).Fenced }):
		return "I12: a fenced broker is in sync"
	case len(slices.Compact(candidates)) < len(candidates):
		return "I12: a replica is named twice"
	}
	return ""
}

func describe(p *metadata.Partition) string {
	return fmt.Sprintf("leader %d in epoch %d, replicas %v +%v -%v, in sync %v, eligible %v, last known %v",
		p.Leader, p.LeaderEpoch, p.Replicas, p.Adding, p.Removing, p.ISR, p.ELR, p.LastKnownELR)
}
