package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/test/tier"
)

// TestSmallDisks fills and frees the disks of three brokers under a mixed workload. No producer may be rejected
// permanently, no disk may stay above its ceiling, data under a retention floor must survive, and all replicas must
// have every acknowledged, undeleted record. Recovery must not need a restart.
func TestSmallDisks(t *testing.T) {
	tier.Integration(t)
	smallDisks(t, 1, 2, 64<<20)
}

// TestSmallDisksCampaign is TestSmallDisks for many cycles, on 256 MiB, 512 MiB and 1 GiB.
func TestSmallDisksCampaign(t *testing.T) {
	if *cyclesFlag == 0 {
		t.Skip("campaign: -faults.cycles=200")
	}
	smallDisks(t, *SeedFlag, *cyclesFlag, 256<<20)
}

// diskCluster is three brokers with a file system each, the first of them the smallest.
type diskCluster struct {
	*Cluster
	admin   *kadm.Client
	streams []*diskStream
	rnd     *rand.Rand
	starts  map[string]int64 // log start offsets, by partition
	slowest time.Duration    // longest time until all producers resumed
}

func smallDisks(t *testing.T, seed uint64, cycles int, smallest int64) {
	if testing.Short() {
		t.Skip("takes about 30 seconds")
	}
	dir := t.TempDir()
	for i := range 3 {
		mountTmpfs(t, filepath.Join(dir, fmt.Sprint("broker-", i+1)), smallest<<i)
	}
	d := &diskCluster{rnd: rand.New(rand.NewPCG(seed, 1)), starts: make(map[string]int64)}
	d.Cluster = NewCluster(t, dir, 3, config.Map{
		"default.replication.factor":                    "3",
		"log.retention.disk.usage.percent":              "85",
		"log.cleaner.backoff.ms":                        "1000",
		"replica.high.watermark.checkpoint.interval.ms": "500",
		"log.flush.offset.checkpoint.interval.ms":       "500",
	})
	client := d.client()
	defer client.Close()
	d.admin = kadm.NewClient(client)
	defer d.logStateOnFailure()
	d.begin(smallest)
	for n := 0; n < cycles && !t.Failed(); n++ {
		d.cycle(n)
		if n%20 == 19 || n == cycles-1 {
			d.failOver(n % 3)
		}
	}
	sent := 0
	for _, s := range d.streams {
		sent += s.stop() * s.size
	}
	t.Logf("%d cycles, %d MB sent; all producers resumed within %v of freeing a disk", cycles, sent/1e6, d.slowest)
}

// logStateOnFailure logs the ISRs, the size of each log and the brokers' output if the test failed.
func (d *diskCluster) logStateOnFailure() {
	if !d.t.Failed() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	topics, _ := d.admin.ListTopics(ctx)
	dirs, _ := d.admin.DescribeAllLogDirs(ctx, nil)
	for _, s := range d.streams {
		p, sizes := topics[s.topic].Partitions[s.partition], make(map[int32]int64)
		for id, described := range dirs {
			l, _ := described.LookupPartition(s.topic, s.partition)
			sizes[id] = l.Size >> 10
		}
		d.t.Logf("%s: leader %d, ISR %v, KiB by broker %v", s.name(), p.Leader, p.ISR, sizes)
	}
	for i, b := range d.Brokers {
		state, _ := os.ReadFile(filepath.Join(d.Dirs[i], "jocko-disk-state.json"))
		d.t.Logf("broker %d, disk %d%% full, %.200s\n%s", i+1, d.usage(i), state, Tail(b.Log.String()))
	}
}

func mountTmpfs(t *testing.T, dir string, size int64) {
	Must(t, os.Mkdir(dir, 0o700))
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprint("size=", size)); err != nil {
		tier.Missing(t, "mounting a tmpfs: %v", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, 0); err != nil {
			t.Errorf("unmounting: %v", err)
		}
	})
}

// client returns a default client with faster retries and metadata refresh.
func (d *diskCluster) client(opts ...kgo.Opt) *kgo.Client {
	var seeds []string
	for _, b := range d.Brokers {
		seeds = append(seeds, b.Addr)
	}
	cl, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(seeds...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(100 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }),
	}, opts...)...)
	Must(d.t, err)
	return cl
}

// usage is how full a broker's disk is, in percent.
func (d *diskCluster) usage(broker int) int64 {
	total, free := d.space(broker)
	return 100 * (total - free) / total
}

func (d *diskCluster) space(broker int) (total, free int64) {
	var s syscall.Statfs_t
	Must(d.t, syscall.Statfs(d.Dirs[broker], &s))
	return int64(s.Blocks) * s.Bsize, int64(s.Bavail) * s.Bsize
}

