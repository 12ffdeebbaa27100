package console

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/records"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
	"github.com/travisjeffery/jocko/jockotest"
)

// recordsFixture is a console together with a cluster that has the topic "t".
type recordsFixture struct {
	t        *testing.T
	console  *Console
	options  []kgo.Opt
	producer *kgo.Client
}

func newRecordsFixture(t *testing.T, seeds []string, dialer kgo.Opt, opt Options) *recordsFixture {
	opt.Seeds = func() []string { return seeds }
	opt.Client = []kgo.Opt{dialer}
	opt.Log = slog.New(slog.DiscardHandler)
	f := &recordsFixture{t: t, console: New(opt), options: []kgo.Opt{
		dialer, kgo.SeedBrokers(seeds...), kgo.DefaultProduceTopic("t"), kgo.RecordPartitioner(kgo.ManualPartitioner()),
	}}
	t.Cleanup(f.console.Close)
	f.producer = f.newClient()
	return f
}

// startRecordsFixture starts a single broker.
func startRecordsFixture(t *testing.T, partitions int, opt Options) *recordsFixture {
	b := jockotest.Start(t)
	b.CreateTopic("t", partitions)
	return newRecordsFixture(t, []string{b.Addr()}, kgo.Dialer(b.Dial), opt)
}

func (f *recordsFixture) newClient(opts ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(slices.Concat(f.options, opts)...)
	f.check(err)
	f.t.Cleanup(cl.Close)
	return cl
}

func (f *recordsFixture) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *recordsFixture) produce(list ...*kgo.Record) {
	f.t.Helper()
	f.check(f.producer.ProduceSync(f.t.Context(), list...).FirstErr())
}

// beginTransaction writes records in a transaction of a new producer, and returns the function that ends it.
func (f *recordsFixture) beginTransaction(id string, list ...*kgo.Record) (end func(kgo.TransactionEndTry)) {
	cl := f.newClient(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
	f.check(cl.BeginTransaction())
	f.check(cl.ProduceSync(f.t.Context(), list...).FirstErr())
	return func(outcome kgo.TransactionEndTry) {
		f.check(cl.EndTransaction(f.t.Context(), outcome))
		time.Sleep(time.Second) // the markers are written afterwards
	}
}

// post sends a request that must succeed, and returns its response.
func (f *recordsFixture) post(path string, in any) *httptest.ResponseRecorder {
	f.t.Helper()
	body, err := json.Marshal(in)
	f.check(err)
	w := send(f.console, "POST /api/"+path, string(body))
	if w.Code != http.StatusOK {
		f.t.Fatalf("%s %s: %d %s", path, body, w.Code, w.Body)
	}
	return w
}

func (f *recordsFixture) read(from string, selection recordSelection) (page recordPage) {
	f.t.Helper()
	selection.Topic = "t"
	f.check(json.Unmarshal(f.post("records/read", recordQuery{recordSelection: selection, From: from}).Body.Bytes(), &page))
	return page
}

func (f *recordsFixture) decodeHex(text string) []byte {
	data, err := hex.DecodeString(text)
	f.check(err)
	return data
}

// summarize returns "offset[ transaction] value" for each record, separated by commas.
func summarize(list []recordView) string {
	var parts []string
	for _, r := range list {
		parts = append(parts, strings.Join(strings.Fields(fmt.Sprint(r.Offset, " ", r.Transaction, " ", r.Value.Text)), " "))
	}
	return strings.Join(parts, ", ")
}

func textRecord(partition int32, value string) *kgo.Record {
	return &kgo.Record{Partition: partition, Value: []byte(value)}
}

// Above an open transaction, the broker does not list the aborted ones, so the console must find their markers.
func TestTransactionsAreMarked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startRecordsFixture(t, 1, Options{})
		f.beginTransaction("a", textRecord(0, "a"))(kgo.TryAbort)
		f.beginTransaction("a", textRecord(0, "b"))(kgo.TryCommit)
		endOpen := f.beginTransaction("open", textRecord(0, "c"))
		f.beginTransaction("a", textRecord(0, "d"))(kgo.TryAbort)
		f.beginTransaction("a", textRecord(0, "e"))(kgo.TryCommit)
		f.produce(textRecord(0, "f"))

		const want = "0 aborted a, 2 committed b, 4 open c, 5 aborted d, 7 committed e, 9 f"
		uncommitted := recordSelection{Topic: "t", Committed: new(false)}
		newest := f.read("newest", uncommitted).Records
		slices.Reverse(newest)
		for _, got := range []string{summarize(f.read("oldest", uncommitted).Records), summarize(newest)} {
			if got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
		if got := summarize(f.read("oldest", recordSelection{Committed: new(true)}).Records); got != "2 committed b" {
			t.Errorf("with read_committed: %s", got)
		}
		expect(t, send(f.console, "GET /api/records/describe?topic=t&partition=0&offset=5", ""), 200, `"transaction":"aborted"`)
		file := f.post("records/export", recordQuery{recordSelection: uncommitted, From: "oldest"})
		expect(t, file, 200, `"transaction":"aborted","key":null,"value":"d"`)

		// A marker that is too far away is not searched for, and the record is not passed off as committed or open.
		f.producer = f.newClient(kgo.ProducerBatchCompression(kgo.NoCompression()))
		for range 8 {
			f.produce(&kgo.Record{Value: make([]byte, 900_000)})
		}
		const describeOpen = "GET /api/records/describe?topic=t&partition=0&offset=4"
		expect(t, send(f.console, describeOpen, ""), 200, `"transaction":"unknown"`)
		endOpen(kgo.TryAbort)
		expect(t, send(f.console, describeOpen, ""), 200, `"transaction":"aborted"`)
	})
}

