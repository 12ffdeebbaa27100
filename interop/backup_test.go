package interop

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
	"github.com/travisjeffery/jocko/test/ports"
	"github.com/travisjeffery/jocko/test/s3server"
	"github.com/travisjeffery/jocko/test/tier"
)

const (
	checkpointsWithoutFaults = 6
	checkpointsWithKills     = 20

	// bucketWriteDelay is added to each write to the bucket. It spreads the uploads of one checkpoint over many commits.
	bucketWriteDelay = 700 * time.Millisecond

	// The word count reads lines of lineWords words out of distinctWords.
	lineWords, distinctWords = 5, 20
	wordPartitions           = 3
	// rowPartitions is so large that a broker uploads the connectors' positions over two seconds after its first rows. A connector's
	// stored position trails its rows by up to that long, so a shorter delay would hide a position from after the cut.
	rowPartitions = 96
	// maxRows bounds the input of both applications. It lasts longer than the test may take.
	maxRows = 100_000
)

// rowTopics has the cleanup.policy of each topic that a source connector of the same name writes to.
var rowTopics = map[string]string{"rows-compacted": "compact", "rows-ordinary": "delete"}

// TestApplicationsResumeFromBackup backs up three brokers to a slow bucket, while an exactly-once Streams application and a Connect
// worker run. It first writes checkpoints without faults, and then while brokers are killed. It restores each exact checkpoint into an
// empty cluster, runs both applications to the end of their input, and checks their results.
func TestApplicationsResumeFromBackup(t *testing.T) {
	tier.Integration(t)
	s3server.ReadWrite.Setenv(t)
	a := startBackedUpApplications(t, s3server.Run(t))

	skipped := 0
	for i := range checkpointsWithoutFaults {
		a.awaitApplications()
		if err := a.writeCheckpoint(); err != nil {
			t.Errorf("a checkpoint has failed without a fault: %v", err)
		}
		if i == 0 { // The cluster may have written a checkpoint by itself, before the applications were running.
			skipped = len(a.listCheckpoints()) - 1
		}
	}
	withoutFaults := a.listCheckpoints()[skipped:]
	exact := a.selectExact(withoutFaults)
	if len(exact) < len(withoutFaults) {
		t.Errorf("%d of %d checkpoints without a fault are exact, want all", len(exact), len(withoutFaults))
	}

	skipped += len(withoutFaults)
	for kills := 0; len(a.listCheckpoints()) < skipped+checkpointsWithKills; kills++ {
		if kills == checkpointsWithKills/2 {
			t.Fatalf("%d kills have left fewer than %d checkpoints", kills, checkpointsWithKills)
		}
		a.writeCheckpointsAroundKill(kills)
	}
	withKills := a.listCheckpoints()[skipped:]
	exactWithKills := a.selectExact(withKills)
	t.Logf("%d of %d checkpoints with kills are exact", len(exactWithKills), len(withKills))
	if len(exactWithKills) < len(withKills)/2 {
		t.Error("fewer than half of the checkpoints with kills are exact")
	}
	a.checkInternalTopicsAreCleaned()
	a.stop()

	for _, number := range slices.Concat(exact, exactWithKills) {
		t.Run(fmt.Sprint("checkpoint-", number), func(t *testing.T) { a.resumeFrom(t, number) })
	}
}

// backedUpApplications is a cluster with a backup, the two applications that run on it, and their growing input.
type backedUpApplications struct {
	t       *testing.T
	cluster []*brokers.Broker
	addrs   []string
	// bucketURL reaches the bucket without bucketWriteDelay.
	bucketURL string
	// uploads counts the brokers' requests that write records to the bucket.
	uploads atomic.Int64

	counter  *wordCount
	restAddr string // of the Connect worker
	daemons  []*daemon

	// sourceFile is the input of the source connectors. It has the rows "row-0" and so on, one on each line.
	sourceFile string
	// words counts the acknowledged words of the word count's input, and rows counts the rows of sourceFile.
	words, rows atomic.Int64
	// stopInput returns when the input has stopped growing.
	stopInput func()
}

