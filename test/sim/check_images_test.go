package sim

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"sync"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/partition/replica"
)

// imageChecker checks the invariants of each metadata image that a node applies.
type imageChecker struct {
	c      *Cluster
	failed sync.Once

	mu     sync.Mutex
	sums   map[uint64][sha256.Size]byte // by index of the metadata log
	newest *metadata.Image              // of all nodes
}

// checkImages enables image checks for all processes started from now on.
func (c *Cluster) checkImages() *imageChecker {
	j := &imageChecker{c: c, sums: make(map[uint64][sha256.Size]byte), newest: metadata.Empty()}
	c.configureEnv = func(r *nodeProcess, env *node.Env) {
		env.Observe = func(store *metadata.Store, _ *replica.Replicas) { j.follow(r, store) }
	}
	return j
}

// fail reports the first violation only, since most later ones follow from it.
func (j *imageChecker) fail(format string, args ...any) {
	j.failed.Do(func() {
		j.c.Note(format, args...)
		j.c.t.Errorf(format, args...)
	})
}

// image returns the newest image that any node has applied.
func (j *imageChecker) image() *metadata.Image {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.newest
}

// follow checks the images of one process until it is killed.
func (j *imageChecker) follow(r *nodeProcess, store *metadata.Store) {
	store.Subscribe(func(prev, next *metadata.Image, _ *metadata.Delta) {
		if r.killed.Load() {
			return
		}
		j.mu.Lock()
		defer j.mu.Unlock()
		if next.Index() < prev.Index() {
			j.fail("metadata order: broker %d applied entry %d after %d", store.Self(), next.Index(), prev.Index())
		}
		own := hashImage(next)
		if other, ok := j.sums[next.Index()]; ok && other != own {
			j.fail("metadata divergence: after entry %d, broker %d differs from another node", next.Index(), store.Self())
		}
		j.sums[next.Index()] = own
		if next.Index() > j.newest.Index() {
			j.advanceLocked(next)
		}
	})
}

// advanceLocked compares an image that no node has applied before with its predecessor.
func (j *imageChecker) advanceLocked(next *metadata.Image) {
	for b := range next.Brokers() {
		if prev := j.newest.Broker(b.ID); prev != nil && b.Epoch < prev.Epoch {
			j.fail("broker epoch regressed: broker %d has epoch %d after %d", b.ID, b.Epoch, prev.Epoch)
		}
	}
	for t := range next.Topics() {
		before := j.newest.TopicByID(t.ID)
		for i, p := range t.Partitions {
			prev := p
			if before != nil && i < len(before.Partitions) {
				prev = before.Partitions[i]
			}
			if prev.PartitionEpoch != p.PartitionEpoch && len(p.Replicas) > 1 {
				j.c.Note("%s-%d: %s", t.Name, i, describe(p))
			}
			if violation := violatedInvariant(next, minInSync(next, t, p), prev, p); violation != "" {
				j.fail("%s: %s-%d has %s, and had %s", violation, t.Name, i, describe(p), describe(prev))
			}
		}
	}
	j.newest = next
}

// minInSync returns the partition's effective min.insync.replicas. The default is 2.
func minInSync(img *metadata.Image, t *metadata.Topic, p *metadata.Partition) int {
	own := img.Config(metadata.Resource{Type: metadata.TopicResource, Name: t.Name})
	n, _ := strconv.Atoi(own["min.insync.replicas"])
	return min(cmp.Or(n, 2), len(p.Replicas)-len(p.Adding))
}

// violatedInvariant describes the invariant that a partition change violates, or returns "".
func violatedInvariant(img *metadata.Image, minISR int, prev, p *metadata.Partition) string {
	candidates := slices.Concat(p.ISR, p.ELR)
	slices.Sort(candidates)
	switch {
	case p.LeaderEpoch < prev.LeaderEpoch || p.PartitionEpoch < prev.PartitionEpoch:
		return "leader or partition epoch regressed"
	case p.LeaderEpoch == prev.LeaderEpoch && p.Leader != prev.Leader:
		return "two leaders in one epoch"
	case len(candidates)+len(p.LastKnownELR) == 0:
		return "no replica left to recover from"
	case p.Leader != metadata.NoLeader && !slices.Contains(p.ISR, p.Leader):
		return "leader is not in the ISR"
	case len(p.ISR) >= minISR && len(p.ELR) > 0:
		return "ELR is not empty although the ISR meets min.insync.replicas"
	case slices.ContainsFunc(candidates, func(id metadata.BrokerID) bool { return !slices.Contains(p.Replicas, id) }):
		return "ISR or ELR member is not a replica"
	case slices.ContainsFunc(p.ISR, func(id metadata.BrokerID) bool { return img.Broker(id).Fenced }):
		return "fenced broker is in the ISR"
	case len(slices.Compact(candidates)) < len(candidates):
		return "duplicate replica in ISR and ELR"
	}
	return ""
}

func describe(p *metadata.Partition) string {
	return fmt.Sprintf("leader %d in epoch %d, replicas %v +%v -%v, ISR %v, ELR %v, last known ELR %v",
		p.Leader, p.LeaderEpoch, p.Replicas, p.Adding, p.Removing, p.ISR, p.ELR, p.LastKnownELR)
}
