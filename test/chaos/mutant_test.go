package chaos

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/test/tier"
)

// TestMutatedRequests sends malformed requests of every API and version while a healthy client runs.
func TestMutatedRequests(t *testing.T) {
	tier.Integration(t)
	d := 8 * time.Second
	if testing.Short() {
		d = 2 * time.Second
	}
	runMutatedRequests(t, d, 1)
}

// TestMutantCampaign is the long form of TestMutatedRequests.
func TestMutantCampaign(t *testing.T) {
	if *inputFlag == 0 {
		t.Skip("campaign: -faults.input=5m")
	}
	runMutatedRequests(t, *inputFlag, *SeedFlag)
}

func runMutatedRequests(t *testing.T, d time.Duration, seed uint64) {
	p := NewProcess(t, t.TempDir(), map[string]string{"auto.create.topics.enable": "false"})
	p.Start()
	h := StartHealthyClient(t, p)
	c, err := Connect(TCP(p.Addr))
	Must(t, err)
	var versions protocol.ApiVersionsResponse
	Must(t, c.Call(&protocol.ApiVersionsRequest{
		ClientSoftwareName:    "sim",
		ClientSoftwareVersion: "1",
	}, 3, &versions))
	c.Close()
	Must(t, err)
	before := p.Memory()
	ctx, cancel := context.WithTimeout(context.Background(), d)
	defer cancel()
	var sent, responseBytes atomic.Int64
	var wg sync.WaitGroup
	for i := range uint64(4) {
		m := &Mutator{rnd: rand.New(rand.NewPCG(seed, 10+i)), apis: withoutUnregister(versions.ApiKeys)}
		wg.Go(func() { m.attack(ctx, p.Addr, &sent, &responseBytes) })
	}
	wg.Wait()
	grown := p.Memory() - before
	latencies := h.Stop()
	if grown > 192<<20 {
		t.Errorf("broker memory grew by %d MiB, want at most 192", grown>>20)
	}
	if worst := percentile(latencies, 99); worst > time.Second {
		t.Errorf("healthy client's p99 latency: got %v, want at most 1s", worst)
	}
	if responseBytes.Load() < sent.Load() { // about one response per ten requests
		t.Errorf("%d mutated requests got only %d response bytes: most were rejected too early", sent.Load(),
			responseBytes.Load())
	}
	t.Logf("%d mutated requests, %d response bytes; healthy client: %d requests, p50 %v, p99 %v; memory grew by %d MiB", sent.Load(), responseBytes.Load(), len(latencies),
		percentile(latencies, 50), percentile(latencies, 99), grown>>20)
}

// TestAbusedConnections opens many misbehaving connections, without SASL, while a healthy client runs.
func TestAbusedConnections(t *testing.T) {
	tier.Integration(t)
	n := 400
	if testing.Short() {
		n = 100
	}
	p := NewProcess(t, t.TempDir(), nil)
	p.Start()
	h := StartHealthyClient(t, p)
	before := p.Memory()
	version := frame(&protocol.ApiVersionsRequest{
		ClientSoftwareName:    "sim",
		ClientSoftwareVersion: "1",
	}, 3, 1)
	kinds := []struct {
		name   string
		send   []byte
		closed bool // at once
	}{
		{"slow-loris", version[:9], false},
		{"partial length prefix", []byte{0, 0}, false},
		{"claims 100 MiB", []byte{0x06, 0x40, 0, 0, 0, 3, 0, 12}, false},
		{"claims 2 GiB", []byte{0x7f, 0xff, 0xff, 0xff, 0, 3, 0, 12}, true},
		{"claims a negative length", []byte{0xff, 0xff, 0xff, 0xff}, true},
		{"speaks HTTP", []byte("GET / HTTP/1.1\r\nHost: x\r\n\r\n"), true},
		{"connects and sends nothing", nil, false},
		{"sends one request and stays idle", version, false},
	}
	var open []net.Conn
	for i := range n {
		k := kinds[i%len(kinds)]
		nc, err := net.DialTimeout("tcp", p.Addr, CallTimeout)
		Must(t, err)
		open = append(open, nc)
		if len(k.send) > 0 {
			_, err = nc.Write(k.send)
			Must(t, err)
		}
		if k.closed {
			_ = nc.SetReadDeadline(time.Now().Add(CallTimeout))
			if _, err := nc.Read(make([]byte, 1)); err == nil ||
				errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("%s: not closed: %v", k.name, err)
			}
		}
	}
	grown := p.Memory() - before
	latencies := h.Stop()
	for _, nc := range open {
		nc.Close()
	}
	if grown > 64<<20 {
		t.Errorf("%d connections used %d MiB, want at most 64", n, grown>>20)
	}
	if worst := percentile(latencies, 99); worst > time.Second {
		t.Errorf("healthy client's p99 latency: got %v, want at most 1s", worst)
	}
	t.Logf("%d connections; healthy client: %d requests, p50 %v, p99 %v; memory grew by %d MiB", n,
		len(latencies),
		percentile(latencies, 50), percentile(latencies, 99), grown>>20)
}

// withoutUnregister removes UnregisterBroker. As in Kafka, it would succeed and make the only broker unusable until
// a restart.
func withoutUnregister(apis []protocol.ApiVersionsResponseApiVersion) []protocol.ApiVersionsResponseApiVersion {
	return slices.DeleteFunc(apis, func(a protocol.ApiVersionsResponseApiVersion) bool {
		return protocol.Key(a.ApiKey) == protocol.UnregisterBroker
	})
}