// cycle fills a disk with an unrelated file and removes it again. Sometimes it also pauses another broker, for less
// or more than its session timeout.
func (d *diskCluster) cycle(n int) {
	d.t.Helper()
	at := n % len(d.Brokers)
	total, free := d.space(at)
	left := []int64{0, total / 100, total / 20, total / 10}[d.rnd.IntN(4)]
	what := fmt.Sprintf("cycle %d, %d MiB left to broker %d", n, left>>20, at+1)
	f, err := os.Create(filepath.Join(d.Dirs[at], "foreign"))
	Must(d.t, err)
	occupy(f, free-left)
	Must(d.t, f.Close())
	if n%5 == 1 {
		slow := d.Brokers[(at+1)%len(d.Brokers)].cmd.Process
		Must(d.t, pauseProcess(slow))
		time.Sleep(time.Duration(1+4*(n/5%2)) * time.Second)
		Must(d.t, resumeProcess(slow))
	}
	time.Sleep(time.Duration(d.rnd.IntN(3000)) * time.Millisecond)
	Must(d.t, os.Remove(f.Name()))
	d.slowest = max(d.slowest, d.awaitProgress(what))
	for i, b := range d.Brokers {
		select {
		case <-b.output:
			d.t.Fatalf("%s: broker %d exited", what, i+1)
		default:
		}
		within(d.t, 20*time.Second, func() error {
			if full := d.usage(i); full > 88 {
				return fmt.Errorf("%s: the disk of broker %d stays full to %d percent", what, i+1, full)
			}
			return nil
		})
	}
}

// occupy grows f to size, or until the disk is full. It allocates in chunks because a signal, such as those from
// Go's scheduler, rolls back the current fallocate.
func occupy(f *os.File, size int64) {
	for at, piece := int64(0), int64(16<<20); at < size && piece >= 4<<10; {
		switch syscall.Fallocate(int(f.Fd()), 0, at, min(piece, size-at)) {
		case nil:
			at += piece
		case syscall.EINTR:
		default:
			piece /= 2
		}
	}
}

// awaitProgress waits until every producer gets an acknowledgement and returns the elapsed time.
func (d *diskCluster) awaitProgress(what string) time.Duration {
	d.t.Helper()
	began := time.Now()
	for _, s := range d.streams {
		before := s.acknowledged.Load()
		within(d.t, time.Minute, func() error {
			if s.acknowledged.Load() == before && !s.once {
				return fmt.Errorf("%s, then freed: the producer of %s did not resume", what, s.topic)
			}
			return nil
		})
	}
	return time.Since(began)
}

// within retries f until it succeeds, and fails the test after d.
func within(t *testing.T, d time.Duration, f func() error) {
	t.Helper()
	for began := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		err := f()
		if err == nil {
			return
		}
		if time.Since(began) > d {
			t.Fatal(err)
		}
	}
}

// failOver kills a broker while the producers are paused. The new leaders must have the same offsets and all
// acknowledged records.
func (d *diskCluster) failOver(victim int) {
	d.t.Helper()
	for _, s := range d.streams {
		s.pause()
	}
	time.Sleep(5 * time.Second) // a pass of each disk monitor, and a fetch of each follower
	before := d.bounds()
	d.Brokers[victim].Kill()
	var after map[string][2]int64
	within(d.t, time.Minute, func() error {
		if after = d.bounds(); len(after) != len(before) {
			return fmt.Errorf("%d of %d partitions have a leader", len(after), len(before))
		}
		return nil
	})
	for tp, b := range before {
		if after[tp] != b {
			d.t.Errorf("%s: offsets changed from %v to %v after broker %d was killed", tp, b, after[tp], victim+1)
		}
		if b[0] < d.starts[tp] {
			d.t.Errorf("%s: log start offset regressed to %d from %d", tp, b[0], d.starts[tp])
		}
		d.starts[tp] = b[0]
	}
	for _, s := range d.streams {
		s.check(before[s.name()])
	}
	d.Brokers[victim].Start()
	for _, s := range d.streams {
		s.resume()
	}
}

// bounds are the log start and end offsets of the partitions that have a leader.
func (d *diskCluster) bounds() map[string][2]int64 {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	starts, err := d.admin.ListStartOffsets(ctx)
	if err != nil {
		return nil
	}
	ends, err := d.admin.ListEndOffsets(ctx)
	if err != nil {
		return nil
	}
	out := make(map[string][2]int64)
	starts.Each(func(o kadm.ListedOffset) {
		end, found := ends.Lookup(o.Topic, o.Partition)
		if o.Err == nil && found && end.Err == nil && !strings.HasPrefix(o.Topic, "__") {
			out[TP(o.Topic, o.Partition).String()] = [2]int64{o.Offset, end.Offset}
		}
	})
	return out
}