// backupTestConfig returns the broker configs that make the applications start quickly, and the cleaner run often.
func backupTestConfig() map[string]string {
	return map[string]string{
		"group.initial.rebalance.delay.ms": "0", "offsets.topic.num.partitions": "5", "transaction.state.log.num.partitions": "5",
		"log.cleaner.backoff.ms": "200", "log.initial.task.delay.ms": "500",
	}
}

// streamsSettings make the word count delete from its repartition topic after each commit, and let the brokers compact its changelog.
var streamsSettings = []string{
	"num.stream.threads=1", "repartition.purge.interval.ms=100", "topic.segment.ms=1000", "topic.min.cleanable.dirty.ratio=0.01",
}

// startBackedUpApplications starts the cluster, the applications and their input. It does not wait for the applications' progress.
func startBackedUpApplications(t *testing.T, server *s3server.Server) *backedUpApplications {
	a := &backedUpApplications{
		t: t, bucketURL: server.URL("applications"), restAddr: ports.FreeAddr(t), sourceFile: filepath.Join(t.TempDir(), "rows"),
	}
	a.startCluster(strings.Replace(a.bucketURL, server.Addr, a.startSlowProxy(server.Addr), 1))
	addrs := strings.Join(a.addrs, ",")

	a.createTopic("lines", wordPartitions, nil)
	a.createTopic("counts", wordPartitions, nil)
	a.counter = newWordCount(t, addrs, "lines", "counts")
	a.daemons = []*daemon{a.counter.start("streams", streamsSettings...), startSourceWorker(t, addrs, a.restAddr)}
	a.startInput()
	for topic, policy := range rowTopics {
		a.createTopic(topic, rowPartitions, map[string]string{"cleanup.policy": policy})
		putConnector(t, a.restAddr, topic, map[string]string{
			"connector.class": "org.apache.kafka.connect.file.FileStreamSourceConnector", "file": a.sourceFile, "topic": topic,
			// After a full batch, the connector keeps the remaining rows in its buffer until the file grows again.
			"batch.size": fmt.Sprint(maxRows),
			// A compacted topic needs keys, so these transformations copy each row to its key.
			"transforms":           "wrap,copy,key",
			"transforms.wrap.type": "org.apache.kafka.connect.transforms.HoistField$Value", "transforms.wrap.field": "row",
			"transforms.copy.type": "org.apache.kafka.connect.transforms.ValueToKey", "transforms.copy.fields": "row",
			"transforms.key.type": "org.apache.kafka.connect.transforms.ExtractField$Key", "transforms.key.field": "row",
		})
	}
	return a
}

// startSlowProxy returns the address of a proxy that delays the writes to an S3 server.
func (a *backedUpApplications) startSlowProxy(serverAddr string) string {
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: serverAddr})
	// The default handler would log each request of a killed broker.
	forward.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.Method == http.MethodPut {
			if strings.Contains(req.URL.Path, "/records/") {
				a.uploads.Add(1)
			}
			time.Sleep(bucketWriteDelay)
		}
		forward.ServeHTTP(w, req)
	}))
	a.t.Cleanup(proxy.Close)
	return proxy.Listener.Addr().String()
}

func (a *backedUpApplications) startCluster(storageURL string) {
	t := a.t
	config := backupTestConfig()
	maps.Copy(config, map[string]string{
		"default.replication.factor": "3", "min.insync.replicas": "2",
		"remote.storage.url": storageURL, "backup.interval.ms": "3600000", // The test requests the checkpoints itself.
	})
	dir, err := os.MkdirTemp("", "jocko-backup-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for _, b := range a.cluster {
			b.Kill()
		}
		if t.Failed() {
			t.Log("broker directories kept in:", dir)
			return
		}
		os.RemoveAll(dir)
	})
	if a.cluster, err = brokers.StartCluster(t.Context(), brokers.Jocko, 3, brokers.Options{Dir: dir, Config: config}); err != nil {
		t.Fatal(err)
	}
	for _, b := range a.cluster {
		a.addrs = append(a.addrs, b.Addr)
	}
}

func (a *backedUpApplications) createTopic(name string, partitions int32, configs map[string]string) {
	a.t.Helper()
	ctx, cancel := context.WithTimeout(a.t.Context(), time.Minute)
	defer cancel()
	if err := wire.CreateReplicated(ctx, a.addrs[0], name, partitions, -1, configs); err != nil {
		a.t.Fatal(err)
	}
}

