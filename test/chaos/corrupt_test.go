package chaos

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/test/tier"
)

// outcome is the set of results that a corrupt file may cause. In every case, nothing is served that was not written
// and the other partitions are intact.
type outcome uint8

const (
	allServed      outcome = 0         // the file was rebuilt or is not needed
	partitionFails outcome = 1 << iota // the partition returns an error
	startupFails                       // the broker does not start and reports why
	// logTruncated means that the log is truncated at the corruption, the broker logs it, and the removed bytes are
	// quarantined.
	logTruncated
	// quarantined means that the directory is quarantined, the broker logs it, and the partition is offline.
	quarantined
	// metadataTruncated means that the newest metadata is lost, the broker logs it, and no data is removed.
	metadataTruncated
)

// fileKinds lists the allowed outcomes for each kind of file, after a clean shutdown and after a crash.
// TestCorruptTxnIndexes covers the transaction indexes.
var fileKinds = []struct {
	name         string
	matches      func(name string) bool
	clean, crash outcome
}{
	{"sealed segment", func(n string) bool {
		return isVictimFile(n, ".log") && n != activeSegment(n)
	}, partitionFails, partitionFails | logTruncated},
	{"active segment", func(n string) bool {
		return isVictimFile(n, ".log") && n == activeSegment(n)
	}, partitionFails, partitionFails | logTruncated},
	{"offset index", func(n string) bool { return isVictimFile(n, ".index") }, allServed, allServed},
	{"time index", func(n string) bool { return isVictimFile(n, ".timeindex") }, allServed, allServed},
	{"producer snapshot", func(n string) bool {
		return path.Ext(n) == ".snapshot" && !strings.Contains(n, "__raft")
	}, allServed, allServed},
	{"leader epochs", func(n string) bool {
		return path.Base(n) == "leader-epoch-checkpoint"
	}, allServed, allServed},
	// it has no checksum
	{"partition.metadata", func(n string) bool {
		return path.Base(n) == "partition.metadata"
	}, quarantined, quarantined},
	{"recovery points", func(n string) bool {
		return path.Base(n) == "recovery-point-offset-checkpoint"
	}, allServed, allServed},
	{"high watermarks", func(n string) bool {
		return path.Base(n) == "replication-offset-checkpoint"
	}, allServed, allServed},
	{"log starts", func(n string) bool {
		return path.Base(n) == "log-start-offset-checkpoint"
	}, allServed, allServed},
	{"cleaner offsets", func(n string) bool {
		return path.Base(n) == "cleaner-offset-checkpoint"
	}, allServed, allServed},
	{"meta.properties", func(n string) bool {
		return path.Base(n) == "meta.properties"
	}, startupFails, startupFails},
	{"clean shutdown mark", func(n string) bool {
		return path.Base(n) == ".kafka_cleanshutdown"
	}, allServed, allServed},
	{"metadata log", func(n string) bool {
		return strings.Contains(n, "__raft") && path.Ext(n) == ".wal"
	}, startupFails | metadataTruncated, startupFails | metadataTruncated},
	{"metadata votes", func(n string) bool {
		return strings.HasSuffix(n, "__raft/votes")
	}, startupFails, startupFails},
	{"metadata segments", func(n string) bool {
		return strings.HasSuffix(n, "__raft/segments")
	}, startupFails, startupFails},
	{"metadata snapshot", func(n string) bool {
		return strings.Contains(n, "__raft") && path.Ext(n) == ".snapshot"
	}, startupFails, startupFails},
}

func isVictimFile(name, ext string) bool {
	return path.Ext(name) == ext && strings.Contains(name, "/victim-0/")
}

// activeSegment is set to the name of the victim's active segment.
var activeSegment = func(string) string { return "" }

// corruptionFixture holds disk images to corrupt and their expected contents.
type corruptionFixture struct {
	history *RecordHistory
	clean   *vfs.Mem // after a clean shutdown
	crash   *vfs.Mem // after a kill
	want    map[string]TopicState
	aborted []protocol.FetchResponseAbortedTransaction // in abortsPartition
}

// abortsPartition has several segments of aborted transactions. Only its transaction indexes are corrupted.
var abortsPartition = Partition{"aborts", 0}

