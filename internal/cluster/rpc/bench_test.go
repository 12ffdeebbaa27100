package rpc_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// loopback starts transports for nodes 0 to n-1 on real sockets.
func loopback(tb testing.TB, n int) []*rpc.Transport {
	tb.Helper()
	secret, err := rpc.FromSecret([]byte("secret"), "n", time.Now)
	if err != nil {
		tb.Fatal(err)
	}
	transports := make([]*rpc.Transport, n)
	for i := range transports {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			tb.Fatal(err)
		}
		store := metadata.NewStore()
		store.SetSelf(metadata.BrokerID(i))
		transports[i] = rpc.New(rpc.Options{
			Listener: l, Dial: new(net.Dialer).DialContext, Credentials: secret, Store: store,
			Address: func(id metadata.BrokerID) string { return transports[id].Addr().String() },
			Logger:  slog.New(slog.DiscardHandler), Metrics: new(metrics.RPC),
		})
		transports[i].Handle(protocol.Heartbeat, echo)
	}
	for _, p := range transports {
		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan error, 1)
		go func() { ended <- p.Run(ctx) }()
		tb.Cleanup(func() {
			cancel()
			if err := <-ended; err != nil {
				tb.Error(err)
			}
		})
	}
	return transports
}

func BenchmarkCall(b *testing.B) {
	transports := loopback(b, 2)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := transports[0].Call(b.Context(), 1, heartbeat(1)); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkRecords moves records as a follower fetches them.
func BenchmarkRecords(b *testing.B) {
	for _, size := range []int{16 << 10, 128 << 10, 1 << 20} {
		b.Run(fmt.Sprintf("%dKiB", size>>10), func(b *testing.B) {
			transports := loopback(b, 2)
			records := make([]byte, size)
			transports[1].Handle(protocol.Fetch, func(context.Context, metadata.BrokerID, protocol.Message,
			) (protocol.Message, error) {
				resp := protocol.NewFetchResponse()
				resp.Responses = []protocol.FetchResponseFetchableTopicResponse{{
					Partitions: []protocol.FetchResponsePartitionData{{
						Records: protocol.Records{{Bytes: records, Len: int64(size)}},
					}},
				}}
				return resp, nil
			})
			b.SetBytes(int64(size))
			var before, after syscall.Rusage
			_ = syscall.Getrusage(syscall.RUSAGE_SELF, &before)
			for b.Loop() {
				reply, err := transports[0].Call(b.Context(), 1, protocol.NewFetchRequest())
				if err != nil {
					b.Fatal(err)
				}
				reply.Frame.Release()
			}
			_ = syscall.Getrusage(syscall.RUSAGE_SELF, &after)
			spent := after.Utime.Nano() + after.Stime.Nano() - before.Utime.Nano() - before.Stime.Nano()
			b.ReportMetric(float64(spent)/float64(size)/float64(b.N), "cpu-s/GB")
		})
	}
}

func BenchmarkHandshake(b *testing.B) {
	transports := loopback(b, 2)
	for b.Loop() {
		if err := transports[0].Probe(b.Context(), transports[1].Addr().String()); err != nil {
			b.Fatal(err)
		}
	}
}