// startSourceWorker starts a Connect worker that stores its positions without transactions, so that only the order in which a checkpoint
// reads the topics keeps a position behind its rows. The name of the topic with the positions does not show its purpose.
func startSourceWorker(t *testing.T, addrs, restAddr string) *daemon {
	t.Helper()
	config := workerConfig(addrs, "worker", restAddr)
	maps.Copy(config, map[string]string{
		"exactly.once.source.support": "disabled", "offset.storage.topic": "yellow-bookmarks", "offset.flush.interval.ms": "100",
	})
	return startTool(t, "connect", "connect-distributed", writeProperties(t, config))
}

// startInput keeps adding a line to the word count's input and a row to sourceFile.
func (a *backedUpApplications) startInput() {
	const period = 20 * time.Millisecond
	t := a.t
	file, err := os.Create(a.sourceFile)
	if err != nil {
		t.Fatal(err)
	}
	cl := newClient(t, strings.Join(a.addrs, ","), retryEOF, kgo.DefaultProduceTopic(a.counter.input))
	ctx, cancel := context.WithCancel(t.Context())
	stopped := make(chan struct{})
	a.stopInput = func() {
		cancel()
		<-stopped
	}
	t.Cleanup(a.stopInput)

	go func() {
		defer close(stopped)
		defer file.Close()
		defer cl.Close()
		tick := time.NewTicker(period)
		defer tick.Stop()
		for row := 0; row < maxRows && ctx.Err() == nil; row++ {
			if _, err := fmt.Fprintf(file, "row-%d\n", row); err != nil {
				t.Error(err)
				return
			}
			a.rows.Add(1)
			line := make([]string, lineWords)
			for i := range line {
				line[i] = fmt.Sprint("word-", rand.IntN(distinctWords))
			}
			record := &kgo.Record{Partition: int32(row % wordPartitions), Value: []byte(strings.Join(line, " "))}
			cl.Produce(ctx, record, func(_ *kgo.Record, err error) {
				if err == nil { // A line that has failed does no harm, because the checks read the restored input.
					a.words.Add(lineWords)
				}
			})
			<-tick.C
		}
	}()
}

// awaitApplications waits until both applications have committed as much input as exists now.
func (a *backedUpApplications) awaitApplications() {
	a.t.Helper()
	a.counter.read(int(a.words.Load()))
	awaitSourcePositions(a.t, a.restAddr, a.sourceFile)
}

// awaitSourcePositions waits until each source connector has stored a position at or after the current end of its file.
func awaitSourcePositions(t *testing.T, restAddr, file string) {
	t.Helper()
	info, err := os.Stat(file)
	if err != nil {
		t.Fatal(err)
	}
	for connector := range rowTopics {
		retryFor(t, connectTimeout, func() error {
			var stored struct {
				Offsets []struct{ Offset struct{ Position int64 } }
			}
			if err := callREST(t, http.MethodGet, "http://"+restAddr+"/connectors/"+connector+"/offsets", nil, &stored); err != nil {
				return err
			}
			if len(stored.Offsets) == 0 || stored.Offsets[0].Offset.Position < info.Size() {
				return fmt.Errorf("connector %s has stored the positions %v, want %d", connector, stored.Offsets, info.Size())
			}
			return nil
		})
	}
}

// runBackupCommand runs a subcommand of jocko backup, and returns its output. It fails unless the exit code is 0.
func runBackupCommand(ctx context.Context, args ...string) (string, error) {
	binary, err := brokers.BuildJocko(ctx)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	return tryOutput(exec.CommandContext(ctx, binary, slices.Concat([]string{"backup"}, args, []string{"--timeout", "30s"})...), "")
}

// writeCheckpoint fails if the checkpoint is inexact, or was not written. Any goroutine may call it.
func (a *backedUpApplications) writeCheckpoint() error {
	_, err := runBackupCommand(a.t.Context(), "checkpoint", "--bootstrap", strings.Join(a.addrs, ","))
	return err
}

