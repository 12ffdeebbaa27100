package node

import (
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"net"
	"runtime"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/base/pool"
	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
)

// requestLoop sends the same request repeatedly over one connection without allocating.
type requestLoop struct {
	testing.TB
	conn    net.Conn
	key     protocol.Key
	version int16
	m       protocol.Message
	next    func() // if set, modifies m between requests
	header  protocol.RequestHeader
	e       *protocol.Encoder
	rsp     []byte
}

func newRequestLoop(t testing.TB, addr string, key protocol.Key, version int16,
	m protocol.Message,
) *requestLoop {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	client := "allocations"
	return &requestLoop{
		TB: t, conn: conn, key: key, version: version, m: m, e: protocol.NewEncoder(),
		rsp: make([]byte, 64<<10),
		header: protocol.RequestHeader{
			Key: key, Version: version, CorrelationID: 7,
			ClientID: &client,
		},
	}
}

// roundTrip sends the request and returns the response without its size prefix.
func (x *requestLoop) roundTrip() []byte {
	x.e.Reset()
	at := x.e.Reserve(4)
	x.header.Encode(x.e)
	x.m.Encode(x.e, x.version)
	x.e.PatchInt32(at, int32(x.e.Size()-4))
	if _, err := x.conn.Write(x.e.Bytes()); err != nil {
		x.Fatal(err)
	}
	if _, err := io.ReadFull(x.conn, x.rsp[:4]); err != nil {
		x.Fatal(err)
	}
	n := binary.BigEndian.Uint32(x.rsp)
	if _, err := io.ReadFull(x.conn, x.rsp[:n]); err != nil {
		x.Fatal(err)
	}
	if x.next != nil {
		x.next()
	}
	return x.rsp[:n]
}

// check sends the request once and verifies that it succeeds.
func (x *requestLoop) check() protocol.Message {
	x.Helper()
	d := protocol.NewDecoder(x.roundTrip())
	if _, err := protocol.DecodeResponseHeader(d, x.key, x.version); err != nil {
		x.Fatal(err)
	}
	m := x.key.NewResponse()
	if err := m.Decode(d, x.version); err != nil {
		x.Fatal(err)
	}
	switch m := m.(type) {
	case *protocol.ProduceResponse:
		if c := m.Responses[0].PartitionResponses[0].ErrorCode; c != 0 {
			x.Fatal(protocol.Error(c))
		}
	case *protocol.FetchResponse:
		p := m.Responses[0].Partitions[0]
		if p.ErrorCode != 0 || p.Records.Size() == 0 {
			x.Fatalf("fetched %d bytes, %v", p.Records.Size(), protocol.Error(p.ErrorCode))
		}
	}
	return m
}

// measureAllocs returns the process-wide allocations per request.
func (x *requestLoop) measureAllocs(n int) (allocs, bytes float64) {
	for range 200 {
		x.roundTrip() // warm up pools and buffers
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range n {
		x.roundTrip()
	}
	runtime.ReadMemStats(&after)
	return float64(after.Mallocs-before.Mallocs) / float64(n),
		float64(after.TotalAlloc-before.TotalAlloc) / float64(n)
}

// produceRequest returns a request that writes 10 records of 100 bytes to partition 0.
func produceRequest(id protocol.UUID) *protocol.ProduceRequest {
	b := record.NewBuilder(record.None, 0)
	for range 10 {
		b.Append(time.Now().UnixMilli(), nil, make([]byte, 100))
	}
	return &protocol.ProduceRequest{
		Acks: -1, TimeoutMs: 30_000,
		TopicData: []protocol.ProduceRequestTopicProduceData{{
			TopicId: id, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Records: b.Build()}},
		}},
	}
}

// fetchRequest returns a request that reads one batch of partition 0 at offset.
func fetchRequest(id protocol.UUID, offset int64) *protocol.FetchRequest {
	rq := &protocol.FetchRequest{}
	rq.Default()
	rq.SessionEpoch = -1
	rq.MaxWaitMs, rq.MinBytes, rq.MaxBytes = 500, 1, 1<<20
	p := protocol.FetchRequestFetchPartition{}
	p.Default()
	p.FetchOffset, p.PartitionMaxBytes = offset, 1000
	rq.Topics = []protocol.FetchRequestFetchTopic{{
		TopicId:    id,
		Partitions: []protocol.FetchRequestFetchPartition{p},
	}}
	return rq
}

// runAllocNode starts a node on a real disk. Its tail cache is small, so it fills up and starts releasing frames
// quickly.
func runAllocNode(t testing.TB, extra config.Map) (*runningNode, protocol.UUID) {
	t.Helper()
	cfg := config.Map{"log.dirs": t.TempDir(), "log.tail.cache.bytes": "65536"}
	maps.Copy(cfg, extra)
	n := run(t, Env{FS: vfs.OSWithSpareSpace()}, cfg)
	produce(t, client(t, n), "t", 0, 1)
	return n, n.store.Image().Topic("t").ID
}

