package interop

import (
	"encoding/hex"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/interop/brokers"
)

// TestWebConsoleRecords runs the browser tests of the records tab in `jocko console`, against both kinds of broker.
func TestWebConsoleRecords(t *testing.T) {
	t.Parallel()
	for _, kind := range []brokers.Kind{brokers.Jocko, brokers.Kafka} {
		t.Run(string(kind), func(t *testing.T) {
			f := newConsoleFixture(t)
			b, err := brokers.Start(t.Context(), kind, brokers.Options{
				Dir: t.TempDir(), Heap: "256m", Config: map[string]string{"transaction.state.log.num.partitions": "1"},
			})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(b.Kill)
			f.connect(b.Addr)
			f.addEncodedRecords()
			f.addTransactions()
			f.runBrowser("records.test.js", "CONSOLE_URL="+f.startConsole())
		})
	}
}

// addEncodedRecords adds the topic "encoded". Python's msgpack and cbor2 encoded its first two values.
func (f *consoleFixture) addEncodedRecords() {
	fromHex := func(text string) []byte {
		data, err := hex.DecodeString(text)
		if err != nil {
			f.t.Fatal(err)
		}
		return data
	}
	f.jocko("topic create encoded --partitions 1")
	f.produce("encoded",
		&kgo.Record{Key: fromHex("000000000000002a"), Value: fromHex("82a2696407a47461677391a36e6577")},
		&kgo.Record{Key: []byte("ABCD"), Value: fromHex("a262696407647461677381636e6577")},
		&kgo.Record{Value: []byte(`{"id":8}`), Headers: []kgo.RecordHeader{{Key: "source", Value: []byte("web")}}},
	)
}

// addTransactions adds the topic "ledger" with an aborted and a committed transaction, both before and after an open one.
func (f *consoleFixture) addTransactions() {
	f.jocko("topic create ledger --partitions 1")
	write := func(cl *kgo.Client, value string) {
		if err := cl.BeginTransaction(); err != nil {
			f.t.Fatal(err)
		}
		if err := cl.ProduceSync(f.t.Context(), &kgo.Record{Topic: "ledger", Value: []byte(value)}).FirstErr(); err != nil {
			f.t.Fatal(err)
		}
	}
	writer := f.newClient(kgo.TransactionalID("writer"))
	writeBothOutcomes := func() {
		for _, value := range []string{"void", "valid"} {
			write(writer, value)
			outcome := kgo.TransactionEndTry(value == "valid")
			if err := writer.EndTransaction(f.t.Context(), outcome); err != nil {
				f.t.Fatal(err)
			}
		}
	}
	writeBothOutcomes()
	write(f.newClient(kgo.TransactionalID("hanging"), kgo.TransactionTimeout(15*time.Minute)), "pending")
	writeBothOutcomes()
}
