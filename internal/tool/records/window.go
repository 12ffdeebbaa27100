package records

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/base/timing"
)

const (
	// windowMaxWait only paces the fetches of offsets that a new leader does not serve yet.
	windowMaxWait = 100 * time.Millisecond
	// windowRetries covers a connection that was closed, for example because another scan canceled a fetch on it.
	windowRetries = 3
	// minWindowFetchBytes keeps the fetches from many leaders efficient.
	minWindowFetchBytes = 64 << 10
)

// window is a range of a partition's offsets that are known to exist.
type window struct {
	OffsetRange
	partition, leader int32
	stable            bool // the range is below the last stable offset, so it is fetched with read_committed
}

// windowFetcher fetches windows from known leaders. Unlike fetcher.run, it lets each partition fail by itself.
type windowFetcher struct {
	wire              *kgo.Client
	topic             *topicRef
	maxBytes          int64 // of one response of every group together; a broker exceeds its part for a larger batch
	partitionMaxBytes int32
	stallTimeout      func() time.Duration // how long to wait for the next batches of any window
}

// windowGroup is the windows that share fetch requests.
type windowGroup struct {
	leader    int32
	fetcher   *fetcher
	positions []*position
	errs      map[int32]error // by partition
}

// fetch calls consume with the batches of each window in order, from the caller's goroutine. failures holds the reason
// for each partition whose window is incomplete, unless it was err that ended it. err is that of consume or ctx, or
// means that a broker has rejected the user.
func (f windowFetcher) fetch(ctx context.Context, windows []window, consume func(batches) error) (failures map[int32]error, err error) {
	out := make(chan batches) // a queue would keep a whole response in memory for each of its entries
	groups := f.groupWindows(windows, out)
	fetchCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	var running sync.WaitGroup
	for _, g := range groups {
		running.Go(func() { g.run(fetchCtx) })
	}
	go func() {
		running.Wait()
		close(out)
	}()

	for in, ok := f.receive(out, cancel); ok; in, ok = f.receive(out, cancel) {
		if err == nil {
			err = consume(in)
		}
		if err != nil {
			cancel()
		}
	}
	err = cmp.Or(err, ctx.Err())

	failures = map[int32]error{}
	for _, g := range groups {
		for _, p := range g.positions {
			switch failure := g.errs[p.partition]; {
			case isRejection(failure):
				return nil, fmt.Errorf("topic %s: %w", f.topic.name, failure)
			case failure != nil:
				failures[p.partition] = wrapLeaderError(g.leader, failure)
			case !p.done() && err == nil:
				failures[p.partition] = wrapLeaderError(g.leader, errNoResponse)
			}
		}
	}
	return failures, err
}

// receive returns the next batches, or false once all groups have ended. It calls cancel if none arrive in time.
func (f windowFetcher) receive(out <-chan batches, cancel func()) (batches, bool) {
	stalled := time.AfterFunc(f.stallTimeout(), cancel)
	defer stalled.Stop()
	in, ok := <-out
	return in, ok
}

func (f windowFetcher) groupWindows(windows []window, out chan batches) []*windowGroup {
	type key struct {
		leader int32
		stable bool
	}
	byKey := map[key]*windowGroup{}
	for _, w := range windows {
		k := key{w.leader, w.stable}
		if byKey[k] == nil {
			byKey[k] = f.newGroup(w, out)
		}
		p := &position{topic: f.topic, partition: w.partition, offset: w.From, end: w.To}
		byKey[k].positions = append(byKey[k].positions, p)
	}
	for _, g := range byKey {
		g.fetcher.maxBytes = int32(max(min(f.maxBytes, fetchMaxBytes)/int64(len(byKey)), minWindowFetchBytes))
	}
	return slices.Collect(maps.Values(byKey))
}

func (f windowFetcher) newGroup(first window, out chan batches) *windowGroup {
	g := &windowGroup{leader: first.leader, errs: map[int32]error{}}
	g.fetcher = &fetcher{
		wire: f.wire, isolation: isolationLevel(first.stable), maxWait: windowMaxWait,
		partitionMaxBytes: f.partitionMaxBytes, out: out, onPartitionError: g.fail,
	}
	return g
}

// fail ends a window early.
func (g *windowGroup) fail(p *position, err error) {
	g.errs[p.partition] = err
	p.end = p.offset
}

// run fetches until each window is complete or has failed, or ctx is canceled.
func (g *windowGroup) run(ctx context.Context) {
	for retry := 0; ; retry++ {
		err := g.fetcher.fetchFrom(ctx, g.leader, g.positions)
		if err == nil || ctx.Err() != nil {
			return
		}
		if retry == windowRetries || isRejection(err) {
			for _, p := range pending(g.positions) {
				g.fail(p, err)
			}
			return
		}
		timing.Sleep(ctx, retryBackoff)
	}
}
