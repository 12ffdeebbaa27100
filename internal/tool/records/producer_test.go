package records

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/jockotest"
)

// flakyBroker is a minimal TCP broker for producer tests. It stores one partition, checks sequence numbers as Kafka
// does, and injects faults.
type flakyBroker struct {
	addr string

	mu       sync.Mutex
	fail     func() fault
	log      []string // values, in order
	sequence int32    // next expected sequence
	faults   int
}

type fault int

const (
	faultNone       fault = iota
	faultNotLeader        // rejected with a retriable error
	faultDropBefore       // connection closed before the append
	faultDropAfter        // connection closed after the append
	faultInvalid          // rejected with an error that is not retriable
)

var flakyTopicID = [16]byte{1}

func startFlakyBroker(t *testing.T, fail func() fault) *flakyBroker {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	f := &flakyBroker{addr: l.Addr().String(), fail: fail}
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			serving.Go(func() { f.serve(conn) })
		}
	})
	t.Cleanup(func() {
		l.Close()
		serving.Wait()
	})
	return f
}

// serve handles requests in order until the connection closes.
func (f *flakyBroker) serve(conn net.Conn) {
	defer conn.Close()
	for {
		var size [4]byte
		if _, err := io.ReadFull(conn, size[:]); err != nil {
			return
		}
		frame := make([]byte, binary.BigEndian.Uint32(size[:]))
		if _, err := io.ReadFull(conn, frame); err != nil {
			return
		}
		req := kmsg.RequestForKey(int16(binary.BigEndian.Uint16(frame)))
		req.SetVersion(int16(binary.BigEndian.Uint16(frame[2:])))
		correlation := frame[4:8]
		body := frame[10+int16(binary.BigEndian.Uint16(frame[8:])):]
		if req.IsFlexible() {
			body = body[1:]
		}
		if err := req.ReadFrom(body); err != nil {
			return
		}
		resp := f.respond(req)
		if resp == nil {
			return
		}
		out := append([]byte{0, 0, 0, 0}, correlation...)
		if resp.IsFlexible() && resp.Key() != 18 {
			out = append(out, 0)
		}
		out = resp.AppendTo(out)
		binary.BigEndian.PutUint32(out, uint32(len(out)-4))
		if _, err := conn.Write(out); err != nil {
			return
		}
	}
}

// respond returns the response to req, or nil to close the connection.
func (f *flakyBroker) respond(req kmsg.Request) kmsg.Response {
	resp := req.ResponseKind()
	switch r := resp.(type) {
	case *kmsg.ApiVersionsResponse:
		for _, k := range []struct{ key, maxVersion int16 }{{0, 12}, {3, 12}, {18, 3}, {22, 4}} {
			r.ApiKeys = append(r.ApiKeys, kmsg.ApiVersionsResponseApiKey{
				ApiKey:     k.key,
				MaxVersion: k.maxVersion,
			})
		}
	case *kmsg.InitProducerIDResponse:
		r.ProducerID = 1
	case *kmsg.MetadataResponse:
		host, port, _ := net.SplitHostPort(f.addr)
		b := kmsg.NewMetadataResponseBroker()
		b.NodeID, b.Host = 1, host
		fmt.Sscan(port, &b.Port)
		r.Brokers = append(r.Brokers, b)
		p := kmsg.NewMetadataResponseTopicPartition()
		p.Leader = 1
		t := kmsg.NewMetadataResponseTopic()
		t.Topic, t.TopicID, t.Partitions = kmsg.StringPtr("t"), flakyTopicID,
			append(t.Partitions, p)
		r.Topics = append(r.Topics, t)
	case *kmsg.ProduceResponse:
		code, ok := f.produce(req.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records)
		if !ok {
			return nil
		}
		p := kmsg.NewProduceResponseTopicPartition()
		p.ErrorCode = code
		t := kmsg.NewProduceResponseTopic()
		t.Topic, t.Partitions = "t", append(t.Partitions, p)
		r.Topics = append(r.Topics, t)
	}
	return resp
}