func TestDefaultIsolationLevel(t *testing.T) {
	for _, opt := range []Options{{}, {ReadUncommitted: true}} {
		synctest.Test(t, func(t *testing.T) {
			f := startRecordsFixture(t, 1, opt)
			f.beginTransaction("a", textRecord(0, "x-aborted"))(kgo.TryAbort)
			f.beginTransaction("a", textRecord(0, "x-valid"))(kgo.TryCommit)
			f.beginTransaction("a", textRecord(0, "x-open"))
			for committed, wantsAll := range map[string]bool{"": opt.ReadUncommitted, `,"committed":true`: false, `,"committed":false`: true} {
				for _, call := range [][2]string{
					{"read", `"from":"newest"`}, {"read", `"from":"oldest","search":"x-"`}, {"export", `"from":"oldest"`}, {"tail", `"cursor":""`},
				} {
					w := send(f.console, "POST /api/records/"+call[0], `{"topic":"t",`+call[1]+committed+`}`)
					expect(t, w, 200, "x-valid")
					if body := w.Body.String(); strings.Contains(body, "x-aborted") != wantsAll || strings.Contains(body, "x-open") != wantsAll {
						t.Errorf("ReadUncommitted %t, %v%s: got %s", opt.ReadUncommitted, call, committed, body)
					}
				}
			}
		})
	}
}

