package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/travisjeffery/jocko/internal/config"
)

// LogDirMove is the move of a replica between the log directories of its broker. It is one element of
// `partition move-dir --format json`.
type LogDirMove struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	From      string `json:"from"`
	To        string `json:"to"`
	Size      int64  `json:"size"` // bytes
}

// PlanLogDirMoves plans moves among all dirs of one broker. It moves the replicas of topics, or of all topics if that
// is empty, that are in the directory from, or in any if that is empty. If to is empty, each goes to the online,
// uncordoned directory with the most free space. It returns an error if they do not fit.
func PlanLogDirMoves(dirs []LogDir, topics map[string][]int32, from, to string) ([]LogDirMove, error) {
	for _, name := range []string{from, to} {
		if name != "" && !slices.ContainsFunc(dirs, func(d LogDir) bool { return d.is(name) && d.Error == "" }) {
			return nil, fmt.Errorf("the broker has no online log directory %s: see `jocko log-dirs`", name)
		}
	}
	moves, free := []LogDirMove{}, make(map[diskKey]int64)
	var targets []*LogDir
	for i := range dirs {
		d := &dirs[i]
		if d.Usable != nil && !d.cordoned && !d.is(from) && (to == "" || d.is(to)) {
			targets, free[d.diskKey()] = append(targets, d), d.availableBytes()
		}
		for _, p := range d.Partitions {
			if !p.Future && p.isIn(topics) && !d.is(to) && (from == "" || d.is(from)) {
				moves = append(moves, LogDirMove{Topic: p.Topic, Partition: p.Partition, From: d.Dir, Size: p.Size})
			}
		}
	}
	if len(targets) == 0 {
		return nil, errors.New("no log directory can receive the replicas: it must be online, uncordoned and not the source")
	}
	slices.SortStableFunc(moves, func(a, b LogDirMove) int { return cmp.Compare(b.Size, a.Size) })
	for i := range moves {
		m := &moves[i]
		best := slices.MaxFunc(targets, func(a, b *LogDir) int { return cmp.Compare(free[a.diskKey()], free[b.diskKey()]) })
		if left := free[best.diskKey()]; m.Size > left {
			return nil, fmt.Errorf("%s needs %s, but %s would have only %s available", PartitionName(m.Topic, m.Partition),
				config.HumanBytes(m.Size), best.Dir, config.HumanBytes(max(left, 0)))
		}
		m.To = best.Dir
		free[best.diskKey()] -= m.Size
	}
	return moves, nil
}

func (p *DirPartition) isIn(topics map[string][]int32) bool {
	return len(topics) == 0 || slices.Contains(topics[p.Topic], p.Partition)
}

func (d *LogDir) is(name string) bool { return name != "" && path.Clean(d.Dir) == path.Clean(name) }

// availableBytes returns the space that an online directory has for more logs before its broker would delete records
// early or reject writes.
func (d *LogDir) availableBytes() int64 {
	return *d.Usable - max(d.disk.reserve, (*d.Usable+d.Size())/100*int64(100-d.disk.ceiling), 0)
}

// PlanLogDirMoveCancellations returns the requests that cancel the moves in progress of topics, or of all topics
// if that is empty. Each names the replica's current directory.
func PlanLogDirMoveCancellations(dirs []LogDir, topics map[string][]int32) []LogDirMove {
	moves := []LogDirMove{}
	places := locateReplicas(dirs)
	for i := range dirs {
		for _, p := range dirs[i].Partitions {
			if at := places[replicaKey{topic: p.Topic, partition: p.Partition}]; p.Future && p.isIn(topics) && at.current != "" {
				moves = append(moves, LogDirMove{p.Topic, p.Partition, at.current, at.current, p.Size})
			}
		}
	}
	return moves
}

// StartLogDirMoves requests moves of a broker's replicas. They continue without the client. It fails if the request
// does, or with the joined errors of the rejected moves; the others have then started.
func StartLogDirMoves(ctx context.Context, adm Client, broker int32, moves []LogDirMove) error {
	var req kadm.AlterReplicaLogDirsReq
	for _, m := range moves {
		req.Add(m.To, kadm.TopicsSet{m.Topic: {m.Partition: {}}})
	}
	results, err := adm.AlterBrokerReplicaLogDirs(ctx, broker, req)
	errs := []error{err}
	for _, r := range results.Sorted() {
		if r.Err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", PartitionName(r.Topic, r.Partition), r.Err))
		}
	}
	return errors.Join(errs...)
}

// LogDirMoveProgress returns the number of unfinished moves, the bytes that they have yet to copy, and the moves that
// were canceled or have failed. A replica that has left the broker counts as finished.
func LogDirMoveProgress(dirs []LogDir, moves []LogDirMove) (pending int, bytes int64, failed []LogDirMove) {
	places := locateReplicas(dirs)
	for _, m := range moves {
		switch at := places[replicaKey{topic: m.Topic, partition: m.Partition}]; {
		case at.future == m.To:
			pending, bytes = pending+1, bytes+max(at.remaining, 0)
		case at.current != m.To && at.current != "":
			failed = append(failed, m)
		}
	}
	return pending, bytes, failed
}

// ExplainFailedLogDirMoves returns an error that names the corrupt replicas among a broker's failed moves, or else the
// first of those moves. failed must not be empty.
func ExplainFailedLogDirMoves(ctx context.Context, adm Client, broker int32, failed []LogDirMove) error {
	corrupt, _, _ := DescribeRepairs(ctx, adm, broker) // without it, the broker's log still has the cause
	var errs []error
	for _, l := range corrupt {
		if slices.ContainsFunc(failed, func(m LogDirMove) bool { return m.Topic == l.Topic && m.Partition == l.Partition }) {
			errs = append(errs, fmt.Errorf("the move of %s has failed because the replica is corrupt (%s): run "+
				"`jocko doctor`, and move it again after its repair or salvage", PartitionName(l.Topic, l.Partition), l.Reason))
		}
	}
	if len(errs) > 0 {
		return errors.Join(errs...)
	}
	return fmt.Errorf("the move of %s was canceled or has failed: see the broker's log", PartitionName(failed[0].Topic, failed[0].Partition))
}

// replicaPlace holds the directories of a replica and of its future log, and the difference of their sizes.
type replicaPlace struct {
	current, future string
	remaining       int64
}

func locateReplicas(dirs []LogDir) map[replicaKey]replicaPlace {
	places := make(map[replicaKey]replicaPlace)
	for i := range dirs {
		for _, p := range dirs[i].Partitions {
			key := replicaKey{topic: p.Topic, partition: p.Partition}
			at := places[key]
			if p.Future {
				at.future, at.remaining = dirs[i].Dir, at.remaining-p.Size
			} else {
				at.current, at.remaining = dirs[i].Dir, at.remaining+p.Size
			}
			places[key] = at
		}
	}
	return places
}
