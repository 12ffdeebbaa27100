package controller

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// elections are those that are due though nobody asks for them.
type elections struct {
	clean []metadata.Record
	// The replicas that have most, as far as is known, where the topic allows it to lose records
	// (unclean.leader.election.enable), and where all have crashed that were in sync.
	unclean, crashed []metadata.Record
	waits            bool // for log dirs that may be back soon, and have more
}

// mend returns the elections that are due for partitions without a leader, of which a replica could lead by now. late
// says that there was time for missing log dirs to come back.
func mend(img *metadata.Image, broker config.Lookup, logs replicaLogs, late bool) (due elections) {
	for t := range img.Topics() {
		for _, p := range t.Partitions {
			if p.Leader != metadata.NoLeader {
				continue
			}
			if r := elect(img, p); r != nil {
				r.TopicId = t.ID
				due.clean = append(due.clean, r)
				continue
			}
			list := &due.unclean
			if !allowsUnclean(img, t, broker) {
				list = &due.crashed
				back, all := crashedAlive(img, t, p, logs)
				due.waits = due.waits || back && !all
				if !back || !all && !late {
					continue
				}
			}
			if r, err := electUnclean(img, t, p, logs); err == nil {
				*list = append(*list, r)
			}
		}
	}
	return due
}

// crashedAlive looks at the replicas that had everything when they left the ISR. Each still has it, unless its machine
// crashed too. So the one with the longest log can lead, once all have said how much they have (decision 0022).
//
// back reports whether all are alive that may still have their logs; if logs were asked for, theirs have to be known.
// all reports whether there are no others, whose log dirs are missing or whose brokers were removed.
func crashedAlive(img *metadata.Image, t *metadata.Topic, p *metadata.Partition, logs replicaLogs) (back, all bool) {
	had := slices.Concat(p.ISR, p.ELR, p.LastKnownELR)
	have := present(img, p, had)
	for _, id := range have {
		if _, ok := logs[replicaLog{t.ID, p.ID, id}]; !alive(img, id) || logs != nil && !ok {
			return false, false
		}
	}
	return len(have) > 0, len(have) == len(had)
}

// elect returns the election of a leader that has everything, nil if none such is alive.
func elect(img *metadata.Image, p *metadata.Partition) *protocol.PartitionChangeRecord {
	if next := firstAlive(img, p, present(img, p, p.ISR)); next != metadata.NoLeader {
		return &protocol.PartitionChangeRecord{PartitionId: p.ID, Leader: int32(next), LeaderRecoveryState: -1}
	}
	next := firstAlive(img, p, present(img, p, p.ELR))
	if next == metadata.NoLeader || len(p.ISR) > 0 {
		return nil
	}
	return electEligible(p, next)
}

// present are the brokers among ids that have the log dir that their replica is in.
func present(img *metadata.Image, p *metadata.Partition, ids []metadata.BrokerID) []metadata.BrokerID {
	return slices.DeleteFunc(slices.Clone(ids), func(id metadata.BrokerID) bool {
		b := img.Broker(id)
		return b == nil || !inDirsOf(b)(p)
	})
}

func allowsUnclean(img *metadata.Image, t *metadata.Topic, broker config.Lookup) bool {
	own := img.Config(metadata.Resource{Type: metadata.TopicResource, Name: t.Name})
	return config.UncleanLeaderElectionEnable.In(config.Inherited{Own: own, Broker: broker})
}

// maxBalanced bounds how many leaders move in one batch: each costs its clients a retry. Batches are
// lookPause apart.
const maxBalanced = 500

// balance returns elections of preferred leaders, where they are in sync, have room for records, and
// another one leads.
func balance(img *metadata.Image, s *spaces) (records []metadata.Record) {
	for t := range img.Topics() {
		for _, p := range t.Partitions {
			preferred := p.Replicas[0]
			if p.Leader == metadata.NoLeader || p.Leader == preferred || len(records) == maxBalanced ||
				!slices.Contains(p.ISR, preferred) || !alive(img, preferred) ||
				s.refuses(img, p, preferred) {
				continue
			}
			records = append(records, &protocol.PartitionChangeRecord{
				TopicId: t.ID, PartitionId: p.ID, Leader: int32(preferred), LeaderRecoveryState: -1,
			})
		}
	}
	return records
}