// Filters and downloads see what the page displays. Python's msgpack and cbor2 encoded the values.
func TestFiltersAndDownloadsUseDecodedRecords(t *testing.T) {
	fake := srfake.NewRegistry()
	fake.SeedSchema("t-value", 1, 2, sr.Schema{Schema: `{"type":"record","name":"R","fields":[{"name":"id","type":"long"}]}`})
	server := httptest.NewServer(fake.Handler())
	defer server.Close()
	registry, err := schemaregistry.NewClient(schemaregistry.Config{URL: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	f := startRecordsFixture(t, 1, Options{Registry: registry})
	f.produce(
		&kgo.Record{Key: f.decodeHex("000000000000002a"), Value: f.decodeHex("82a2696407a47461677391a36e6577")},
		&kgo.Record{Key: []byte("ABCD"), Value: f.decodeHex("a262696407647461677381636e6577")},
		&kgo.Record{Value: f.decodeHex("00000000020e")}, // Avro
		&kgo.Record{Value: []byte(`{"id": 8}`), Headers: []kgo.RecordHeader{{Key: "source", Value: []byte("web")}}},
	)
	const tagged = `{"id":7,"tags":["new"]}`
	for selection, want := range map[recordSelection]string{
		{Filter: "value.id = 7"}:                           "0 " + tagged + ", 1 " + tagged + `, 2 {"id":7}`,
		{Filter: "value.id = 7", Search: "abc"}:            "1 " + tagged,
		{Filter: "key = 42"}:                               "0 " + tagged,
		{Filter: "key = 1094861636", KeyFormat: "integer"}: "1 " + tagged,
		{Filter: "header.source = web"}:                    `3 {"id": 8}`,
		{Filter: "value.id", ValueFormat: "none"}:          `3 {"id": 8}`,
		{Search: `["NEW"]`, ValueFormat: "cbor"}:           "1 " + tagged,
	} {
		if got := summarize(f.read("oldest", selection).Records); got != want {
			t.Errorf("%+v: got %s, want %s", selection, got, want)
		}
	}
	if page := f.read("oldest", recordSelection{Filter: "value.tags", ValueFormat: "msgpack"}); page.Undecoded != 3 {
		t.Errorf("records in other formats: %+v", page)
	}
	expect(t, send(f.console, "POST /api/records/read", `{"topic":"t","from":"oldest","filter":"id = 7"}`), 400, "character 1")
	expect(t, send(f.console, "POST /api/records/read", `{"topic":"t","from":"oldest","key_format":"xml"}`), 400, "unknown format")

	export := recordExport{recordQuery: recordQuery{recordSelection: recordSelection{Topic: "t", Filter: "value.tags"}, From: "newest"}}
	expectLines := func(want ...string) {
		t.Helper()
		lines := slices.Collect(strings.Lines(f.post("records/export", export).Body.String()))
		if !slices.EqualFunc(lines, want, strings.Contains) {
			t.Errorf("got %q, want %q", lines, want)
		}
	}
	expectLines(`"key":"ABCD","value":`+tagged+`,"value_format":"cbor"`, `"key":42,"key_format":"int64","value":`+tagged)
	export.Original = true
	expectLines(`"value_base64":"gqJpZAekdGFnc5GjbmV3"`, `"value_base64":"omJpZAdkdGFnc4FjbmV3"`)
	export.Ranges = []partitionRange{{Partition: 0, First: 1, Last: 1}}
	expectLines(`"offset":1,`)
}

// "Send again" produces the undecoded download of a record.
func TestOriginalRecordCanBeProducedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startRecordsFixture(t, 1, Options{})
		originals := []*kgo.Record{
			{},
			{Key: []byte{}, Value: []byte{}},
			{Key: []byte{0, 0, 0, 1}, Value: []byte("\xff\r\n"), Headers: []kgo.RecordHeader{
				{Key: "a"}, {Key: "a", Value: []byte{}}, {Key: "\xfe=", Value: []byte("\r\u2028")},
			}},
		}
		f.produce(originals...)
		for offset := range originals {
			const path = "GET /api/records/download?topic=t&partition=0&key_format=none&value_format=none&offset="
			original := send(f.console, fmt.Sprint(path, offset), "").Body.Bytes()
			f.post("records/produce", newRecord{Topic: "t", Record: bytes.TrimSpace(original)})
		}
		consumer := f.newClient(kgo.ConsumeTopics("t"))
		var all []*kgo.Record
		for len(all) < 2*len(originals) {
			all = append(all, consumer.PollFetches(t.Context()).Records()...)
		}
		contents := func(r *kgo.Record) []any { return []any{r.Key, r.Value, r.Headers} }
		for i, copied := range all[len(originals):] {
			if !reflect.DeepEqual(contents(copied), contents(all[i])) {
				t.Errorf("got %q, want %q", contents(copied), contents(all[i]))
			}
		}
	})
}

