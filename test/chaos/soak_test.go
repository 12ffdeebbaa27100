package chaos

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/test/ports"
)

// soakWarmUp outlasts the ten minutes for which the share coordinator keeps a deletion in its log. No config changes
// that time.
const soakWarmUp = 11 * time.Minute

// soakConfig makes all other state expire within about a minute and all caches fill during the warm-up, so that the
// brokers have a steady state.
var soakConfig = config.Map{
	"admin.pprof.enable": "true", "auto.create.topics.enable": "false",
	"default.replication.factor": "3", "min.insync.replicas": "2",

	"offsets.topic.num.partitions":                          "3",
	"transaction.state.log.num.partitions":                  "3",
	"share.coordinator.state.topic.num.partitions":          "3",
	"share.coordinator.state.topic.prune.interval.ms":       "10000",
	"share.coordinator.cold.partition.snapshot.interval.ms": "10000",
	"metadata.log.max.record.bytes.between.snapshots":       "32768",

	"log.retention.check.interval.ms": "5000", "log.segment.delete.delay.ms": "1000",
	"log.cleaner.backoff.ms": "5000", "log.cleaner.delete.retention.ms": "10000",
	"log.tail.cache.bytes": "262144", "max.incremental.fetch.session.cache.slots": "20",
	"log.roll.ms": "20000", "connections.max.idle.ms": "30000",

	"offsets.retention.minutes": "1", "offsets.retention.check.interval.ms": "5000",
	"producer.id.expiration.ms": "30000", "producer.id.expiration.check.interval.ms": "5000",
	"transactional.id.expiration.ms": "30000", "transaction.remove.expired.transaction.cleanup.interval.ms": "5000",

	"group.initial.rebalance.delay.ms":  "0",
	"group.consumer.session.timeout.ms": "10000", "group.consumer.min.session.timeout.ms": "10000",
	"group.consumer.heartbeat.interval.ms": "1000", "group.consumer.min.heartbeat.interval.ms": "1000",
	"group.share.session.timeout.ms": "10000", "group.share.min.session.timeout.ms": "10000",
	"group.share.heartbeat.interval.ms": "1000", "group.share.min.heartbeat.interval.ms": "1000",
}

// Values of a sample that are not metrics of the broker.
const (
	heapValue    = "heap_bytes"
	objectsValue = "heap_objects"
	seriesValue  = "series"
	filesValue   = "files"
	diskValue    = "disk_bytes"
)

// soakResources are the values that must not grow, each with the growth that counts as noise.
var soakResources = []struct {
	name      string
	tolerance float64
}{
	{heapValue, 3 << 20}, // a new controller opens Raft connections, each with 512 KiB of buffers
	{objectsValue, 3000},
	{"process_resident_memory_bytes", 8 << 20},
	{"go_goroutines", 20},
	{"process_open_fds", 20},
	{seriesValue, 50},
	{filesValue, 50},
	{"jocko_log_dir_log_bytes", 512 << 10},
	{"jocko_metadata_snapshot_bytes", 8 << 10},
	{diskValue, 8 << 20}, // the metadata log is deleted in segments of 4 MiB
}

// soakGauges must be 0 once the clients are gone, their topics are deleted and their state has expired.
var soakGauges = []string{
	"jocko_connections", "jocko_requests_pending", "jocko_purgatory_requests", "jocko_request_memory_bytes",
	"jocko_groups", "jocko_group_members", "jocko_group_offsets", "jocko_transactional_ids", "jocko_transactions_open",
	"jocko_producer_ids", "jocko_share_sessions", "jocko_share_partitions", "jocko_handler_panics_total",
	"jocko_cluster_handler_panics_total",
}

