package jockotest_test

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"github.com/travisjeffery/jocko/jockotest"
)

// No broker goroutine may outlive the tests. The exception is memberlist, which does not wait for in-flight probes
// and state exchanges; they end on their own within seconds.
func TestMain(m *testing.M) {
	const gossip = "github.com/hashicorp/memberlist.(*Memberlist)."
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction(gossip+"triggerFunc"),
		goleak.IgnoreAnyFunction(gossip+"pushPullTrigger"),
		goleak.IgnoreAnyFunction(gossip+"handleConn"))
}

// TestFiftyInParallel runs fifty brokers at once, each with its own data in a topic of the same name.
func TestFiftyInParallel(t *testing.T) {
	const brokers = 50
	var started, done sync.WaitGroup
	started.Add(brokers)
	all := make([]*jockotest.Broker, brokers)
	for i := range brokers {
		done.Go(func() {
			b := jockotest.Start(t)
			all[i] = b
			started.Done()
			started.Wait() // produce only when all brokers are running
			ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
			defer cancel()
			cl := client(t, b)
			value := fmt.Sprint("of ", i)
			if err := cl.ProduceSync(ctx, record(value), record(value)).FirstErr(); err != nil {
				t.Errorf("broker %d: %v", i, err)
			}
		})
	}
	done.Wait()
	for i, b := range all {
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		cl := client(t, b, kgo.ConsumePartitions(
			map[string]map[int32]kgo.Offset{"t": {0: kgo.NewOffset().AtStart()}}))
		got := 0
		for got < 2 && ctx.Err() == nil {
			for r := range cl.PollFetches(ctx).RecordsAll() {
				if string(r.Value) != fmt.Sprint("of ", i) {
					t.Fatalf("broker %d has %q", i, r.Value)
				}
				got++
			}
		}
		cancel()
		if got != 2 {
			t.Errorf("broker %d has %d records, want 2", i, got)
		}
	}
}

// Dir stores the data in files that a later broker can use.
func TestDirKeepsTheData(t *testing.T) {
	dir := t.TempDir()
	b := jockotest.Start(t, jockotest.Dir(dir))
	produceConsume(t, b, 10)
	b.Stop()
	b.Stop()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	for _, want := range []string{"t-0", "meta.properties", ".kafka_cleanshutdown", "__raft"} {
		if !strings.Contains(" "+strings.Join(names, " ")+" ", " "+want+" ") {
			t.Errorf("no %s in %v", want, names)
		}
	}
	produced := jockotest.Start(t, jockotest.Dir(dir))
	consume(t, produced, 10)
}

// A config passed to Start takes effect.
func TestConfigReachesTheBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := jockotest.Start(t, jockotest.Config("auto.create.topics.enable", "false"))
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		defer cancel()
		cl := client(t, b, kgo.UnknownTopicRetries(0))
		if err := cl.ProduceSync(ctx, &kgo.Record{
			Topic: "t",
			Value: []byte("v"),
		}).FirstErr(); err == nil {
			t.Error("the topic was auto-created")
		}
	})
}

func TestRestartInMemoryKeepsTheData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := jockotest.Start(t)
		produceConsume(t, b, 100)
		addr := b.Addr()
		b.Restart()
		if b.Addr() != addr {
			t.Errorf("address changed from %s to %s", addr, b.Addr())
		}
		consume(t, b, 100)
	})
}

func record(value string) *kgo.Record { return &kgo.Record{Topic: "t", Value: []byte(value)} }