// startThreePartitions starts three brokers, each the only replica of one partition with one record.
func startThreePartitions(t *testing.T) (*recordsFixture, *jockotest.Cluster) {
	cluster := jockotest.StartCluster(t, 3)
	cluster.CreateTopic("t", 3, jockotest.ReplicationFactor(1))
	f := newRecordsFixture(t, cluster.Addrs(), kgo.Dialer(cluster.Dial), Options{})
	f.produce(textRecord(0, "a"), textRecord(1, "a"), textRecord(2, "a"))
	return f, cluster
}

// The records of the other partitions arrive promptly, both before and after the cluster has noticed the failure.
func TestPagesNameUnavailablePartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, cluster := startThreePartitions(t)
		expectPartialPages := func(wantRecords int, duration time.Duration) (reasons string) {
			t.Helper()
			for end := time.Now().Add(duration); time.Now().Before(end); time.Sleep(time.Second) {
				began := time.Now()
				page := f.read("newest", recordSelection{})
				missing := 0
				for _, group := range page.Unavailable {
					missing += len(group.Partitions)
					reasons += group.Reason + "\n"
				}
				if took := time.Since(began); len(page.Records) != wantRecords || missing != 3-wantRecords || took > 3*time.Second {
					t.Fatalf("after %v: %+v", took, page)
				}
			}
			return reasons
		}
		expectPartialPages(3, time.Second)

		cluster.Brokers[2].Pause()
		reasons := expectPartialPages(2, 25*time.Second)
		cluster.Brokers[2].Resume()
		if !strings.Contains(reasons, "broker 3: no response") || !strings.Contains(reasons, "no leader") {
			t.Errorf("a broker hangs:\n%s", reasons)
		}
		time.Sleep(15 * time.Second)
		expectPartialPages(3, time.Second)

		cluster.Brokers[2].Kill()
		expectPartialPages(2, 2*time.Second)
		cluster.Brokers[1].Kill() // and with it the quorum
		expectPartialPages(1, 20*time.Second)
		file := f.post("records/export", recordQuery{recordSelection: recordSelection{Topic: "t"}, From: "oldest"})
		if file.Header().Get("Jocko-Incomplete") != "true" {
			t.Error("the download is not marked as incomplete")
		}
	})
}

func TestScanStopsWhenBrowserDisconnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startRecordsFixture(t, 1, Options{})
		f.produce(textRecord(0, "[0]"))
		f.console.scanRate.Record(2 * scanBytesPerSec) // the scan has its slot, but starts only after the disconnect
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		const query = `{"topic":"t","from":"oldest","filter":"value[*] = 5"}`
		r := httptest.NewRequestWithContext(ctx, http.MethodPost, "http://localhost:9680/api/records/read", strings.NewReader(query))
		r.Header.Set("Content-Type", "application/json")
		w := httptest.NewRecorder()
		f.console.ServeHTTP(w, r)
		expect(t, w, 502, "t-0")
	})
}

// A record that is slow to match ends a page before it, and fails the page that starts with it.
func TestTimeLimitAppliesWithinRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startRecordsFixture(t, 1, Options{})
		f.produce(textRecord(0, "fast"), textRecord(0, "slow"))
		q := records.PageQuery{Start: records.Start{At: client.AtEarliest}}
		q.Selection = records.Selection{Topic: "t", Limit: 10, MaxBytes: 1 << 20, MaxTime: maxScanTime}
		q.Match = func(ctx context.Context, r *records.Record) (bool, error) {
			if string(r.Value) == "slow" {
				<-ctx.Done()
			}
			return true, ctx.Err()
		}
		began := time.Now()
		page, err := records.ReadPage(t.Context(), client.Wrap(f.producer), q)
		f.check(err)
		if len(page.Records) != 1 || page.Remaining[0].From != 1 || !page.LimitReached || time.Since(began) > maxScanTime+time.Second {
			t.Errorf("got %+v after %v", page, time.Since(began))
		}
		q.Remaining = page.Remaining
		_, err = records.ReadPage(t.Context(), client.Wrap(f.producer), q)
		if err == nil || !strings.Contains(err.Error(), "offset 1: one record takes too long") {
			t.Errorf("got %v", err)
		}
	})
}