// TestSoak runs three brokers under a churn of topics, groups, producers and connections. It fails if a resource of a
// broker grows after the warm-up, or if state remains after the clients have left. The heap and goroutine profiles
// from the end of the warm-up and the end of the churn are kept with -artifacts.
func TestSoak(t *testing.T) {
	if *soakFlag == 0 {
		t.Skip("campaign: -faults.soak=1h")
	}
	c := newCluster(t, t.TempDir(), 3, soakConfig)
	for _, p := range c.Brokers {
		p.configs["admin.listener"] = ports.FreeAddr(t)
	}
	c.StartAll()
	defer http.DefaultClient.CloseIdleConnections()
	defer func() {
		for i, p := range c.Brokers {
			saveArtifact(t, fmt.Sprintf("broker-%d.log", i+1), p.Log.String())
		}
	}()
	load := startChurn(t, c)
	defer load.stop()
	began := time.Now()
	duration := soakWarmUp + *soakFlag
	time.Sleep(soakWarmUp)
	c.saveProfiles("first")
	samples := make([][]map[string]float64, len(c.Brokers))
	for n := 0; time.Since(began) < duration; n++ {
		for i := range c.Brokers {
			s := c.sample(i)
			samples[i] = append(samples[i], s)
			if n%10 == 0 {
				t.Logf("%v, %d rounds, broker %d: %s", time.Since(began).Round(time.Second), load.completed.Load(), i+1,
					formatSample(s))
			}
		}
		time.Sleep(max(*soakFlag/180, 4*time.Second))
	}
	c.saveProfiles("last")
	for i, p := range c.Brokers {
		t.Logf("broker %d used %.1f%% of a core", i+1, 100*p.CPUTime().Seconds()/time.Since(began).Seconds())
		checkResources(t, i+1, samples[i])
	}
	load.stop()
	completed, failed := load.completed.Load(), load.failed.Load()
	t.Logf("%d rounds completed, %d failed", completed, failed)
	if planned := int64(duration / churnInterval); completed < planned/4 || failed > completed/10 {
		t.Errorf("%d of %d rounds completed and %d failed: too little churn to find a leak", completed, planned, failed)
	}
	c.awaitExpiration()
}

func checkResources(t *testing.T, broker int, samples []map[string]float64) {
	for _, r := range soakResources {
		var values []float64
		for _, s := range samples {
			v, ok := s[r.name]
			if !ok {
				t.Fatalf("broker %d does not report %s", broker, r.name)
			}
			values = append(values, v)
		}
		first, last, grows := findGrowth(values, r.tolerance)
		t.Logf("broker %d: %-30s %10.0f -> %10.0f", broker, r.name, first, last)
		if grows {
			t.Errorf("broker %d: %s grew from %.0f to %.0f", broker, r.name, first, last)
		}
	}
}

// findGrowth returns the medians of the first and the last third of values. It reports growth if the lower quartile of
// the last third exceeds the upper quartile of the first by more than tolerance, which spikes and a sawtooth do not.
func findGrowth(values []float64, tolerance float64) (first, last float64, grows bool) {
	n := (len(values) + 2) / 3
	head, tail := slices.Sorted(slices.Values(values[:n])), slices.Sorted(slices.Values(values[len(values)-n:]))
	return head[n/2], tail[n/2], tail[n/4]-head[n*3/4] > tolerance
}

func TestFindGrowth(t *testing.T) {
	for name, test := range map[string]struct {
		value func(i int) int
		grows bool
	}{
		"flat":               {func(int) int { return 100 }, false},
		"falling":            {func(i int) int { return 1000 - i }, false},
		"sawtooth":           {func(i int) int { return i % 25 * 40 }, false},
		"spike at the end":   {func(i int) int { return i / 80 * 1000 }, false},
		"within tolerance":   {func(i int) int { return i / 10 }, false},
		"linear":             {func(i int) int { return i }, true},
		"step":               {func(i int) int { return i / 45 * 20 }, true},
		"under the sawtooth": {func(i int) int { return i%10*5 + i }, true},
	} {
		values := make([]float64, 90)
		for i := range values {
			values[i] = float64(test.value(i))
		}
		if _, _, grows := findGrowth(values, 10); grows != test.grows {
			t.Errorf("%s: grows = %v, want %v", name, grows, test.grows)
		}
	}
}