// returnTime is how long partitions wait for the missing log dir of a replica that had everything.
const returnTime = 30 * time.Second

// upkeep is the elections, and new replicas of coordinators' topics, that a term sees to by itself. One
// decision is under way at a time.
type upkeep struct {
	waiting  time.Time // since when partitions wait for more replicas; zero: none does
	seen     uint64    // the index of the last image in which nothing was due
	roomy    *spaces   // what the brokers had for logs then
	balanced time.Time
	every    time.Duration // between two balances, as configured in that image; 0: there are none
	deciding *decision     // nil: none
	asking   sync.WaitGroup
}

// look has elections made that are due in an image.
func (u *upkeep) look(ctx context.Context, t *term, img *metadata.Image, now time.Time) {
	if u.deciding != nil {
		select {
		case <-u.deciding.done:
			u.deciding = nil
		default:
			return
		}
	}
	if s := t.spaces.Load(); u.seen != img.Index() || u.roomy != s || !u.waiting.IsZero() {
		broker, late := t.c.Broker(img), !u.waiting.IsZero() && now.Sub(u.waiting) >= returnTime
		due := mend(img, broker, nil, late)
		if !due.waits {
			u.waiting = time.Time{}
		} else if u.waiting.IsZero() {
			u.waiting = now
		}
		switch {
		case len(due.clean) > 0:
			u.decide(t, func(img *metadata.Image) []metadata.Record {
				return mend(img, t.c.Broker(img), nil, late).clean
			})
			return
		case len(due.unclean)+len(due.crashed) > 0:
			u.decideUnclean(ctx, t, img, late)
			return
		}
		if len(leaveStalledDirs(img, broker, s)) > 0 || len(relieve(img, s)) > 0 {
			u.decide(t, t.relieve)
			return
		}
		if len(narrowTopics(img, broker, s)) > 0 {
			u.decide(t, func(img *metadata.Image) []metadata.Record {
				return widen(img, t.c.Broker(img), newPlacer(img, t.c.Rand, t.spaces.Load()))
			})
			return
		}
		u.seen, u.roomy, u.every = img.Index(), s, balanceInterval(broker)
	}
	if u.balanced.IsZero() {
		u.balanced = now
	} else if u.every > 0 && now.Sub(u.balanced) >= u.every {
		moves := len(balance(img, t.spaces.Load()))
		if moves < maxBalanced { // otherwise the next batch follows as soon as this one is committed
			u.balanced = now
		}
		if moves > 0 {
			u.decide(t, func(img *metadata.Image) []metadata.Record {
				return balance(img, t.spaces.Load())
			})
		}
	}
}

// balanceInterval is how often leadership returns to preferred replicas, 0 if it doesn't by itself.
func balanceInterval(broker config.Lookup) time.Duration {
	if !config.AutoLeaderRebalanceEnable.In(broker) {
		return 0
	}
	return time.Duration(config.LeaderImbalanceCheckIntervalSeconds.In(broker)) * time.Second
}

// decide has a decision made; if too many wait, the next look tries again.
func (u *upkeep) decide(t *term, what func(*metadata.Image) []metadata.Record) {
	d := &decision{decide: what, done: make(chan struct{})}
	select {
	case t.queue <- d:
		u.deciding = d
	default:
	}
}

// decideUnclean has leaders elected that aren't in sync, once their brokers have said how much they have.
func (u *upkeep) decideUnclean(ctx context.Context, t *term, img *metadata.Image, late bool) {
	d := &decision{done: make(chan struct{})}
	u.deciding = d
	u.asking.Go(func() {
		logs, asked := t.c.askLogs(ctx, img), img.LastBrokerEpoch()
		d.decide = func(img *metadata.Image) []metadata.Record {
			if img.LastBrokerEpoch() != asked {
				return nil // a broker may have crashed since its answer: the next look asks again
			}
			due := mend(img, t.c.Broker(img), logs, late)
			return append(due.unclean, due.crashed...)
		}
		select {
		case t.queue <- d:
		case <-t.over:
		case <-ctx.Done():
		}
	})
}
