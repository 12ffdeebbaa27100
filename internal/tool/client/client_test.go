package client

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/testing/localcluster"
	"github.com/travisjeffery/jocko/internal/testing/virtualnet"
)

// TestOpenTimesOut checks that Open waits until the timeout and calls OnNoResponse once, after a second.
func TestOpenTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, notified := time.Now(), []time.Duration{}
		blockingDialer := kgo.Dialer(func(ctx context.Context, _, _ string) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		})
		_, err := Open(t.Context(), Options{
			Seeds: []string{"broker:9092"}, Timeout: 5 * time.Second, Name: "jocko-test", Version: "1",
			OnNoResponse: func() { notified = append(notified, time.Since(began)) },
		}, blockingDialer)
		var unreachable *UnreachableError
		if !errors.As(err, &unreachable) || time.Since(began) != 5*time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		if len(notified) != 1 || notified[0] != NoResponseDelay {
			t.Errorf("OnNoResponse called at %v", notified)
		}
	})
}

// TestOpenRetries checks that Open retries, and reports the dial error rather than the timeout.
func TestOpenRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		attempts := 0
		errDial := errors.New("no such broker yet")
		_, err := Open(t.Context(), Options{
			Seeds: []string{"broker:9092"}, Timeout: time.Second, Name: "jocko-test", Version: "1",
		}, kgo.Dialer(func(context.Context, string, string) (net.Conn, error) {
			attempts++
			return nil, errDial
		}))
		if !errors.Is(err, errDial) || attempts < 5 {
			t.Errorf("after %d attempts: %v", attempts, err)
		}
	})
}

// crashingConn loses the first request of an API, and then reads EOF, as if its broker had crashed.
type crashingConn struct {
	net.Conn
	key        kmsg.Key
	hasCrashed *atomic.Bool
	isLost     atomic.Bool
}

func (c *crashingConn) Write(frame []byte) (int, error) {
	if kmsg.Key(binary.BigEndian.Uint16(frame[4:])) == c.key && c.hasCrashed.CompareAndSwap(false, true) {
		c.isLost.Store(true)
		return len(frame), nil
	}
	return c.Conn.Write(frame)
}

func (c *crashingConn) Read(b []byte) (int, error) {
	if c.isLost.Load() {
		return 0, io.EOF
	}
	return c.Conn.Read(b)
}

// TestFirstRequestOfConnectionIsRetried checks that a crash is not taken for a TLS or SASL mismatch.
func TestFirstRequestOfConnectionIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := startBroker(t)
		var hasCrashed atomic.Bool
		adm, err := Open(t.Context(), Options{Seeds: cluster.Addrs(), Timeout: time.Minute, Name: "jocko-test", Version: "1"},
			kgo.Dialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
				conn, err := cluster.Dial(ctx, network, addr)
				return &crashingConn{Conn: conn, key: kmsg.CreateTopics, hasCrashed: &hasCrashed}, err
			}))
		if err != nil {
			t.Fatal(err)
		}
		defer adm.Close()
		if _, err := adm.CreateTopic(t.Context(), 1, 1, nil, "t"); err != nil || !hasCrashed.Load() {
			t.Errorf("got error %v and a crash %v, want success despite a crash", err, hasCrashed.Load())
		}
	})
}

// TestOpenKeepsCauseAtDeadline checks that a last attempt that times out does not hide why the others failed. The
// dialer behaves like net.Dialer, which may see that the deadline has passed before the context does.
func TestOpenKeepsCauseAtDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, err := Open(t.Context(), Options{
			Seeds: []string{"broker:9092"}, Timeout: time.Second, Name: "jocko-test", Version: "1",
		}, kgo.Dialer(func(ctx context.Context, _, _ string) (net.Conn, error) {
			if deadline, _ := ctx.Deadline(); time.Until(deadline) <= retryBackoff {
				return nil, &net.OpError{Op: "dial", Err: os.ErrDeadlineExceeded}
			}
			return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
		}))
		if !errors.Is(err, syscall.ECONNREFUSED) || !strings.Contains(err.Error(), "is it running") {
			t.Errorf("got %v, want the refused connection", err)
		}
	})
}

// TestOpenFailsFastOnNonKafkaPeer checks that Open does not retry a peer that speaks another protocol.
func TestOpenFailsFastOnNonKafkaPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		_, err := Open(t.Context(), Options{
			Seeds: []string{"web:80"}, Timeout: time.Second, Name: "jocko-test", Version: "1",
		}, kgo.Dialer(func(context.Context, string, string) (net.Conn, error) {
			conn, web := net.Pipe()
			go func() {
				defer web.Close()
				_, _ = web.Read(make([]byte, 1<<10))
				_, _ = io.WriteString(web, "HTTP/1.1 400 Bad Request\r\n\r\n")
			}()
			return conn, nil
		}))
		want := "web:80 did not send a Kafka response: " +
			"check that it is a Kafka listener, and whether it requires TLS or SASL"
		if err == nil || err.Error() != want || time.Since(began) != 0 {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

func TestOpenSeeds(t *testing.T) {
	_, err := Open(t.Context(), Options{Seeds: []string{"host:many"}, Timeout: time.Second})
	var seeds *SeedError
	if !errors.As(err, &seeds) {
		t.Errorf("got %v", err)
	}
}

// startBroker starts a broker with pairs of config keys and values. It replaces jockotest, which imports this package.
func startBroker(t *testing.T, config ...string) *localcluster.Cluster {
	t.Helper()
	o := localcluster.Options{Nodes: 1, Standalone: true, Config: map[string]string{"admin.listener": ""}}
	for i := 0; i < len(config); i += 2 {
		o.Config[config[i]] = config[i+1]
	}
	if timing.IsVirtual() {
		o.Loopback = virtualnet.New().Host("127.0.0.1")
	}
	cluster, err := localcluster.New(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := cluster.Stop(); err != nil {
			t.Error(err)
		}
	})
	if err := cluster.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	return cluster
}