func (f *flakyBroker) produce(records []byte) (code int16, ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	kind := f.fail()
	if kind != faultNone {
		f.faults++
	}
	switch kind {
	case faultNotLeader:
		return kerr.NotLeaderForPartition.Code, true
	case faultInvalid:
		return kerr.InvalidRecord.Code, true
	case faultDropBefore:
		return 0, false
	}
	b, _, err := record.Next(records)
	if err != nil || b.CheckCRC() != nil {
		return kerr.CorruptMessage.Code, true
	}
	switch seq := b.BaseSequence(); {
	case b.ProducerID() >= 0 && seq < f.sequence:
		code = kerr.DuplicateSequenceNumber.Code
	case b.ProducerID() >= 0 && seq > f.sequence:
		code = kerr.OutOfOrderSequenceNumber.Code
	default:
		f.sequence += b.Count()
		var d decoder
		_ = d.decode(batches{end: -1, records: records}, func(r *Record) error {
			f.log = append(f.log, string(r.Value))
			return nil
		})
	}
	return code, kind != faultDropAfter
}

// sendRecords sends n records, several per batch, to the flaky broker.
func sendRecords(t *testing.T, f *flakyBroker, n int, idempotent bool, deadline time.Duration) (acked int, err error) {
	t.Helper()
	var input strings.Builder
	for i := range n {
		fmt.Fprint(&input, "value-", i, "\n")
	}
	plan := newPlan()
	plan.BatchBytes = 600
	plan.Idempotent = idempotent
	plan.Deadline = deadline
	return runPipeline(t, newConnect(f.addr), plan, input.String())
}

// TestSendExactlyOnceInOrder fails one request in four. An idempotent producer must write each record once, in
// order.
func TestSendExactlyOnceInOrder(t *testing.T) {
	rnd := rand.New(rand.NewPCG(11, 12))
	faultsLeft := 25 // each fault costs a backoff
	f := startFlakyBroker(t, func() fault {
		if faultsLeft == 0 || rnd.IntN(4) > 0 {
			return faultNone
		}
		faultsLeft--
		return faultNotLeader + fault(rnd.IntN(3))
	})
	const n = 5000
	acked, err := sendRecords(t, f, n, true, 30*time.Second)
	if err != nil || acked != n {
		t.Fatalf("%d of %d acknowledged, %v", acked, n, err)
	}
	checkLog(t, f, n)
	if f.faults < 15 {
		t.Errorf("only %d faults", f.faults)
	}
}

func checkLog(t *testing.T, f *flakyBroker, n int) {
	t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	for i, v := range f.log {
		if v != fmt.Sprint("value-", i) {
			t.Fatalf("offset %d holds %s", i, v)
		}
	}
	if len(f.log) != n {
		t.Fatalf("%d records kept; want %d", len(f.log), n)
	}
}

// TestSendOneInFlight checks that order is preserved without sequence numbers, provided that rejected batches were
// not appended.
func TestSendOneInFlight(t *testing.T) {
	faultsLeft := 5
	f := startFlakyBroker(t, func() fault {
		if faultsLeft == 0 {
			return faultNone
		}
		faultsLeft--
		return faultNotLeader
	})
	if acked, err := sendRecords(t, f, 500, false, 30*time.Second); err != nil || acked != 500 {
		t.Fatalf("%d acknowledged, %v", acked, err)
	}
	checkLog(t, f, 500)
}

func TestSendGivesUp(t *testing.T) {
	f := startFlakyBroker(t, func() fault { return faultNotLeader })
	_, err := sendRecords(t, f, 10, true, 300*time.Millisecond)
	if !errors.Is(err, kerr.NotLeaderForPartition) ||
		!strings.Contains(err.Error(), "gave up after 300ms") {
		t.Errorf("got %v", err)
	}
}

func TestSendFatal(t *testing.T) {
	f := startFlakyBroker(t, func() fault { return faultNone })
	// Simulate an earlier producer, so that our batches look like duplicates and then like a gap.
	f.sequence = 100
	_, err := sendRecords(t, f, 10, true, time.Second)
	if err != nil {
		t.Errorf("duplicates must not fail: %v", err)
	}
	f.mu.Lock()
	f.sequence = -100
	f.mu.Unlock()
	if _, err = sendRecords(t, f, 10, true, time.Second); !errors.Is(err,
		kerr.OutOfOrderSequenceNumber) {
		t.Errorf("sequence gap before the first batch means data loss: got %v, want OUT_OF_ORDER_SEQUENCE_NUMBER", err)
	}
}