// writeCheckpointsAroundKill requests four checkpoints: one that a kill interrupts, one while the broker is down, one while that broker
// catches up, and one when the applications have recovered. The number of earlier kills selects the broker and the moment.
func (a *backedUpApplications) writeCheckpointsAroundKill(kills int) {
	t := a.t
	victim := a.findController()
	role := "the controller"
	if kills%2 == 1 {
		// The other broker that has run longest leads the most partitions.
		others := slices.DeleteFunc(slices.Clone(a.cluster), func(b *brokers.Broker) bool { return b == victim })
		victim = slices.MinFunc(others, func(x, y *brokers.Broker) int { return x.Started.Compare(y.Started) })
		role = "another broker"
	}
	// The listing decides which checkpoints are exact, so a failure here is only logged.
	requestCheckpoint := func(when string) {
		began := time.Now()
		err := a.writeCheckpoint()
		t.Logf("kill %d, of %s: the checkpoint %s took %s, with the error %v", kills, role, when, time.Since(began).Round(time.Millisecond), err)
	}

	interrupted := make(chan struct{})
	defer func() { <-interrupted }()
	uploadsBefore := a.uploads.Load()
	go func() {
		defer close(interrupted)
		requestCheckpoint("during the kill")
	}()
	if killsAfterCut := kills%4 < 2; killsAfterCut {
		retryFor(t, time.Minute, func() error {
			if a.uploads.Load() == uploadsBefore {
				return errors.New("the checkpoint has not begun to upload")
			}
			return nil
		})
	}
	victim.Kill()
	<-interrupted
	requestCheckpoint("without the broker")

	if err := victim.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	requestCheckpoint("after the restart")
	awaitFullISR(t, a.addrs)
	a.awaitApplications()
	requestCheckpoint("after the recovery")
}

func (a *backedUpApplications) findController() (controller *brokers.Broker) {
	retryFor(a.t, time.Minute, func() error {
		// A Metadata response would name the responding broker instead.
		resp, err := kmsg.NewPtrDescribeClusterRequest().RequestWith(a.t.Context(), a.counter.cl)
		if err != nil {
			return err
		}
		for _, b := range resp.Brokers {
			if b.NodeID == resp.ControllerID {
				controller = a.cluster[slices.Index(a.addrs, fmt.Sprintf("%s:%d", b.Host, b.Port))]
				return nil
			}
		}
		return errors.New("the cluster has no active controller")
	})
	return controller
}

type listedCheckpoint struct {
	Number  int64 `json:"checkpoint"`
	IsExact bool  `json:"exact"`
}

// listCheckpoints returns the checkpoints in the bucket, oldest first.
func (a *backedUpApplications) listCheckpoints() (all []listedCheckpoint) {
	a.t.Helper()
	out, err := runBackupCommand(a.t.Context(), "list", a.bucketURL, "--checkpoints", "--json")
	if err == nil {
		err = json.Unmarshal([]byte(out), &all)
	}
	if err != nil {
		a.t.Fatal(err)
	}
	slices.SortFunc(all, func(x, y listedCheckpoint) int { return int(x.Number - y.Number) })
	return all
}

// selectExact returns the numbers of the exact checkpoints, and logs why the others are inexact.
func (a *backedUpApplications) selectExact(checkpoints []listedCheckpoint) (numbers []int64) {
	a.t.Helper()
	for _, c := range checkpoints {
		if c.IsExact {
			numbers = append(numbers, c.Number)
			continue
		}
		out, err := runBackupCommand(a.t.Context(), "list", a.bucketURL, "--at", fmt.Sprint(c.Number))
		if err != nil {
			a.t.Fatal(err)
		}
		a.t.Logf("checkpoint %d is inexact:\n%s", c.Number, out)
	}
	return numbers
}

// checkInternalTopicsAreCleaned fails the test unless the checkpoints had to cope with the deletion of records from the repartition topic
// and with the compaction of the changelog.
func (a *backedUpApplications) checkInternalTopicsAreCleaned() {
	t := a.t
	const store = "-KSTREAM-AGGREGATE-STATE-STORE-0000000003"
	starts, err := kadm.NewClient(a.counter.cl).ListStartOffsets(t.Context(), a.counter.id+store+"-repartition")
	if err := errors.Join(err, starts.Error()); err != nil {
		t.Fatal(err)
	}
	starts.Each(func(start kadm.ListedOffset) {
		if start.Offset == 0 {
			t.Errorf("the application has deleted no records from %s-%d", start.Topic, start.Partition)
		}
	})
	changes := 0
	for _, records := range readTopic(t, strings.Join(a.addrs, ","), a.counter.id+store+"-changelog", kgo.ReadUncommitted()) {
		changes += len(records)
	}
	if changes > a.counter.records/2 {
		t.Errorf("the changelog still has %d records after %d counts, so the brokers have hardly compacted it", changes, a.counter.records)
	}
}

