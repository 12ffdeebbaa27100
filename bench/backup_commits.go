package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	store "github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/interop/wire"
	"github.com/travisjeffery/jocko/test/s3server"
)

const (
	// activePartitions each receive one record per second.
	activePartitions = 1000
	// Each of pacedProducers begins a transaction once per commitPeriod. A commit therefore arrives within a few milliseconds of the
	// start of a cut, and waits for nearly all of that cut.
	pacedProducers = 8
	commitPeriod   = 40 * time.Millisecond
	// checkpointGap is the time without a checkpoint before each checkpoint. Every active partition receives records in it.
	checkpointGap = 2 * time.Second
)

// A period is an interval of the wall clock, which the benchmark shares with the brokers.
type period struct{ from, to time.Time }

func (p period) overlaps(o period) bool { return p.from.Before(o.to) && o.from.Before(p.to) }

// backupCommits measures how long the checkpoints of three brokers delay EndTxn. It has no values for Kafka.
func backupCommits(ctx context.Context, e *env) (values, error) {
	return withBackedUpCluster(ctx, e, func(addr, url string) (values, error) {
		commits, rounds, err := commitDuringCheckpoints(ctx, addr, e.topic, e.scaled(20))
		if err != nil {
			return nil, err
		}
		cuts, exact, err := readCuts(ctx, url, rounds[0].from)
		if err != nil {
			return nil, err
		}
		v := summarizeCommits(commits, rounds, cuts)
		v["checkpoints"], v["exact checkpoints"] = float64(len(cuts)), float64(exact)
		return v, nil
	})
}

// commitDuringCheckpoints writes checkpoints beside the load and the transactions. It returns the period of each EndTxn, and that of each
// checkpoint's round, from the operator's request to its response.
func commitDuringCheckpoints(ctx context.Context, addr, topic string, checkpoints int) (commits, rounds []period, err error) {
	shape := txnShape{partitions: 3, records: 1}
	if err := cmp.Or(createConsumedTopic(ctx, addr, topic), wire.CreateReplicated(ctx, addr, topic+"-txn", shape.partitions, 3, nil)); err != nil {
		return nil, nil, err
	}
	producers, err := newTxnProducers(ctx, addr, topic+"-txn", shape, pacedProducers)
	for _, t := range producers {
		defer t.cl.Close()
	}
	if err != nil {
		return nil, nil, err
	}

	running, stop := context.WithCancel(ctx)
	defer stop()
	var g errgroup.Group
	g.Go(func() error {
		const valueSize = 1 << 10
		load := bulk{
			addr: addr, topic: topic, parts: activePartitions, valueSize: valueSize, batchBytes: 2 * valueSize,
			rate: activePartitions * valueSize, ackMode: idempotent,
		}
		_, err := load.produce(running, math.MaxInt64)
		return err
	})
	// The first checkpoint is not measured, because the brokers are still creating files and connections.
	sleepUntil(ctx, time.Now().Add(checkpointGap))
	_, err = requestCheckpoint(ctx, addr)

	byProducer := make([][]period, len(producers))
	start := time.Now()
	for i, t := range producers {
		g.Go(func() error {
			first := start.Add(time.Duration(i) * commitPeriod / pacedProducers)
			for running.Err() == nil {
				// A late producer skips its missed turns, so that the producers stay evenly spread.
				sleepUntil(running, first.Add(time.Since(first).Truncate(commitPeriod)+commitPeriod))
				if err := t.runTransaction(ctx); err != nil {
					return err
				}
				byProducer[i] = append(byProducer[i], t.lastCommit)
			}
			return nil
		})
	}
	for err == nil && len(rounds) < checkpoints {
		sleepUntil(ctx, time.Now().Add(checkpointGap))
		var round period
		round, err = requestCheckpoint(ctx, addr)
		rounds = append(rounds, round)
	}
	stop()
	err = errors.Join(err, g.Wait())
	return slices.Concat(byProducer...), rounds, err
}

// createConsumedTopic creates the topic of the active partitions. A group has an offset for each of them, because a cut also reads the
// offsets while the commits wait.
func createConsumedTopic(ctx context.Context, addr, topic string) error {
	if err := wire.CreateReplicated(ctx, addr, topic, activePartitions, 3, nil); err != nil {
		return err
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		return err
	}
	defer cl.Close()
	var offsets kadm.Offsets
	for p := range int32(activePartitions) {
		offsets.AddOffset(topic, p, 0, -1)
	}
	return kadm.NewClient(cl).CommitAllOffsets(ctx, topic, offsets)
}

// requestCheckpoint returns the period of a checkpoint's round. An inexact checkpoint is no error, because the results count those.
func requestCheckpoint(ctx context.Context, addr string) (period, error) {
	began := time.Now()
	err := runJocko(ctx, addr, "backup", "checkpoint")
	if err != nil && strings.Contains(err.Error(), "inexact") {
		fmt.Println("   inexact checkpoint:", err)
		err = nil
	}
	return period{began, time.Now()}, err
}

// readCuts returns the cuts of the bucket's checkpoints since a time, and how many of those checkpoints are exact.
func readCuts(ctx context.Context, url string, since time.Time) (cuts []period, exact int, err error) {
	for _, variable := range s3server.ReadOnly.Env() { // The store takes its credentials only from the environment.
		name, value, _ := strings.Cut(variable, "=")
		if err := os.Setenv(name, value); err != nil {
			return nil, 0, err
		}
	}
	s, err := store.Open(url, store.Options{FS: vfs.OS(), Dial: new(net.Dialer).DialContext})
	if err != nil {
		return nil, 0, err
	}
	defer s.Close()
	backups, err := archive.ListBackups(ctx, s)
	if err != nil {
		return nil, 0, err
	}
	backup, err := archive.ChooseBackup(backups, "")
	if err != nil {
		return nil, 0, err
	}
	for _, name := range backup.Checkpoints {
		if name.Time.Before(since) {
			continue
		}
		c, err := archive.ReadCheckpoint(ctx, s, name)
		if err != nil {
			return nil, 0, err
		}
		cuts = append(cuts, period{time.UnixMilli(c.CutMs), name.Time.Add(time.Millisecond)}) // Both times are rounded down.
		if !name.IsInexact {
			exact++
		}
	}
	return cuts, exact, nil
}

// summarizeCommits returns the latencies of the commits away from the rounds, of those that overlap a cut, and of the others in a round.
// The last kind competes with the uploads. It also includes a commit that has waited for an attempt which the controller has then
// repeated, because a checkpoint has the times of its last attempt only.
func summarizeCommits(commits, rounds, cuts []period) values {
	var away, inCut, inRound, cutLengths histogram
	for _, commit := range commits {
		h := &away
		switch {
		case slices.ContainsFunc(cuts, commit.overlaps):
			h = &inCut
		case slices.ContainsFunc(rounds, commit.overlaps):
			h = &inRound
		}
		h.add(int64(commit.to.Sub(commit.from)))
	}
	for _, cut := range cuts {
		cutLengths.add(int64(cut.to.Sub(cut.from)))
	}

	v := values{"commits": float64(len(commits)), "commits in cuts": float64(inCut.n)}
	for name, h := range map[string]*histogram{"commit away": &away, "commit in cut": &inCut, "commit in upload": &inRound, "cut": &cutLengths} {
		v[name+" p50 ms"] = float64(h.quantile(0.5)) / 1e6
		v[name+" max ms"] = float64(h.max) / 1e6
	}
	return v
}