// startSession switches the fetch to an incremental session that rereads the same batch.
func (x *requestLoop) startSession() {
	x.Helper()
	rq := x.m.(*protocol.FetchRequest)
	rq.SessionEpoch = 0
	rq.SessionId = x.check().(*protocol.FetchResponse).SessionId
	x.next = func() { rq.SessionEpoch++ }
	x.next()
}

// TestAllocationsPerRequest limits what one request may allocate from socket to log and back. The limits are
// slightly above the measured values; lower them when those improve.
func TestAllocationsPerRequest(t *testing.T) {
	if raceEnabled || pool.On {
		t.Skip("the race detector and poisoning both distort allocation counts")
	}
	t.Run("waiting for the disk", func(t *testing.T) {
		n, id := runAllocNode(t, nil)
		p := newRequestLoop(t, n.Addr(), protocol.Produce, 13, produceRequest(id))
		p.check()
		checkAllocs(t, p, "produce", maxDurableProduceAllocs, maxDurableProduceBytes)
	})
	t.Run("without authorizer", func(t *testing.T) {
		n, id := runAllocNode(t, config.Map{"log.write.caching": "true"})
		checkHotPathAllocs(t, n, id)
	})
	t.Run("with ACL", func(t *testing.T) {
		n, id := runAllocNode(t, config.Map{
			"authorizer.class.name": config.StandardAuthorizer, "allow.everyone.if.no.acl.found": "true", "log.write.caching": "true",
		})
		newRequestLoop(t, n.Addr(), protocol.CreateAcls, 3, &protocol.CreateAclsRequest{
			Creations: []protocol.CreateAclsRequestAclCreation{{
				ResourceType: int8(auth.Topic), ResourceName: "t", ResourcePatternType: int8(acl.Prefixed),
				Principal: "User:ANONYMOUS", Host: "127.0.0.0/8", Operation: int8(auth.All), PermissionType: int8(acl.Allow),
			}},
		}).check()
		if n.store.Image().ACLCount() != 1 {
			t.Fatal("ACL not created")
		}
		checkHotPathAllocs(t, n, id)
	})
}

func checkHotPathAllocs(t *testing.T, n *runningNode, id protocol.UUID) {
	p := newRequestLoop(t, n.Addr(), protocol.Produce, 13, produceRequest(id))
	p.check()
	checkAllocs(t, p, "produce", maxProduceAllocs, maxProduceBytes)

	last := int64(n.dirs.Logs()[0].End()) - 10
	tail := newRequestLoop(t, n.Addr(), protocol.Fetch, 17, fetchRequest(id, last))
	tail.startSession()
	checkAllocs(t, tail, "fetch in a session, from the ring", maxFetchAllocs, maxFetchBytes)
	cold := newRequestLoop(t, n.Addr(), protocol.Fetch, 17, fetchRequest(id, 10))
	cold.startSession()
	checkAllocs(t, cold, "fetch in a session, from the file", maxFetchAllocs, maxFetchBytes)
	plain := newRequestLoop(t, n.Addr(), protocol.Fetch, 17, fetchRequest(id, last))
	plain.check()
	checkAllocs(t, plain, "fetch outside a session", maxFullFetchAllocs, maxFullFetchBytes)
}

const (
	maxProduceAllocs, maxProduceBytes     = 0.5, 128
	maxFetchAllocs, maxFetchBytes         = 0.5, 256
	maxFullFetchAllocs, maxFullFetchBytes = 12, 1300

	maxDurableProduceAllocs, maxDurableProduceBytes = 11, 1500
)

func checkAllocs(t *testing.T, x *requestLoop, name string, maxAllocs, maxBytes float64) {
	t.Helper()
	allocs, bytes := x.measureAllocs(2000)
	x.check()
	t.Logf("%s: %.2f allocations, %.0f bytes per request", name, allocs, bytes)
	if allocs > maxAllocs || bytes > maxBytes {
		t.Errorf("%s: exceeded the limit of %v allocations or %v bytes", name, maxAllocs, maxBytes)
	}
}

func BenchmarkProduce(b *testing.B) {
	n, id := runAllocNode(b, nil)
	x := newRequestLoop(b, n.Addr(), protocol.Produce, 13, produceRequest(id))
	b.ReportAllocs()
	for b.Loop() {
		x.roundTrip()
	}
}

func BenchmarkFetch(b *testing.B) {
	n, id := runAllocNode(b, nil)
	for _, session := range []bool{true, false} {
		b.Run(fmt.Sprintf("session=%t", session), func(b *testing.B) {
			x := newRequestLoop(b, n.Addr(), protocol.Fetch, 17, fetchRequest(id, 0))
			if session {
				x.startSession()
			}
			b.ReportAllocs()
			for b.Loop() {
				x.roundTrip()
			}
		})
	}
}