// awaitExpiration waits until all soakGauges are 0 on every broker.
func (c *Cluster) awaitExpiration() {
	for deadline := time.Now().Add(4 * time.Minute); ; time.Sleep(5 * time.Second) {
		var remaining []string
		for i := range c.Brokers {
			s := c.sample(i)
			for _, name := range soakGauges {
				if s[name] != 0 {
					remaining = append(remaining, fmt.Sprintf("broker %d: %s = %v", i+1, name, s[name]))
				}
			}
		}
		if len(remaining) == 0 {
			return
		}
		if time.Now().After(deadline) {
			c.saveProfiles("idle")
			c.t.Fatalf("state remains after the clients have left:\n%s", strings.Join(remaining, "\n"))
		}
	}
}

// sample returns the live heap of broker i, its metrics summed over their labels, and its disk usage.
func (c *Cluster) sample(i int) map[string]float64 {
	s := make(map[string]float64)
	// A sync.Pool keeps its objects for one more cycle. Unlike the metrics, the statistics in the text profile are read
	// right after the collection, so they include no garbage.
	c.getAdmin(i, "/debug/pprof/heap?gc=1")
	profile := c.getAdmin(i, "/debug/pprof/heap?gc=1&debug=1")
	for name, field := range map[string]string{heapValue: "HeapAlloc", objectsValue: "HeapObjects"} {
		_, rest, _ := strings.Cut(profile, "# "+field+" = ")
		var v float64
		_, err := fmt.Sscan(rest, &v)
		Must(c.t, err)
		s[name] = v
	}
	for line := range strings.Lines(c.getAdmin(i, "/metrics")) {
		if !strings.HasPrefix(line, "#") {
			v, err := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndexByte(line, ' '):]), 64)
			Must(c.t, err)
			s[line[:strings.IndexAny(line, "{ ")]] += v
			s[seriesValue]++
		}
	}
	// Errors are ignored because the broker deletes files during the walk.
	_ = filepath.WalkDir(c.Dirs[i], func(_ string, d fs.DirEntry, err error) error {
		if err == nil {
			if info, err := d.Info(); err == nil {
				s[filesValue]++
				s[diskValue] += float64(info.Size())
			}
		}
		return nil
	})
	return s
}

func formatSample(s map[string]float64) string {
	var values []string
	for _, r := range soakResources {
		values = append(values, fmt.Sprintf("%s=%.0f", r.name, s[r.name]))
	}
	return strings.Join(values, " ")
}

// getAdmin returns the body of a path on the admin endpoint of broker i.
func (c *Cluster) getAdmin(i int, path string) string {
	var body []byte
	err := retryEverySecond(time.Minute, func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, "GET", "http://"+c.Brokers[i].configs["admin.listener"]+path, nil)
		if err != nil {
			return err
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("status %s", resp.Status)
		}
		body, err = io.ReadAll(resp.Body)
		return err
	})
	if err != nil {
		c.t.Fatalf("broker %d: GET %s: %v\n%s", i+1, path, err, Tail(c.Brokers[i].Log.String()))
	}
	return string(body)
}

func (c *Cluster) saveProfiles(suffix string) {
	paths := map[string]string{"heap": "/debug/pprof/heap?gc=1", "goroutine": "/debug/pprof/goroutine", "metrics": "/metrics"}
	for i := range c.Brokers {
		for _, kind := range slices.Sorted(maps.Keys(paths)) {
			saveArtifact(c.t, fmt.Sprintf("broker-%d-%s.%s", i+1, suffix, kind), c.getAdmin(i, paths[kind]))
		}
	}
}

func saveArtifact(t *testing.T, name, content string) {
	Must(t, os.WriteFile(filepath.Join(t.ArtifactDir(), name), []byte(content), 0o644))
}