// writeAbortedTxns creates and fills abortsPartition, acting as its own transaction coordinator.
func (d *corruptionFixture) writeAbortedTxns(t *testing.T, c *Client) {
	Must(t, c.CreateTopic(abortsPartition.Topic, 1, map[string]string{"internal.segment.bytes": "6000", "flush.messages": "1"}))
	for id := int64(1000); id < 1012; id++ {
		builder := record.NewBuilder(record.None, 0)
		builder.SetProducer(record.ProducerID(id), 0, 0, true)
		builder.Append(1_700_000_000_000, nil, make([]byte, 1000))
		var produced protocol.ProduceResponse
		Must(t, c.Call(&protocol.ProduceRequest{
			TransactionalId: &abortsPartition.Topic, Acks: -1, TimeoutMs: 10_000,
			TopicData: []protocol.ProduceRequestTopicProduceData{{
				Name:          abortsPartition.Topic,
				PartitionData: []protocol.ProduceRequestPartitionProduceData{{Records: builder.Build()}},
			}},
		}, 11, &produced)) // later versions add the partition to the transaction, which needs a coordinator
		result := produced.Responses[0].PartitionResponses[0]
		Must(t, CodeError(result.ErrorCode))
		var resp protocol.WriteTxnMarkersResponse
		Must(t, c.Call(&protocol.WriteTxnMarkersRequest{
			Markers: []protocol.WriteTxnMarkersRequestWritableTxnMarker{{
				ProducerId: id,
				Topics: []protocol.WriteTxnMarkersRequestWritableTxnMarkerTopic{{
					Name: abortsPartition.Topic, PartitionIndexes: []int32{0},
				}},
			}},
		}, 1, &resp))
		Must(t, CodeError(resp.Markers[0].Topics[0].Partitions[0].ErrorCode))
		d.aborted = append(d.aborted, protocol.FetchResponseAbortedTransaction{ProducerId: id, FirstOffset: result.BaseOffset})
	}
}

// checkAborted verifies that a read_committed fetch of each aborted batch lists its transaction and no other.
func (d *corruptionFixture) checkAborted(t *testing.T, c *Client) {
	for _, want := range d.aborted {
		got, err := c.FetchCommitted(abortsPartition, want.FirstOffset, 1)
		if err != nil || len(got.Aborted) != 1 || got.Aborted[0].ProducerId != want.ProducerId ||
			got.Aborted[0].FirstOffset != want.FirstOffset {
			t.Errorf("got aborted transactions %+v (%v), want %+v", got.Aborted, err, want)
		}
	}
}

// newCorruptionFixture fills two identical topics with several segments, and abortsPartition.
func newCorruptionFixture(t *testing.T) *corruptionFixture {
	m := vfs.NewMem()
	b := MustStartBroker(t, m, config.Map{"transaction.partition.verification.enable": "false"})
	c := b.Client(t)
	d := &corruptionFixture{history: NewRecordHistory()}
	for _, name := range []string{"victim", "beside"} {
		Must(t, c.CreateTopic(name, 1, map[string]string{
			"internal.segment.bytes": "6000",
			"index.interval.bytes":   "500", "flush.messages": "1",
		}))
		tp := Partition{name, 0}
		s := d.history.NewStream(tp, false)
		pid, epoch, err := c.InitProducerID()
		Must(t, err)
		for range 40 {
			r := d.history.Send(s, 2, 0)
			builder := record.NewBuilder(record.None, 0)
			builder.SetProducer(record.ProducerID(pid), record.ProducerEpoch(epoch), r.Number,
				false)
			for i := range int32(2) {
				k := RecordID{r.Stream, r.Number + i}
				builder.Append(1_700_000_000_000, k.Key(), k.Value(300))
			}
			offset, err := c.Produce(tp, builder.Build(), -1)
			Must(t, err)
			d.history.Acknowledge(tp, r, 2, offset, 0)
		}
	}
	f, err := ReadCluster(c)
	Must(t, err)
	d.want = f.Topics
	d.writeAbortedTxns(t, c)
	d.crash = m.Crash(vfs.Written, 0)
	c.Close()
	Must(t, b.Stop())
	d.clean = m
	return d
}

