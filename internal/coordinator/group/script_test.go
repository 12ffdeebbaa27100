package group

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/testing/coordtest"
	"github.com/travisjeffery/jocko/internal/testing/script"
	"github.com/travisjeffery/jocko/test/tier"
)

// TestScripts runs the scripts in testdata. They send requests to a single-partition coordinator, advance time, and
// print responses, records and state. A delayed response is printed in the block in which it arrives. Commands for
// all groups:
//
//	advance 5s             advance time
//	clock 1h               set how far the wall clock is ahead
//	config KEY=VALUE       set a broker config
//	restart                reload the log
//	reject ERROR           make the log reject writes; without ERROR, accept them again
//	max-bytes 1000         set the maximum batch size
//	hold | release         freeze or release the high watermark
//	state [GROUP]          print the state machine
//
// Each group kind and the offsets add to commands, printers, states and checks from an init function in their own
// file, such as classic_script_test.go. TestScriptsWithFailures reruns all scripts with each append failing once.
func TestScripts(t *testing.T) {
	script.Run(t, "testdata/*.txt", func(t *testing.T, file *script.Script) {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			defer func() { r.stop() }()
			file.Run(t, script.EachLine(r.run))
		})
	})
}

var (
	// commands execute script lines and return their output. Delayed output is printed with rig.printf.
	commands = map[string]func(r *rig, c script.Command) string{}
	// printers print a record by the type of its key; value is nil for a tombstone.
	printers = map[int16]func(key, value protocol.Record) string{}
	// states print a group's state as zero or more lines.
	states []func(m *StateMachine, group string) []string
	// checks report acknowledged changes that are missing after a reload.
	checks []func(r *rig, m *StateMachine) string
)

// millis returns a duration option in milliseconds.
func millis(c script.Command, key string, def time.Duration) int32 {
	return int32(c.Duration(key, def).Milliseconds())
}

// rig is a coordinator backed by an in-memory log, in a synctest bubble.
type rig struct {
	t      *testing.T
	log    *coordtest.Log
	wrap   func(coordinator.Log) coordinator.Log // optional wrapper for log
	config map[string]string
	ids    int64
	c      *Coordinator
	stop   func()
	gather prometheus.Gatherer // of c's metrics
	store  *metadata.Store
	shares shareStore
	ahead  atomic.Int64 // the error of the wall clock, in nanoseconds

	mu      sync.Mutex
	output  []string
	printed int // number of log batches already printed
	// ackedGenerations holds each group's last acknowledged generation, for checks.
	ackedGenerations map[string]int32
	// epochs holds the last epoch sent to each consumer group member, by group/member.
	epochs map[string]int32
}

func newRig(t *testing.T) *rig {
	r := &rig{
		t: t, log: &coordtest.Log{}, config: make(map[string]string),
		ackedGenerations: make(map[string]int32), epochs: make(map[string]int32),
	}
	r.shares.r = r
	r.store = coordtest.Store(1, metadata.Empty())
	r.apply(
		&protocol.TopicRecord{Name: Topic, TopicId: protocol.UUID{1}},
		&protocol.PartitionRecord{
			TopicId: protocol.UUID{1}, Replicas: []int32{1}, Isr: []int32{1},
			Leader: 1, LeaderEpoch: 1,
		},
	)
	r.start()
	return r
}

// apply changes the metadata.
func (r *rig) apply(records ...metadata.Record) {
	prev := r.store.Image()
	next, delta, err := prev.Apply(records)
	if err != nil {
		r.t.Fatal(err)
	}
	r.store.Load(next, r.store.Applied()+1)
	if r.c != nil {
		r.c.Apply(prev, r.store.Image(), delta)
	}
}

// coordinator starts a coordinator on the rig's log and returns it, its stop function and its metrics.
func (r *rig) coordinator() (*Coordinator, func(), prometheus.Gatherer) {
	all, counts := metrics.New(metrics.Options{}), new(metrics.Groups)
	all.GroupCoordinator(counts)
	c := New(Options{
		Store:  r.store,
		Log:    r.openLog,
		Config: func() *config.Broker { return config.NewBroker(r.config) },
		NewID:  r.newID, Now: r.now, Logger: slog.New(slog.DiscardHandler), Metrics: counts,
		Offsets: new(metrics.Offsets), ShareState: &r.shares,
	})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { defer close(done); _ = c.Run(ctx) }()
	synctest.Wait()
	return c, func() { cancel(); <-done }, all.Gatherer()
}

func (r *rig) openLog(int32) (coordinator.Log, error) {
	if r.wrap != nil {
		return r.wrap(r.log), nil
	}
	return r.log, nil
}