// TestSendLeavesNoGap checks that the records after a rejected batch are not sent, although the broker would take them.
func TestSendLeavesNoGap(t *testing.T) {
	requests := 0
	f := startFlakyBroker(t, func() fault {
		requests++
		if requests == 3 {
			return faultInvalid
		}
		return faultNone
	})
	acked, err := sendRecords(t, f, 2*roundMaxRecords, false, time.Minute)
	if !errors.Is(err, kerr.InvalidRecord) || !strings.HasPrefix(err.Error(), "t-0: ") || acked == 0 {
		t.Errorf("%d acknowledged, %v", acked, err)
	}
	checkLog(t, f, acked)
}

func TestSendGivesUpOnStoppedBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, connect := startBroker(t, 1)
		p, err := OpenPipeline(t.Context(), connect, newPlan())
		if err != nil {
			t.Fatal(err)
		}
		defer p.Close()
		b.Stop()
		err = p.Run(t.Context(), []io.Reader{strings.NewReader("a")}, []string{"test"})
		if err == nil || !strings.Contains(err.Error(), "gave up after 30s") || !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("got %v", err)
		}
	})
}

// TestProduceRoundTrip produces random records with each codec, and consumes them.
func TestProduceRoundTrip(t *testing.T) {
	for _, codec := range []string{"none", "gzip", "snappy", "lz4", "zstd"} {
		t.Run(codec, func(t *testing.T) {
			_, connect := startBroker(t, 1)
			want := randomRecords(rand.New(rand.NewPCG(1, 2)), 500) // Their old timestamps must not make them expire.
			var input []byte
			for _, r := range want {
				input, _ = AppendJSON(input, newConsumed(r))
			}
			plan := newPlan()
			plan.Parser.Syntax, plan.AllowsExpired = SyntaxRecords, true
			plan.Codec, _ = ParseCodec(codec, 0)
			if _, err := runPipeline(t, connect, plan, string(input)); err != nil {
				t.Fatal(err)
			}
			sink := &testSink{onWrite: func(r *Record) error {
				checkRecord(t, r, want[r.Offset])
				return nil
			}}
			if err := runConsumer(t.Context(), connect, newConsumeOptions(), sink); err != nil || len(sink.flushed) != len(want) {
				t.Errorf("consumed %d records, %v", len(sink.flushed), err)
			}
		})
	}
}

// TestProduceAtSizeLimit checks that batches never exceed the topic's limit, and that a record that fills one exactly
// is accepted, even if it is incompressible.
func TestProduceAtSizeLimit(t *testing.T) {
	for _, limit := range []int{150, 512, 2000, 20_000, 2 << 20} {
		t.Run(fmt.Sprint(limit), func(t *testing.T) {
			b, connect := startBroker(t, 1)
			b.CreateTopic("limited", 1, jockotest.TopicConfig("max.message.bytes", fmt.Sprint(limit)))
			rnd := rand.New(rand.NewPCG(1, 2))
			largest := make([]byte, limit)
			for i := range largest {
				largest[i] = byte('\n' + 1 + rnd.IntN(200))
			}
			for len(buildBatch(record.None, kgo.Record{Value: largest})) > limit {
				largest = largest[1:]
			}
			// kgo overestimates batches until it has had a response, so the large record ends a first round.
			lines := []string{"first", string(largest)}
			for range min(limit, 5000) {
				lines = append(lines, strings.Repeat("x", rnd.IntN(60)))
			}
			lines = append(lines, string(largest[4:]), string(largest), string(largest)+"x", "not sent")
			for _, codec := range []string{"none", "lz4"} {
				plan := newPlan()
				plan.Topic = "limited"
				plan.Codec, _ = ParseCodec(codec, 0)
				acked, err := runPipeline(t, connect, plan, strings.Join(lines, "\n"))
				want := fmt.Sprintf("test, line %d: record %[1]d is %d bytes, above the limit of %d", len(lines)-1, limit+1, limit)
				if acked != len(lines)-2 || !errors.Is(err, kerr.MessageTooLarge) || !strings.HasPrefix(err.Error(), want) {
					t.Errorf("%s: %d of %d acknowledged, %v", codec, acked, len(lines), err)
				}
			}
		})
	}
}

func TestProduceRejectsOverflowingTimestamp(t *testing.T) {
	_, connect := startBroker(t, 1)
	plan := newPlan()
	plan.Parser.Syntax = SyntaxRecords
	_, err := runPipeline(t, connect, plan, `{"value":"a","timestamp":1700000000000000}`)
	if err == nil || !strings.Contains(err.Error(), "record 1 has timestamp 1700000000000000") {
		t.Errorf("got %v", err)
	}
}