// stop ends the input, the applications and the cluster. Only the bucket and sourceFile remain in use.
func (a *backedUpApplications) stop() {
	a.stopInput()
	a.counter.cl.Close()
	for _, d := range a.daemons {
		d.Kill()
	}
	for _, b := range a.cluster {
		b.Kill()
	}
}

// resumeFrom restores a checkpoint into a new broker, and checks the results of both applications there.
func (a *backedUpApplications) resumeFrom(t *testing.T, checkpoint int64) {
	config := backupTestConfig()
	config["remote.storage.restore.urls"] = a.bucketURL
	b, err := brokers.Start(t.Context(), brokers.Jocko, brokers.Options{Dir: t.TempDir(), Config: config})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Kill)
	if _, err := runBackupCommand(t.Context(), "restore", a.bucketURL, "--all", "--at", fmt.Sprint(checkpoint), "--bootstrap", b.Addr); err != nil {
		t.Fatal(err)
	}

	restoredRows := make(map[string]int)
	for topic := range rowTopics {
		restoredRows[topic] = len(readRows(t, b.Addr, topic))
	}
	restAddr := ports.FreeAddr(t)
	defer startSourceWorker(t, b.Addr, restAddr).Kill() // The worker finds its connectors in the restored topics.
	a.resumeWordCount(t, b.Addr)

	awaitSourcePositions(t, restAddr, a.sourceFile)
	for topic, restored := range restoredRows {
		rows := readRows(t, b.Addr, topic)
		total := int(a.rows.Load())
		if len(rows)-restored >= total {
			t.Errorf("%s: the connector has lost its position, and has written all %d rows again", topic, total)
		}
		slices.Sort(rows) // The connector may repeat the rows after its position.
		if distinct := len(slices.Compact(rows)); distinct != total {
			t.Errorf("%s has %d of the source's %d rows", topic, distinct, total)
		}
	}
	t.Logf("the restored topics had these of %d rows: %v", a.rows.Load(), restoredRows)
}

// readRows returns the keys of a topic's records.
func readRows(t *testing.T, addr, topic string) (rows []string) {
	t.Helper()
	for _, records := range readTopic(t, addr, topic, kgo.ReadCommitted()) {
		for _, r := range records {
			rows = append(rows, string(r.Key))
		}
	}
	return rows
}

// resumeWordCount runs the word count on a restored cluster, without local state, and compares its output with the restored input.
func (a *backedUpApplications) resumeWordCount(t *testing.T, addr string) {
	w := *a.counter
	w.t, w.state, w.want = t, t.TempDir(), map[string]int{}
	w.connect(addr)

	// Each input partition gets a last line. That line repeats every word, which reveals the word's count in the restored state. It then
	// has new words, which are spread over all tasks, so that their counts show when the application has processed everything.
	var words, endWords []string
	for i := range distinctWords {
		words = append(words, fmt.Sprint("word-", i))
		endWords = append(endWords, fmt.Sprint("end-", i))
	}
	cl := clientOf(t, addr, kgo.DefaultProduceTopic(w.input))
	for partition := range int32(wordPartitions) {
		last := &kgo.Record{Partition: partition, Value: []byte(strings.Join(slices.Concat(words, endWords), " "))}
		if err := cl.ProduceSync(t.Context(), last).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	defer w.start("streams", streamsSettings...).Kill()

	for _, records := range readTopic(t, addr, w.input, kgo.ReadCommitted()) {
		for _, r := range records {
			for word := range strings.FieldsSeq(string(r.Value)) {
				w.want[word]++
			}
		}
	}
	for _, word := range endWords {
		for len(w.got[word]) < wordPartitions {
			w.read(w.records + 1)
		}
	}
	w.checkCounts()
	t.Logf("the application has counted %d words", w.records)
}