// files lists all files under a directory.
func files(t *testing.T, fs vfs.FS, dir string) []string {
	entries, err := fs.ReadDir(dir)
	Must(t, err)
	var out []string
	for _, e := range entries {
		name := path.Join(dir, e.Name)
		if e.IsDir {
			out = append(out, files(t, fs, name)...)
		} else {
			out = append(out, name)
		}
	}
	return out
}

// TestCorruptFiles applies every kind of corruption to every kind of file on a single node.
func TestCorruptFiles(t *testing.T) {
	tier.Integration(t)
	d := newCorruptionFixture(t)
	seeds := uint64(2)
	if testing.Short() {
		seeds = 1
	}
	cases := 0
	for _, stop := range []struct {
		name string
		fs   *vfs.Mem
	}{{"clean shutdown", d.clean}, {"kill", d.crash}} {
		all := files(t, stop.fs, DataDir)
		last := ""
		for _, name := range all {
			if isVictimFile(name, ".log") {
				last = name
			}
		}
		activeSegment = func(string) string { return last }
		for _, kind := range fileKinds {
			matching := slices.DeleteFunc(slices.Clone(all), func(n string) bool {
				return !kind.matches(n)
			})
			if len(matching) == 0 {
				continue
			}
			allowed := kind.clean
			if stop.fs == d.crash {
				allowed = kind.crash
			}
			for _, corruption := range Corruptions {
				for seed := range seeds {
					rnd := rand.New(rand.NewPCG(seed, uint64(cases)))
					name := matching[rnd.IntN(len(matching))]
					if strings.Contains(name, "beside-0") || strings.Contains(name, "aborts-0") {
						name = matching[len(matching)-1] // the victim's
					}
					cases++
					t.Run(fmt.Sprintf("%s/%s/%s/%d", stop.name, kind.name, corruption.Name, seed),
						func(t *testing.T) {
							d.runCase(t, stop.fs, name, corruption.Apply, allowed, rnd)
						})
				}
			}
		}
	}
	t.Logf("%d cases", cases)
}

// TestCorruptTxnIndexes applies every kind of corruption to each transaction index on a single node.
func TestCorruptTxnIndexes(t *testing.T) {
	tier.Integration(t)
	d := newCorruptionFixture(t)
	for stop, fs := range map[string]*vfs.Mem{"clean shutdown": d.clean, "kill": d.crash} {
		indexes := slices.DeleteFunc(files(t, fs, DataDir), func(n string) bool { return path.Ext(n) != ".txnindex" })
		if len(indexes) < 2 {
			t.Fatalf("%s: got %d transaction indexes, want several", stop, len(indexes))
		}
		for i, name := range indexes {
			for _, corruption := range Corruptions {
				t.Run(fmt.Sprintf("%s/%s/%s", stop, path.Base(name), corruption.Name), func(t *testing.T) {
					d.runCase(t, fs, name, corruption.Apply, allServed, rand.New(rand.NewPCG(uint64(i), 0)))
				})
			}
		}
	}
}

// runCase corrupts one file in a copy of the disk and checks what the broker serves.
func (d *corruptionFixture) runCase(t *testing.T, from *vfs.Mem, name string, do func([]byte, *rand.Rand) []byte,
	allowed outcome, rnd *rand.Rand,
) {
	m := from.Crash(vfs.Written, 0)
	var fs vfs.FS = m
	emptied := false
	if do == nil {
		fs = vfs.NewFault(m, func(op vfs.Op) error {
			if op.Kind == vfs.OpReadAt && op.Path == name {
				return syscall.EIO
			}
			return nil
		})
	} else {
		before, err := vfs.ReadFile(m, name)
		Must(t, err)
		after := do(clone(before), rnd)
		emptied = len(after) == 0
		Must(t, m.Remove(name))
		if after != nil {
			f, err := m.Create(name)
			Must(t, err)
			_, err = f.WriteAt(after, 0)
			Must(t, err)
			Must(t, f.Close())
		}
		if bytes.Equal(before, after) && after != nil {
			allowed = allServed
		}
	}
	b, err := StartBroker(fs, nil)
	defer func() {
		if t.Failed() {
			t.Logf("corrupted: %s; broker log:\n%s", name, Tail(b.Log.String()))
		}
	}()
	if err != nil {
		// A flipped bit in a version field looks like a newer format, so the broker changes nothing and exits.
		// An offset checkpoint's checksum tells the two apart.
		later := strings.Contains(err.Error(), "(expected 0); written by a newer version of jocko") &&
			!strings.HasSuffix(name, "-offset-checkpoint")
		// A read error makes the only log directory unusable.
		if allowed&startupFails == 0 && do != nil && !later {
			t.Errorf("failed to start: %v", err)
		}
		if !slices.ContainsFunc([]string{path.Base(name), "corrupt", "input/output", "belongs to"},
			func(s string) bool {
				return strings.Contains(err.Error(), s)
			}) {
			t.Errorf("the error does not name the cause: %v", err)
		}
		return
	}
	c := b.Client(t)
	d.check(t, c, b, m, allowed, do == nil, emptied)
	if path.Ext(name) == ".txnindex" && do != nil {
		d.checkAborted(t, c)
	}
	c.Close()
	_ = b.Stop() // may report that a log could not be closed
}