func (r *rig) now() time.Time { return time.Now().Add(time.Duration(r.ahead.Load())) }

func (r *rig) start() { r.c, r.stop, r.gather = r.coordinator() }

func (r *rig) newID() (u protocol.UUID) {
	r.ids++
	binary.BigEndian.PutUint64(u[8:], uint64(r.ids))
	return u
}

// Scripts abbreviate generated member IDs, for example as a-1.
var (
	longID  = regexp.MustCompile(`-00000000-0000-0000-0000-[0-9a-f]{12}`)
	shortID = regexp.MustCompile(`^(.*)-([0-9]+)$`)
)

func shorten(s string) string {
	return longID.ReplaceAllStringFunc(s, func(id string) string {
		n, _ := strconv.ParseInt(id[len(id)-12:], 16, 64)
		return fmt.Sprintf("-%d", n)
	})
}

// id expands an abbreviated member ID.
func (r *rig) id(short string) string {
	m := shortID.FindStringSubmatch(short)
	if m == nil {
		return short
	}
	n, _ := strconv.Atoi(m[2])
	return fmt.Sprintf("%s-00000000-0000-0000-0000-%012x", m[1], n)
}

// printf adds a line to the current block's output.
func (r *rig) printf(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.output = append(r.output, shorten(fmt.Sprintf(format, args...)))
}

// async runs f in the background and prints its result when it returns.
func (r *rig) async(f func() string) string {
	go func() { r.printf("%s", f()) }()
	return ""
}

// run executes a line and returns its output.
func (r *rig) run(line string) string {
	c := script.ParseCommand(line)
	f := commands[c.Name]
	if f == nil {
		r.t.Fatalf("no such command: %s", line)
	}
	if s := f(r, c); s != "" {
		r.printf("%s", s)
	}
	synctest.Wait()
	r.mu.Lock()
	out := r.output
	r.output = nil
	r.mu.Unlock()
	slices.Sort(out) // concurrent responses have no defined order
	return strings.Join(append(out, r.records()...), "\n")
}

// records prints the records appended since the last call.
func (r *rig) records() []string {
	batches := r.log.Batches()
	defer func() { r.printed = len(batches) }()
	var out []string
	for _, b := range batches[r.printed:] {
		if m, ok, err := record.ReadMarker(b); ok && err == nil {
			out = append(out, fmt.Sprintf("marker pid=%d %s", m.ProducerID,
				map[bool]string{true: "commit", false: "abort"}[m.Type == record.Commit]))
			continue
		}
		rd := record.Read(b, record.Limits{})
		for rd.Next() {
			out = append(out, "record "+shorten(printRecord(rd.Record())))
			r.noteTombstone(rd.Record())
		}
		rd.Close()
	}
	return out
}