// TestProducePartitions checks that an explicit partition is used, and that a long input without keys is spread evenly.
func TestProducePartitions(t *testing.T) {
	_, connect := startBroker(t, 3)
	plan := newPlan()
	plan.BatchBytes = 2000
	if _, err := runPipeline(t, connect, plan, strings.Repeat("x\n", 30_000)); err != nil {
		t.Fatal(err)
	}
	plan.Parser.Partition = 2
	if _, err := runPipeline(t, connect, plan, "a\na\na"); err != nil {
		t.Fatal(err)
	}
	counts := map[string]int{}
	err := runConsumer(t.Context(), connect, newConsumeOptions(), &testSink{onWrite: func(r *Record) error {
		counts[fmt.Sprint(string(r.Value), r.partition)]++
		return nil
	}})
	if err != nil || counts["a2"] != 3 || min(counts["x0"], counts["x1"], counts["x2"]) < 9500 {
		t.Errorf("got %v, %v", counts, err)
	}
}

// readValues returns the values of the topic "t".
func readValues(t *testing.T, connect Connect) (values []string) {
	t.Helper()
	err := runConsumer(t.Context(), connect, newConsumeOptions(), &testSink{onWrite: func(r *Record) error {
		values = append(values, string(r.Value))
		return nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	return values
}

// Records that are larger than a full batch keep their place, although nothing is acknowledged.
func TestOrderWithoutAcknowledgements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := jockotest.Start(t)
		b.CreateTopic("t", 1, jockotest.TopicConfig("max.message.bytes", "5000000"))
		var produceConnections atomic.Int32
		connect := newConnect(b.Addr(), kgo.Dialer(b.Dial))
		var lines []string
		for i := range 12 {
			lines = append(lines, fmt.Sprint(i, strings.Repeat("x", []int{5000, 5000, 1_100_000}[i%3])))
		}
		plan := newPlan()
		plan.Acks = 0
		plan.Idempotent = false
		counting := newConnect(b.Addr(), kgo.Dialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := b.Dial(ctx, network, addr)
			return &produceDetector{Conn: conn, count: &produceConnections}, err
		}))
		if _, err := runPipeline(t, counting, plan, strings.Join(lines, "\n")); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if got := readValues(t, connect); !slices.Equal(got, lines) || produceConnections.Load() != 1 {
			t.Errorf("got %d records from %d connections, want %d in order from one", len(got), produceConnections.Load(), len(lines))
		}
	})
}

// produceDetector adds one to count if a Produce request is written to it.
type produceDetector struct {
	net.Conn
	count *atomic.Int32
	seen  bool
}

func (c *produceDetector) Write(request []byte) (int, error) {
	if !c.seen && kmsg.Key(binary.BigEndian.Uint16(request[4:])) == kmsg.Produce {
		c.seen = true
		c.count.Add(1)
	}
	return c.Conn.Write(request)
}

// A round is larger than the broker's limit on a request, which a single batch is not.
func TestSmallRequestLimit(t *testing.T) {
	for name, test := range map[string]struct {
		requestLimit, batchLimit string
		acks                     int16
	}{
		"default batches":            {"2000000", "1048588", 1},
		"limits close together":      {"200000", "190000", 1},
		"no acks":                    {"200000", "190000", 0},
		"no acks, large topic limit": {"2000000", "10000000", 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := jockotest.Start(t, jockotest.Config("socket.request.max.bytes", test.requestLimit))
				b.CreateTopic("t", 30, jockotest.TopicConfig("max.message.bytes", test.batchLimit))
				const count = 3000
				var input strings.Builder
				for i := range count {
					fmt.Fprintf(&input, "%d:%s\n", i, strings.Repeat("x", 1000))
				}
				plan := newPlan()
				plan.Parser.KeyDelimiter = []byte(":")
				plan.Acks = test.acks
				plan.Idempotent = false
				connect := newConnect(b.Addr(), kgo.Dialer(b.Dial))
				_, err := runPipeline(t, connect, plan, input.String())
				synctest.Wait()
				if stored := len(readValues(t, connect)); err != nil || stored != count {
					t.Errorf("%d of %d stored, %v", stored, count, err)
				}
			})
		})
	}
}