// connect starts an in-process broker and returns a client for it.
func connect(t *testing.T, config ...string) Client {
	t.Helper()
	c, err := Open(t.Context(), Options{
		Seeds:   startBroker(t, config...).Addrs(),
		Timeout: 10 * time.Second, Name: "jocko-test", Version: "1",
	}, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// fillTopic creates a topic and writes records to one of its partitions.
func fillTopic(t *testing.T, c Client, topic string, partitions, partition int32, records int) {
	t.Helper()
	if _, err := c.CreateTopic(t.Context(), partitions, 1, nil, topic); err != nil {
		t.Fatal(err)
	}
	list := make([]*kgo.Record, records)
	for i := range list {
		list[i] = &kgo.Record{Topic: topic, Partition: partition, Value: []byte("x")}
	}
	if err := c.Wire.ProduceSync(t.Context(), list...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// TestLagAndReset checks a group's lag before and after an offset reset.
func TestLagAndReset(t *testing.T) {
	c, ctx := connect(t), t.Context()
	fillTopic(t, c, "t", 2, 1, 10)
	offsets := kadm.Offsets{}
	offsets.AddOffset("t", 1, 4, -1)
	if err := c.CommitAllOffsets(ctx, "g", offsets); err != nil {
		t.Fatal(err)
	}
	lag := func() int64 {
		groups, failed, err := LookupGroups(ctx, c, []string{"g"})
		if err != nil || len(failed) > 0 {
			t.Fatal(err, failed)
		}
		if err := AddGroupOffsets(ctx, c, groups); err != nil {
			t.Fatal(err)
		}
		lags := LagsBy("group", groups)
		if len(lags) != 1 || lags[0].Lag == nil {
			t.Fatalf("got %+v", lags)
		}
		return *lags[0].Lag
	}
	if got := lag(); got != 6 {
		t.Errorf("got lag %d, want 6", got)
	}
	groups, _, err := LookupGroups(ctx, c, []string{"g"})
	if err != nil {
		t.Fatal(err)
	}
	r := Resetter{Adm: c, Group: "g", Target: ResetTarget{Kind: ResetShiftBy, N: 5}}
	plan, err := r.Run(ctx, &groups[0], nil, PlanReset)
	if err != nil || len(plan) != 1 || plan[0].Offset != 9 || plan[0].Result != "planned" {
		t.Errorf("planned %+v, %v", plan, err)
	}
	if got := lag(); got != 6 {
		t.Errorf("got lag %d after a dry run, want 6", got)
	}
	plan, err = r.Run(ctx, &groups[0], nil, ExecuteReset)
	if err != nil || plan[0].Result != "reset" || lag() != 1 {
		t.Errorf("reset %+v, %v", plan, err)
	}
}

// TestTrim checks that planning changes nothing and that a trim advances the log start offset.
func TestTrim(t *testing.T) {
	c, ctx := connect(t), t.Context()
	fillTopic(t, c, "t", 2, 0, 10)
	partitions := map[string][]int32{"t": {0, 1}}
	plan, err := PlanTrims(ctx, c, partitions, TrimPoint{At: AtLatest})
	if err != nil || len(plan) != 2 || plan[0].Before != 10 || plan[1].Before != 0 {
		t.Fatalf("planned %+v, %v", plan, err)
	}
	plan, err = PlanTrims(ctx, c, partitions, TrimPoint{At: 3, Absolute: true})
	if err != nil {
		t.Fatal(err)
	}
	failed, err := ExecuteTrims(ctx, c, plan)
	if err != nil || plan[0].Start != 3 || plan[0].Result != "trimmed" ||
		plan[1].Result != "failed" || !errors.Is(failed, kerr.OffsetOutOfRange) {
		t.Errorf("got %+v, %v, %v", plan, failed, err)
	}
	starts, err := c.ListStartOffsets(ctx, "t")
	if o, _ := starts.Lookup("t", 0); err != nil || o.Offset != 3 {
		t.Errorf("got log start offset %d (error %v), want 3", o.Offset, err)
	}
}

// TestKnownTransactionIsNotHanging checks that an open transaction known to its coordinator is not reported.
func TestKnownTransactionIsNotHanging(t *testing.T) {
	c, ctx := connect(t), t.Context()
	fillTopic(t, c, "t", 1, 0, 1)
	producer, err := kgo.NewClient(kgo.SeedBrokers(c.Wire.OptValue(kgo.SeedBrokers).([]string)...),
		kgo.TransactionalID("x"), kgo.DefaultProduceTopic("t"))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	if err := producer.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := producer.ProduceSync(ctx, kgo.StringRecord("v")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	scope := PartitionScope{Topic: "t", Partition: -1, Broker: -1}
	later := time.Now().Add(time.Hour).UnixMilli()
	hanging, err := FindHanging(ctx, c, scope, later)
	if err != nil || len(hanging) != 0 {
		t.Errorf("hanging: %+v, %v", hanging, err)
	}
	responses, err := DescribeProducers(ctx, c, map[string][]int32{"t": {0}}, -1)
	if err != nil {
		t.Fatal(err)
	}
	if open, err := openTransactions(responses, later); err != nil || len(open) != 1 {
		t.Errorf("open: %+v, %v", open, err)
	}
}
