package interop

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/test/ports"
)

func javaTransactions(t *testing.T, addrs string) transactor {
	return processTransactions{javaClient(t, addrs)}
}

func franzTransactionsOf(_ *testing.T, addrs string) transactor { return franzTransactions{addrs} }

func saramaTransactionsOf(_ *testing.T, addrs string) transactor {
	return saramaTransactions{saramaClient{addrs}}
}

// transactions returns a workload in which a group consumes a sequence of transactions, every third of which is
// aborted.
func transactions(c continuousClient, newTransactor func(t *testing.T, addrs string) transactor) workload {
	return func(ctx context.Context, t *testing.T, addrs string, started func()) string {
		l, writer := newLedger(t, addrs, 2, kgo.ReadCommitted(), started), newTransactor(t, addrs)
		ends, slowest := make(map[string]string), time.Duration(0)
		log := l.runWithConsumers(c, func() {
			for i := 0; ctx.Err() == nil; i++ {
				time.Sleep(perTransaction * sendInterval)
				name, end := fmt.Sprint(i), "commit"
				if i%3 == 2 {
					end = "abort"
				}
				began := time.Now()
				if err := writer.transact(l.topic+"-id", l.topic, name, perTransaction, end); err != nil {
					l.recordError(end+" of "+name, err)
					end = "either"
				}
				slowest = max(slowest, time.Since(began))
				ends[name] = end
			}
		})
		seen := make(map[string]int)
		for _, recs := range log {
			for _, r := range recs {
				name, _, _ := strings.Cut(string(r.Value), "-")
				seen[name]++
			}
		}
		for name, end := range ends {
			if n := seen[name]; n != 0 && end == "abort" || n != perTransaction && end == "commit" ||
				n%perTransaction != 0 {
				t.Errorf("transaction %s (%s): unexpected record count %d", name, end, n)
			}
		}
		return fmt.Sprintf("%d transactions, slowest %.1f s; %d reread", len(ends), slowest.Seconds(), l.reread)
	}
}

// countWords is a Streams application that counts exactly once.
func countWords(ctx context.Context, t *testing.T, addrs string, started func()) string {
	w := newWordCount(t, addrs, newReplicatedTopic(t, addrs, 2), newReplicatedTopic(t, addrs, 2))
	w.start("application")
	for ; ctx.Err() == nil; time.Sleep(20 * sendInterval) {
		w.write(10)
		w.read(w.words / 2)
		started()
	}
	w.read(w.words)
	w.checkCounts()
	return fmt.Sprintf("%d words", w.words)
}

// countWordsWithStreamsProtocol is like countWords for two instances in a streams group. It kills and restarts them
// in turn, at intervals measured in words, so that a slow machine makes progress between kills.
func countWordsWithStreamsProtocol(ctx context.Context, t *testing.T, addrs string, started func()) string {
	w := newWordCount(t, addrs, newReplicatedTopic(t, addrs, 4), newReplicatedTopic(t, addrs, 2))
	instances := [2]*daemon{w.startInStreamsGroup(0), w.startInStreamsGroup(1)}
	killed := 0
	for ; ctx.Err() == nil || killed < 2; time.Sleep(20 * sendInterval) {
		w.write(10)
		w.read(w.words / 2)
		started()
		if w.records > 500+2000*killed {
			i := killed % 2
			instances[i].Kill()
			instances[i] = w.startInStreamsGroup(i)
			killed++
		}
	}
	w.read(w.words)
	w.checkCounts()
	return fmt.Sprintf("%d words, %d instances killed", w.words, killed)
}

// connectAndMirror copies lines from a file to a topic, from there to another with MirrorMaker's connector, both
// exactly once, and from there to a file.
func connectAndMirror(ctx context.Context, t *testing.T, addrs string, started func()) string {
	topic, restAddr := newReplicatedTopic(t, addrs, 1), ports.FreeAddr(t)
	startTool(t, "worker", "connect-distributed", writeProperties(t, workerConfig(addrs, topic, restAddr)))
	in, out := filepath.Join(t.TempDir(), "in"), filepath.Join(t.TempDir(), "out")
	want := appendLines(t, in, 0, 10)
	const byteArrays = "org.apache.kafka.connect.converters.ByteArrayConverter"
	putConnector(t, restAddr, topic+"-source", map[string]string{
		"connector.class": "org.apache.kafka.connect.file.FileStreamSourceConnector",
		"file":            in, "topic": topic, "exactly.once.support": "required",
	})
	putConnector(t, restAddr, topic+"-mirror", map[string]string{
		"connector.class":      "org.apache.kafka.connect.mirror.MirrorSourceConnector",
		"source.cluster.alias": "here", "source.cluster.bootstrap.servers": addrs,
		"target.cluster.alias": "there", "target.cluster.bootstrap.servers": addrs,
		"topics": topic, "replication.factor": "-1", "offset-syncs.topic.replication.factor": "-1",
		"key.converter": byteArrays, "value.converter": byteArrays,
		"exactly.once.support": "required", "consumer.isolation.level": "read_committed",
	})
	putConnector(t, restAddr, topic+"-sink", map[string]string{
		"connector.class": "org.apache.kafka.connect.file.FileStreamSinkConnector",
		"file":            out, "topics": "here." + topic, "consumer.override.isolation.level": "read_committed",
	})
	waitFile(t, out, want)
	started()
	n := 10
	for ; ctx.Err() == nil; n += 10 {
		time.Sleep(20 * sendInterval)
		want += appendLines(t, in, n, n+10)
	}
	retryFor(t, time.Minute, func() error {
		got, err := os.ReadFile(out)
		if err == nil && !bytes.HasSuffix(got, []byte(want[len(want)-20:])) {
			err = fmt.Errorf("the sink has %d lines, want %d", bytes.Count(got, []byte("\n")), n)
		}
		return err
	})
	copied, err := os.ReadFile(out)
	if err != nil || dedupeLines(string(copied)) != want {
		t.Errorf("%v: sink does not contain all %d lines in order", err, n)
	}
	for _, name := range []string{topic, "here." + topic} {
		var got strings.Builder
		for _, r := range readTopic(t, addrs, name, kgo.ReadCommitted())[0] {
			fmt.Fprintln(&got, string(r.Value))
		}
		if got.String() != want {
			t.Errorf("%s has %d lines, want %d", name, strings.Count(got.String(), "\n"), n)
		}
	}
	return fmt.Sprintf("%d lines", n)
}

// dedupeLines removes repeated lines, because a sink restarts from its last committed offset.
func dedupeLines(text string) string {
	var first strings.Builder
	seen := make(map[string]bool)
	for line := range strings.Lines(text) {
		if !seen[line] {
			first.WriteString(line)
		}
		seen[line] = true
	}
	return first.String()
}