// noteTombstone clears the acknowledged generation of a deleted classic group.
func (r *rig) noteTombstone(rec *record.Record) {
	if rec.Value != nil || binary.BigEndian.Uint16(rec.Key) != 2 {
		return
	}
	var d protocol.Decoder
	d.Reset(rec.Key[2:])
	var key protocol.GroupMetadataKey
	if err := key.Decode(&d, 0); err != nil {
		r.t.Fatal(err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.ackedGenerations, key.Group)
}

func printRecord(rec *record.Record) string {
	key, value, err := decodeRecord(rec)
	if p := printers[key.RecordType()]; p != nil && err == nil {
		return p(key, value)
	}
	return fmt.Sprintf("of type %d (%v)", key.RecordType(), err)
}

func decodeRecord(rec *record.Record) (key, value protocol.Record, err error) {
	key, value = new(StateMachine).RecordFor(int16(binary.BigEndian.Uint16(rec.Key)))
	var d protocol.Decoder
	d.Reset(rec.Key[2:])
	_, version := key.Versions()
	err = key.Decode(&d, version)
	if rec.Value == nil {
		value = nil
	} else {
		d.Reset(rec.Value[2:])
		err = errors.Join(err, value.Decode(&d, int16(binary.BigEndian.Uint16(rec.Value))))
	}
	return key, value, err
}

// shard returns the only shard.
func (r *rig) shard() *coordinator.Shard {
	s, err := r.c.ByPartition(0)
	if err != nil {
		r.t.Fatal(err)
	}
	return s
}

// state prints one group, or all groups if group is empty.
func (r *rig) state(c *Coordinator, group string) string {
	s, err := c.ByPartition(0)
	if err != nil {
		return err.Error()
	}
	lines, err := coordinator.Read(context.Background(), s, func() []string {
		return stateOf(s.StateMachine().(*StateMachine), group)
	})
	if err != nil {
		return errorName(err)
	}
	return shorten(strings.Join(lines, "\n"))
}

func stateOf(m *StateMachine, group string) (lines []string) {
	groups := make(map[string]bool)
	for id := range m.groups {
		groups[id] = true
	}
	for id := range m.offsets.byGroup {
		groups[id] = true
	}
	var ids []string
	for id := range groups {
		if group == "" || id == group {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	for _, id := range ids {
		for _, print := range states {
			lines = append(lines, print(m, id)...)
		}
	}
	if len(lines) == 0 {
		return []string{"nothing"}
	}
	return lines
}

func errorName(err error) string { return codeName(protocol.CodeOf(err)) }

func codeName(code int16) string {
	if code == 0 {
		return "ok"
	}
	return protocol.Error(code).Name()
}

func orNull(s *string) string {
	if s == nil {
		return "null"
	}
	return *s
}

func init() {
	commands["advance"] = func(r *rig, c script.Command) string {
		time.Sleep(script.ParseDuration(c.Arg(0))) // virtual
		return ""
	}
	commands["clock"] = func(r *rig, c script.Command) string {
		r.ahead.Store(int64(script.ParseDuration(c.Arg(0))))
		return ""
	}
	commands["config"] = func(r *rig, c script.Command) string {
		next := make(map[string]string)
		for k, v := range r.config {
			next[k] = v
		}
		for k, v := range c.Options {
			next[k] = v
		}
		r.config = next
		return ""
	}
	commands["restart"] = func(r *rig, c script.Command) string {
		r.stop()
		r.start()
		return ""
	}
	commands["reject"] = func(r *rig, c script.Command) string {
		var writeErr error
		for code := range protocol.Error(140) {
			if c.Arg(0) != "" && code.Name() == c.Arg(0) {
				writeErr = code
			}
		}
		r.log.SetWritableError(writeErr)
		return ""
	}
	commands["max-bytes"] = func(r *rig, c script.Command) string {
		r.log.MaxBytes, _ = strconv.Atoi(c.Arg(0))
		return ""
	}
	commands["hold"] = func(r *rig, c script.Command) string { r.log.Hold(); return "" }
	commands["release"] = func(r *rig, c script.Command) string { r.log.Release(); return "" }
	commands["state"] = func(r *rig, c script.Command) string { return r.state(r.c, c.Arg(0)) }
}

// TestScriptsWithFailures runs every script once per append, failing that append. Afterwards the state must match
// the log, acknowledged changes must survive, and the coordinator must keep serving.
func TestScriptsWithFailures(t *testing.T) {
	script.Run(t, "testdata/*.txt", func(t *testing.T, file *script.Script) {
		appends := 0
		for n := 0; n <= appends; n += tier.Size(3, 1) { // the first run, where none fails, counts them
			synctest.Test(t, func(t *testing.T) { appends = max(appends, runFailing(t, file, n)) })
		}
	})
}

// runFailing runs a script with its n-th append failing, counting from 1, and returns the number of appends.
func runFailing(t *testing.T, file *script.Script, n int) int {
	r := newRig(t)
	defer func() { r.stop() }()
	var failed atomic.Bool
	r.log.Fail = func(i int, _ record.Batch) error {
		if i != n {
			return nil
		}
		failed.Store(true)
		return protocol.ErrKafkaStorageError
	}
	for _, b := range file.Blocks {
		for _, line := range b.Lines {
			before := failed.Load()
			r.run(line)
			if failed.Load() && !before {
				r.compare(fmt.Sprintf("append %d failed in %q", n, line))
			}
		}
	}
	r.log.SetWritableError(nil)
	r.log.Release()
	synctest.Wait()
	if s := r.state(r.c, ""); strings.Contains(s, "COORDINATOR") {
		t.Errorf("append %d failed: final coordinator state is %s", n, s)
	}
	return r.log.Appends()
}

// compare compares the state with that of another coordinator that loads the same log.
func (r *rig) compare(what string) {
	r.t.Helper()
	other, stop, _ := r.coordinator()
	got, want := r.state(r.c, ""), r.state(other, "")
	stop()
	if got != want {
		r.t.Errorf("%s\n---- state from log\n%s\n---- state in memory\n%s", what, want, got)
	}
	s := r.shard()
	_, err := coordinator.Read(context.Background(), s, func() bool {
		for _, check := range checks {
			if failure := check(r, s.StateMachine().(*StateMachine)); failure != "" {
				r.t.Errorf("%s: %s", what, failure)
			}
		}
		return true
	})
	if err != nil {
		r.t.Errorf("%s: %v", what, err)
	}
}
