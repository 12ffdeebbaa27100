package interop

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/test/tier"
)

const powerCuts = 10

// TestStreamsSurvivesPowerCuts cuts the power of all brokers ten times, while a producer writes words and an exactly-once Streams
// application counts them. With the brokers' default settings, no acknowledged word may be lost, and every count must be exact.
//
// The test fails with JOCKO_LOG_WRITE_CACHING=true in its environment, which the brokers inherit. A loop device keeps every write
// that it has received, so the test cannot detect a missing flush of a disk's own cache.
func TestStreamsSurvivesPowerCuts(t *testing.T) {
	tier.Integration(t)
	tier.RequirePrograms(t, "java", "javac", "mvn")
	for _, mkfs := range [][]string{{"mkfs.ext4", "-q"}, {"mkfs.xfs", "-q"}} {
		for _, n := range []int{1, 3} {
			name := fmt.Sprintf("%s-%d", strings.TrimPrefix(mkfs[0], "mkfs."), n)
			t.Run(name, func(t *testing.T) { countThroughPowerCuts(t, startPoweredCluster(t, n, mkfs)) })
		}
	}
}

func countThroughPowerCuts(t *testing.T, cluster *poweredCluster) {
	addrs := strings.Join(cluster.addrs, ",")
	w := newWordCount(t, addrs, newReplicatedTopic(t, addrs, wordPartitions), newReplicatedTopic(t, addrs, wordPartitions))
	// A static member replaces its killed predecessor without waiting for the session to expire.
	settings := []string{"num.stream.threads=1", "group.instance.id=counter"}
	application := w.start("streams", settings...)
	input := startNumberedInput(t, addrs, w.input)
	w.read(1)

	for cut := 1; cut <= powerCuts; cut++ {
		time.Sleep(rand.N(3 * time.Second))
		began := time.Now()
		cluster.cutPower()
		// An application that keeps running relies on the brokers' producer and transaction state. One that restarts relies on
		// its committed offsets and its changelog.
		if cut%3 == 0 {
			application.Kill()
			application = w.start("streams", settings...)
		}
		cluster.restorePower()
		input.awaitAcknowledgements()
		outage := time.Since(began)
		words, _ := input.checkStored()
		w.read(words)
		t.Logf("cut %d: writes resumed after %.1f s, and %d words were counted after %.1f s",
			cut, outage.Seconds(), words, time.Since(began).Seconds())
	}

	input.stop()
	w.words, w.want = input.checkStored()
	w.readToEnd()
	w.checkCounts()
	// A count that was read before a cut may have been lost in that cut, so the output is read again from its start.
	w.connect(addrs)
	w.read(w.words)
	w.checkCounts()
	awaitFullISR(t, cluster.addrs)
}

// readToEnd ends each input partition with new words that are spread over all tasks, and reads the output up to their counts.
// The application has then processed all input, so it cannot add a surplus count later.
func (w *wordCount) readToEnd() {
	w.t.Helper()
	var endWords []string
	for i := range distinctWords {
		endWords = append(endWords, fmt.Sprint("end-", i))
		w.want[endWords[i]] = wordPartitions
		w.words += wordPartitions
	}
	cl := clientOf(w.t, w.addr, kgo.DefaultProduceTopic(w.input), kgo.RecordDeliveryTimeout(time.Minute))
	for partition := range int32(wordPartitions) {
		last := &kgo.Record{Partition: partition, Value: []byte(strings.Join(endWords, " "))}
		if err := cl.ProduceSync(w.t.Context(), last).FirstErr(); err != nil {
			w.t.Fatal(err)
		}
	}
	for _, word := range endWords {
		for len(w.got[word]) < wordPartitions {
			w.read(w.records + 1)
		}
	}
	w.read(w.words)
}
