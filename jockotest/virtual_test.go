package jockotest_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/jockotest"
)

// An hour of retention passes in virtual time, and no record is deleted before it has.
func TestRetentionInVirtualTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := jockotest.Start(t)
		b.CreateTopic("t", 1, jockotest.TopicConfig("retention.ms", "3600000"))
		cl := client(t, b)
		if err := cl.ProduceSync(t.Context(), record("v")).FirstErr(); err != nil {
			t.Fatal(err)
		}
		for _, step := range []struct {
			sleep time.Duration
			start int64
		}{{59 * time.Minute, 0}, {7 * time.Minute, 1}} { // retention is checked every five minutes
			time.Sleep(step.sleep)
			offsets, err := kadm.NewClient(cl).ListStartOffsets(t.Context(), "t")
			if got := offsets["t"][0].Offset; err != nil || got != step.start {
				t.Fatalf("got log start offset %d and error %v, want %d", got, err, step.start)
			}
		}
	})
}

// A member that can no longer reach the broker is removed when its session times out.
func TestSessionTimeoutInVirtualTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := jockotest.Start(t)
		b.CreateTopic("t", 1)
		connected, disconnect := context.WithCancel(t.Context())
		dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
			if connected.Err() != nil {
				return nil, syscall.ENETUNREACH
			}
			conn, err := b.Dial(ctx, network, addr)
			if err == nil {
				context.AfterFunc(connected, func() { conn.Close() })
			}
			return conn, err
		}
		client(t, b, kgo.Dialer(dial), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit(),
			kgo.SessionTimeout(10*time.Minute))
		adm := kadm.NewClient(client(t, b))
		expectMembers := func(want int) {
			t.Helper()
			groups, err := adm.DescribeGroups(t.Context(), "g")
			if got := len(groups["g"].Members); err != nil || got != want {
				t.Fatalf("got %d members and error %v, want %d", got, err, want)
			}
		}
		time.Sleep(time.Minute)
		expectMembers(1)
		disconnect()
		time.Sleep(9 * time.Minute)
		expectMembers(1)
		time.Sleep(time.Minute + time.Second)
		expectMembers(0)
	})
}

// Bubbles share the process's pools, so a pooled object must not hold a channel or timer of the bubble that made it.
func TestBubblesShareNothing(t *testing.T) {
	t.Parallel()
	useCodecs := func(t *testing.T) {
		b := jockotest.Start(t)
		for i, codec := range []kgo.CompressionCodec{
			kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression(),
		} {
			cl := client(t, b, kgo.ProducerBatchCompression(codec))
			for _, stored := range []string{"gzip", "snappy", "lz4", "zstd"} {
				topic := fmt.Sprint(stored, i)
				b.CreateTopic(topic, 1, jockotest.TopicConfig("compression.type", stored))
				r := &kgo.Record{Topic: topic, Value: []byte(strings.Repeat("compressible ", 100))}
				if err := cl.ProduceSync(t.Context(), r).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	for range 2 {
		t.Run("bubbles", func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, useCodecs)
			synctest.Test(t, useCodecs)
		})
	}
	t.Run("real time", func(t *testing.T) {
		t.Parallel()
		useCodecs(t)
	})
}

// Every fault can last for minutes of virtual time while clients use TLS and SASL.
func TestSecureClusterInVirtualTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := jockotest.StartCluster(t, 3, jockotest.TLS(), jockotest.User("alice", "secret"),
			jockotest.Authorizer("User:alice"), jockotest.Config("connections.max.idle.ms", "30000"))
		c.CreateTopic("t", 3)
		secure := []kgo.Opt{kgo.Dialer(c.TLSDialer(c.TLSConfig())), kgo.SASL(mechanisms("alice", "secret")[0])}
		cl := client(t, c.Brokers[0], append(secure, kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))...)
		written := 0
		write := func() {
			t.Helper()
			for range 3 {
				if err := cl.ProduceSync(t.Context(), record("v")).FirstErr(); err != nil {
					t.Fatal(err)
				}
				written++
			}
		}
		write()
		for _, fault := range faults {
			fault.begin(c.Brokers[1])
			write()
			c.CreateTopic(fault.name, 1, jockotest.ReplicationFactor(2))
			time.Sleep(time.Minute)
			fault.end(c.Brokers[1])
			time.Sleep(settleTime)
			write()
		}
		readAll(t, c.Brokers[1], "t", written, secure...)
	})
}

// A standalone broker in a directory restarts on the in-memory network too.
func TestSecureBrokerInVirtualTime(t *testing.T) {
	t.Parallel()
	for name, storage := range map[string][]jockotest.Option{"memory": nil, "directory": {jockotest.Dir(t.TempDir())}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := jockotest.Start(t, append(storage, jockotest.TLS(), jockotest.User("alice", "secret"))...)
				secure := []kgo.Opt{
					kgo.SeedBrokers(b.Addr()), kgo.Dialer(b.TLSDialer(b.TLSConfig())),
					kgo.SASL(mechanisms("alice", "secret")[1]),
				}
				produceAndConsume(t, "before", secure...)
				b.Stop()
				time.Sleep(365 * 24 * time.Hour) // the certificates must outlast this
				b.Start()
				produceAndConsume(t, "after", secure...)
			})
		})
	}
}

// The option works in real time too, and the address is not one of the operating system.
func TestInMemoryNetwork(t *testing.T) {
	t.Parallel()
	b := jockotest.Start(t, jockotest.InMemoryNetwork())
	produceConsume(t, b, 10)
	conn, err := b.Dial(t.Context(), "tcp", b.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, isSocket := conn.(syscall.Conn); isSocket {
		t.Error("Dial returned a socket")
	}
	b.Kill()
	if _, err := conn.Read(make([]byte, 1)); err == nil {
		t.Error("a connection survived the kill")
	}
	if _, err := b.Dial(t.Context(), "tcp", b.Addr()); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("dialing a killed broker: got %v, want a refused connection", err)
	}
	b.Start()
	consume(t, b, 10)
}

// Ending one broker's isolation must not reconnect another.
func TestRejoinKeepsOthersIsolated(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := jockotest.StartCluster(t, 3)
		c.Brokers[1].Isolate()
		c.Brokers[2].Isolate()
		c.Brokers[2].Rejoin()
		c.Brokers[0].Kill()
		time.Sleep(settleTime)
		if failure := fatalMessage(t, func(tb testing.TB) {
			if _, err := kadm.NewClient(client(tb, c.Brokers[2])).CreateTopic(testContext(tb), 1, 1, nil, "t"); err != nil {
				tb.Fatalf("%v", err)
			}
		}); failure == "" {
			t.Error("an isolated broker was part of a majority")
		}
	})
}