// quarantineMessage matches the log messages that report the quarantine of a whole partition directory.
var quarantineMessage = regexp.MustCompile(`quarantining (its director|partition directory|one copy)`)

// check verifies that all topics exist, the other partition is intact, the victim serves only correct data, and any
// loss is reported.
func (d *corruptionFixture) check(t *testing.T, c *Client, b *Broker, m *vfs.Mem, allowed outcome, unreadable,
	emptied bool,
) {
	topics, err := c.Topics()
	Must(t, err)
	log := b.Log.String()
	for _, name := range slices.Sorted(maps.Keys(d.want)) {
		tp := Partition{name, 0}
		if topics[name].id != d.want[name].ID {
			if allowed&metadataTruncated == 0 || !strings.Contains(log, "truncating torn append in metadata log") {
				t.Errorf("topic %s is missing or has another ID", name)
			}
			if !strings.Contains(log, "unknown topic; ignoring its partition directory") {
				t.Errorf("topic %s was lost, but its directory was not logged", name)
			}
			if n := len(files(t, m, DataDir+"/"+name+"-0")); n < 3 {
				t.Errorf("topic %s was lost, and only %d of its files remain", name, n)
			}
			continue
		}
		v, err := c.ReadPartition(tp)
		var kerr protocol.Error
		switch {
		case err == nil && len(d.history.Check(tp, v, Expectation{At: EndOfTime})) == 0:
		case unreadable && errors.As(err, &kerr): // an unreadable file takes the directory offline
		case name == "victim" && allowed&partitionFails != 0 && errors.As(err, &kerr):
			d.checkPrefix(t, tp, v)
		case name == "victim" && allowed&quarantined != 0 && errors.As(err, &kerr):
			if !quarantineMessage.MatchString(log) {
				t.Errorf("the quarantine was not logged")
			}
		case name == "victim" && allowed&logTruncated != 0 && err == nil:
			if p := d.history.Check(tp, v, Expectation{At: EndOfTime, Lossy: true}); len(p) > 0 {
				t.Errorf("truncated log: %v", p)
			}
			// A missing or empty file is indistinguishable from one that was never written.
			if emptied {
				continue
			}
			if !strings.Contains(log, "truncating log and quarantining the removed bytes") &&
				!strings.Contains(log, "truncating incomplete write") {
				t.Errorf("the truncation was not logged")
			}
			if strings.Contains(log, "quarantining the removed bytes") &&
				!slices.ContainsFunc(files(t, m, DataDir), func(n string) bool {
					return strings.Contains(n, "victim-0.") && strings.Contains(n, "-stray")
				}) {
				t.Errorf("nothing was quarantined")
			}
		case err != nil:
			t.Errorf("%v: %v", tp, err)
		default:
			t.Errorf("%v: %v", tp, d.history.Check(tp, v, Expectation{At: EndOfTime}))
		}
	}
}

// checkPrefix validates the records served before the error.
func (d *corruptionFixture) checkPrefix(t *testing.T, tp Partition, v PartitionView) {
	if len(v.Records) == 0 {
		return
	}
	v.High = v.Records[len(v.Records)-1].Offset + 1
	if p := d.history.Check(tp, v, Expectation{At: EndOfTime, Lossy: true}); len(p) > 0 {
		t.Errorf("violations in the records fetched before the error: %v", p)
	}
}
