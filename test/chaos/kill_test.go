package chaos

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/test/tier"
)

// killRun is a series of kills of one broker under load.
type killRun struct {
	t       *testing.T
	rnd     *rand.Rand
	p       *Process
	history *RecordHistory
	load    *Load
	dir     string
	records int64

	recoveries []recovery
}

// recovery is the cost of one startup after a kill.
type recovery struct {
	took  time.Duration
	cpu   time.Duration
	dirty int64 // bytes above the recovery points
}

// TestKill repeatedly kills the broker under load and checks what it serves afterward.
func TestKill(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	kills := 8
	if testing.Short() {
		kills = 3
	}
	r := newKillRun(t, 1)
	for range kills {
		r.round(time.Duration(100+r.rnd.IntN(900))*time.Millisecond, 0)
	}
	r.finish()
}

// TestKillCampaign is the long form of TestKill, with occasional large amounts of unflushed data.
func TestKillCampaign(t *testing.T) {
	if *KillsFlag == 0 {
		t.Skip("campaign: -faults.kills=200")
	}
	r := newKillRun(t, *SeedFlag)
	for i := range *KillsFlag {
		heavy := 0
		if i%20 == 10 {
			heavy = 24
		}
		r.round(time.Duration(50+r.rnd.IntN(1500))*time.Millisecond, heavy)
		if i%10 == 9 {
			r.load.Rotate()
			t.Logf("%d kills, %d records acknowledged and verified", i+1, r.records)
		}
	}
	r.finish()
}

func newKillRun(t *testing.T, seed uint64) *killRun {
	r := &killRun{
		t: t, rnd: rand.New(rand.NewPCG(seed, 3)), history: NewRecordHistory(),
		dir: t.TempDir(),
	}
	r.p = NewProcess(t, r.dir, map[string]string{
		"auto.create.topics.enable":         "false",
		"num.recovery.threads.per.data.dir": "2",
	})
	r.p.Start()
	r.load = NewLoad(t, r.history, TCP(r.p.Addr), r.p.Addr, seed)
	return r
}

// round runs the load for d, kills and restarts the broker, and verifies its data. It first produces heavy MiB to
// each of 12 partitions.
func (r *killRun) round(d time.Duration, heavy int) {
	t := r.t
	t.Helper()
	r.load.Start()
	if heavy > 0 {
		r.heavy(heavy)
	}
	timer := time.NewTimer(d) // the instant of the kill is what is random here
	select {
	case <-timer.C:
	case <-r.load.failed:
		timer.Stop()
	}
	r.load.ExpectErrors()
	r.p.Kill()
	r.load.Pause()
	dirty := dirtyBytes(t, r.dir)
	took := r.p.Start()
	rec := recovery{took, r.p.CPUTime(), dirty}
	r.recoveries = append(r.recoveries, rec)
	if dirty >= largeRecovery {
		t.Logf("recovery of %d MiB took %v and %v of CPU", dirty>>20, rec.took, rec.cpu)
	}
	r.verify()
	if t.Failed() {
		t.Fatalf("broker log:\n%s", Tail(r.p.Log.String()))
	}
}

// heavy fills partitions of a topic that is not checked.
func (r *killRun) heavy(mib int) {
	t := r.t
	c, err := Connect(TCP(r.p.Addr))
	Must(t, err)
	defer c.Close()
	name := fmt.Sprintf("heavy-%d", len(r.recoveries))
	Must(t, c.CreateTopic(name, 12, map[string]string{"segment.bytes": "1073741824"}))
	r.load.SkipCheck(name)
	b := record.NewBuilder(record.None, 0)
	for i := range 100 {
		b.Append(1_700_000_000_000, nil, RecordID{0, int32(i)}.Value(9000))
	}
	batch := clone(b.Build())
	for range mib << 20 / len(batch) {
		for part := range int32(12) {
			_, err := c.Produce(Partition{name, part}, batch, 1)
			Must(t, err)
		}
	}
}

// verify compares everything that is served with the history.
func (r *killRun) verify() {
	t := r.t
	t.Helper()
	c, err := Connect(TCP(r.p.Addr))
	Must(t, err)
	defer c.Close()
	r.load.VerifyTopics(c)
	r.records = 0
	for _, tp := range r.history.Partitions() {
		n := r.history.Acked(tp)
		v, err := c.ReadPartition(tp)
		if err != nil {
			t.Errorf("%v: %v", tp, err)
			continue
		}
		for _, p := range r.history.Check(tp, v, Expectation{At: EndOfTime, AckLimit: n}) {
			t.Error(p)
		}
		r.records += int64(len(v.Records))
		if !r.load.Running(tp.Topic) {
			r.history.Adopt(tp, v)
		}
	}
}

// largeRecovery is the minimum dirty size for measuring recovery speed.
const largeRecovery = 64 << 20

func (r *killRun) finish() {
	t := r.t
	r.load.Finish()
	if t.Failed() {
		return
	}
	var starts []time.Duration
	var took, cpu, gib float64
	for _, rec := range r.recoveries {
		if rec.dirty < largeRecovery {
			starts = append(starts, rec.took)
			continue
		}
		took, cpu, gib = took+rec.took.Seconds(), cpu+rec.cpu.Seconds(),
			gib+float64(rec.dirty)/(1<<30)
	}
	slices.Sort(starts)
	t.Logf("%d kills: %s; startups with less than %d MiB to recover: median %v, max %v",
		len(r.recoveries), r.load.Summary(), largeRecovery>>20, percentile(starts, 50),
		percentile(starts, 100))
	if gib > 0 {
		t.Logf("larger recoveries, %.2f GiB in total: %.2f s and %.2f CPU seconds per dirty GiB", gib,
			took/gib, cpu/gib)
	}
}

// dirtyBytes counts the bytes of all logs that lie above their recovery points, by what is on disk.
func dirtyBytes(t *testing.T, dir string) int64 {
	points := map[string]int64{}
	// missing: nothing was flushed
	b, _ := os.ReadFile(filepath.Join(dir, "recovery-point-offset-checkpoint"))
	for line := range strings.Lines(string(b)) {
		if f := strings.Fields(line); len(f) == 3 {
			points[f[0]+"-"+f[1]], _ = strconv.ParseInt(f[2], 10, 64)
		}
	}
	segments, err := filepath.Glob(filepath.Join(dir, "*-*", "*.log"))
	Must(t, err)
	var sum int64
	for _, s := range segments {
		partitionDir := filepath.Base(filepath.Dir(s))
		if !strings.HasSuffix(partitionDir, "-delete") {
			sum += dirtyIn(t, s, points[partitionDir])
		}
	}
	return sum
}

// dirtyIn counts the bytes of a segment's batches from an offset on.
func dirtyIn(t *testing.T, name string, point int64) int64 {
	f, err := os.Open(name)
	Must(t, err)
	defer f.Close()
	var pos, sum int64
	var header [12]byte
	for {
		if _, err := f.ReadAt(header[:], pos); err != nil {
			return sum
		}
		size := int64(binary.BigEndian.Uint32(header[8:])) + record.LengthOverhead
		if size <= record.LengthOverhead {
			return sum
		}
		if int64(binary.BigEndian.Uint64(header[:])) >= point {
			sum += size
		}
		pos += size
	}
}
