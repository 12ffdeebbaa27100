package deploy

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/promql/promqltest"
)

// declared holds the kinds and labels of the metrics in the metrics reference, which is generated from their
// declarations and checked against a scrape.
var declared = func() map[string]declaration {
	page, err := os.ReadFile("../docs/reference/metrics.md")
	if err != nil {
		panic(err)
	}
	out := make(map[string]declaration)
	row := regexp.MustCompile("(?m)^\\| `(jocko_[a-z_]+)` \\| ([a-z]+) \\| ([^|]*) \\|")
	for _, m := range row.FindAllStringSubmatch(string(page), -1) {
		labels := strings.Split(strings.ReplaceAll(m[3], "`", ""), ", ")
		out[m[1]] = declaration{m[2], append(labels, "job", "instance", "le")}
	}
	return out
}()

type declaration struct {
	kind   string
	labels []string
}

// known maps the name of every series that a broker exposes, or that Prometheus adds to a scrape, to its
// declaration.
var known = func() map[string]declaration {
	names := map[string]declaration{"up": {}}
	for name, d := range declared {
		if d.kind != "histogram" {
			names[name] = d
			continue
		}
		for _, suffix := range []string{"_bucket", "_sum", "_count"} {
			names[name+suffix] = d
		}
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	families, err := registry.Gather()
	if err != nil {
		panic(err)
	}
	for _, f := range families {
		names[f.GetName()] = declaration{}
	}
	return names
}()

func newParser() parser.Parser { return parser.NewParser(parser.Options{}) }

// checkQuery parses a query and checks that its metrics and matched labels exist.
func checkQuery(t *testing.T, where, query string) {
	t.Helper()
	expr, err := newParser().ParseExpr(strings.ReplaceAll(query, "$__rate_interval", "5m"))
	if err != nil {
		t.Errorf("%s: %v in %s", where, err, query)
		return
	}
	parser.Inspect(expr, func(n parser.Node, _ []parser.Node) error {
		s, ok := n.(*parser.VectorSelector)
		if !ok {
			return nil
		}
		d, ok := known[s.Name]
		if !ok {
			t.Errorf("%s: unknown metric %s", where, s.Name)
		}
		for _, m := range s.LabelMatchers {
			if m.Name != "__name__" && d.labels != nil && !slices.Contains(d.labels, m.Name) {
				t.Errorf("%s: %s has no label %s", where, s.Name, m.Name)
			}
		}
		return nil
	})
}

// panel holds the fields of a dashboard panel that the tests check.
type panel struct {
	ID         int    `json:"id"`
	Type       string `json:"type"`
	Title      string `json:"title"`
	Datasource struct {
		UID string `json:"uid"`
	} `json:"datasource"`
	GridPos struct{ H, W, X, Y int } `json:"gridPos"`
	Targets []struct {
		Expr string `json:"expr"`
	} `json:"targets"`
}

func TestDashboard(t *testing.T) {
	file, err := os.ReadFile("grafana/jocko.json")
	if err != nil {
		t.Fatal(err)
	}
	var d struct {
		UID        string  `json:"uid"`
		Panels     []panel `json:"panels"`
		Templating struct {
			List []struct{ Name, Type, Definition string } `json:"list"`
		} `json:"templating"`
		Annotations struct {
			List []struct{ Expr string } `json:"list"`
		} `json:"annotations"`
	}
	if err := json.Unmarshal(file, &d); err != nil {
		t.Fatal(err)
	}
	if d.Templating.List[0].Type != "datasource" {
		t.Error("the dashboard has no data source variable")
	}
	for _, v := range d.Templating.List[1:] {
		inner := strings.TrimSuffix(strings.TrimPrefix(v.Definition, "label_values("), ")")
		selector := inner[:strings.LastIndex(inner, ",")]
		checkQuery(t, "variable "+v.Name, selector)
	}
	for _, a := range d.Annotations.List {
		checkQuery(t, "annotation", a.Expr)
	}
	ids, rows := make(map[int]bool), 0
	var used [300][24]string
	for _, p := range d.Panels {
		if ids[p.ID] || p.Title == "" {
			t.Errorf("panel %d %q has a duplicate ID or no title", p.ID, p.Title)
		}
		ids[p.ID] = true
		for y := p.GridPos.Y; y < p.GridPos.Y+p.GridPos.H; y++ {
			for x := p.GridPos.X; x < p.GridPos.X+p.GridPos.W; x++ {
				if used[y][x] != "" {
					t.Fatalf("%q overlaps %q", p.Title, used[y][x])
				}
				used[y][x] = p.Title
			}
		}
		if p.Type == "row" {
			rows++
			continue
		}
		if p.Datasource.UID != "${datasource}" || len(p.Targets) == 0 {
			t.Errorf("%s has no query or uses a fixed data source", p.Title)
		}
		for _, target := range p.Targets {
			checkQuery(t, "panel "+p.Title, target.Expr)
		}
	}
	if rows != 7 {
		t.Errorf("%d rows, want 7", rows)
	}
}

// rules reads the alert rules.
func rules(t *testing.T) []rulefmt.Rule {
	t.Helper()
	groups, errs := rulefmt.ParseFile("prometheus/alerts.yml", false, model.LegacyValidation,
		newParser(), slog.New(slog.DiscardHandler))
	if len(errs) > 0 {
		t.Fatal(errs)
	}
	var out []rulefmt.Rule
	for _, g := range groups.Groups {
		out = append(out, g.Rules...)
	}
	return out
}

// TestAlertRules checks that each rule is complete, that its metrics exist, and that the runbook has a section for
// it.
func TestAlertRules(t *testing.T) {
	runbook, err := os.ReadFile("../docs/reference/runbook.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range rules(t) {
		checkQuery(t, r.Alert, r.Expr)
		for _, a := range []string{"summary", "description", "runbook_url"} {
			if r.Annotations[a] == "" {
				t.Errorf("%s has no %s", r.Alert, a)
			}
		}
		if s := r.Labels["severity"]; s != "page" && s != "ticket" {
			t.Errorf("%s: got severity %q, want page or ticket", r.Alert, s)
		}
		want := "docs/reference/runbook.md#" + strings.ToLower(r.Alert)
		if r.Annotations["runbook_url"] != want ||
			!strings.Contains(string(runbook), "\n## "+r.Alert+"\n") {
			t.Errorf("runbook has no section for %s, or link %s is wrong", r.Alert,
				r.Annotations["runbook_url"])
		}
	}
}

// firing holds, for each alert, the series that trigger it when they replace those in healthy. Values use
// Prometheus' test notation with one sample per minute: 0+1x240 is 0, 1, 2 and so on.
var firing = map[string]map[string]string{
	"JockoDown":                {`up{job="pods"}`: "0x240"},
	"JockoClusterDown":         {`jocko_build_info{job="pods"}`: "1x200 stale"},
	"JockoAllReplicasCrashed":  {"jocko_crash_leader_elections_total": "0x230 112x10"},
	"JockoRecordsLost":         {`jocko_health_faults{kind="records-lost"}`: "1x240"},
	"JockoClientLockedOut":     {`jocko_health_faults{kind="login-failing"}`: "1x240"},
	"JockoNotReady":            {"jocko_ready": "0x240"},
	"JockoRestarts":            {`process_start_time_seconds{job="pods"}`: "0x220 1 1 1 2 2 3 3 3"},
	"JockoPartitionsOffline":   {`jocko_health_partitions{condition="offline"}`: "2x240"},
	"JockoPartitionsFailing":   {`jocko_health_partitions{condition="unwritable"}`: "2x240"},
	"JockoHealthUnknown":       {`jocko_health_status{status="unknown"}`: "1x240"},
	"JockoUnhealthy":           {`jocko_health_faults{kind="quorum-fragile"}`: "1x240"},
	"JockoLogDirOffline":       {`jocko_log_dir_offline{dir="/d"}`: "1x240"},
	"JockoLogDirStalled":       {`jocko_log_dir_stalled{dir="/d"}`: "1x240"},
	"JockoDiskFull":            {`jocko_log_dir_full{dir="/d"}`: "1x240"},
	"JockoDiskFillsSoon":       {`jocko_log_dir_free_bytes{dir="/d"}`: "600-2x240"},
	"JockoDiskHangs":           {"jocko_metrics_stale_sources": "1x240"},
	"JockoNoController":        {"jocko_controller_active": "0x240"},
	"JockoMetadataStuck":       {"jocko_metadata_applied_index": "3x240"},
	"JockoUnderMinISR":         {`jocko_health_partitions{condition="under_min_isr"}`: "1x240"},
	"JockoUnderReplicated":     {`jocko_health_partitions{condition="under_replicated"}`: "1x240"},
	"JockoConsumerLagGrows":    {`jocko_group_lag_records{group="g",topic="t"}`: "0+100x240"},
	"JockoConsumerFallsBehind": {`jocko_group_lag_seconds{group="g",topic="t"}`: "0+60x240"},
	"JockoConsumerLagUnknown":  {`jocko_group_lag_unknown_partitions{group="g",topic="t",unit="records"}`: "1x240"},
	"JockoCompactionStuck":     {"jocko_cleaner_uncleanable_partitions": "1x240"},
	"JockoProduceSlow": {
		`jocko_request_duration_seconds_bucket{api="Produce",le="0.25"}`: "0+90x240",
		`jocko_request_duration_seconds_bucket{api="Produce",le="1"}`:    "0+100x240",
	},
	"JockoRequestMemoryFull":        {"jocko_request_memory_waiting_connections": "3x240"},
	"JockoTransactionHangs":         {"jocko_transactions_oldest_seconds": "3000+60x240"},
	"JockoLogCorruption":            {"jocko_log_corrupt_reads_total": "0x230 1x10"},
	"JockoUncleanElection":          {"jocko_unclean_leader_elections_total": "1x230 2x10"},
	"JockoQuarantinedLogs":          {`jocko_log_dir_quarantined_bytes{dir="/d"}`: "4096x240"},
	"JockoDiskOverCeiling":          {`jocko_log_dir_over_ceiling_bytes{dir="/d"}`: "4096x240"},
	"JockoEarlyDeletion":            {`jocko_retention_early_bytes_total{reason="pressure"}`: "0x230 4096x10"},
	"JockoReplicasPaused":           {"jocko_replicas_paused": "1x240"},
	"JockoCertificateExpiresSoon":   {"jocko_tls_certificate_expiry_timestamp_seconds": "1000000x240"},
	"JockoCertificateReloadFailing": {"jocko_tls_reload_failing": "1x240"},
	"JockoBackupFailing":            {"jocko_backup_failing": "1x240", `jocko_health_faults{kind="backup-failing"}`: "1x240"},
	"JockoTieredStorageFailing": {
		`jocko_tier_failing{operation="upload"}`: "1x240", `jocko_health_faults{kind="tier-upload-failing"}`: "1x240",
		`jocko_tier_failing{operation="read"}`: "1x240", `jocko_health_faults{kind="tier-unreadable"}`: "1x240",
	},
	"JockoPanics": {"jocko_handler_panics_total": "0x230 1x10"},
}

// healthy holds the series of a healthy, busy broker whose logs grow slowly.
var healthy = map[string]string{
	`up{job="pods"}`: "1x240", "jocko_ready": "1x240", `jocko_build_info{job="pods"}`: "1x240",
	// Another program in the same job is down, and another cluster is up.
	`up{job="pods",instance="other"}`: "0x240", `jocko_build_info{job="pods",namespace="other",instance="b"}`: "1x240",
	"jocko_crash_leader_elections_total": "0x240", `jocko_health_faults{kind="records-lost"}`: "0x240",
	`process_start_time_seconds{job="pods"}`:                                 "1000x240",
	`jocko_health_status{status="unknown"}`:                                  "0x240",
	`jocko_health_faults{kind="quorum-fragile"}`:                             "0x240",
	`jocko_health_faults{kind="login-failing"}`:                              "0x240",
	`jocko_health_partitions{condition="offline"}`:                           "0x240",
	`jocko_health_partitions{condition="unwritable"}`:                        "0x240",
	`jocko_health_partitions{condition="under_min_isr"}`:                     "0x240",
	`jocko_health_partitions{condition="under_replicated"}`:                  "0x240",
	`jocko_log_dir_offline{dir="/d"}`:                                        "0x240",
	`jocko_log_dir_full{dir="/d"}`:                                           "0x240",
	`jocko_log_dir_stalled{dir="/d"}`:                                        "0x240",
	`jocko_log_dir_free_bytes{dir="/d"}`:                                     "900000-2x240",
	`jocko_log_dir_total_bytes{dir="/d"}`:                                    "1000000x240",
	"jocko_metrics_stale_sources":                                            "0x240",
	"jocko_controller_active":                                                "1x240",
	"jocko_metadata_committed_index":                                         "1000+1x240",
	"jocko_metadata_applied_index":                                           "1000+1x240",
	`jocko_group_lag_records{group="g",topic="t"}`:                           "5000-10x240",
	`jocko_group_lag_records{group="idle",topic="t"}`:                        "2000x240",
	`jocko_group_lag_seconds{group="g",topic="t"}`:                           "20000-60x240",
	`jocko_group_lag_unknown_partitions{group="g",topic="t",unit="records"}`: "0x240",
	"jocko_cleaner_uncleanable_partitions":                                   "0x240",
	"jocko_cleaner_last_scan_timestamp_seconds":                              "0+60x240",
	`jocko_request_duration_seconds_bucket{api="Produce",le="0.25"}`:         "0+1000x240",
	`jocko_request_duration_seconds_bucket{api="Produce",le="1"}`:            "0+1001x240",
	`jocko_request_duration_seconds_bucket{api="Produce",le="+Inf"}`:         "0+1001x240",
	"jocko_request_memory_waiting_connections":                               "0x240",
	"jocko_transactions_oldest_seconds":                                      "30x240",
	"jocko_log_corrupt_reads_total":                                          "0x240",
	`jocko_log_dir_over_ceiling_bytes{dir="/d"}`:                             "0x240",
	`jocko_retention_early_bytes_total{reason="pressure"}`:                   "0x240",
	`jocko_retention_early_bytes_total{reason="share"}`:                      "0+4096x240",
	"jocko_tls_certificate_expiry_timestamp_seconds":                         "2000000x240",
	"jocko_tls_reload_failing":                                               "0x240",
	"jocko_backup_failing":                                                   "0x240",
	`jocko_health_faults{kind="backup-failing"}`:                             "0x240",
	"jocko_replicas_paused":                                                  "0x240",
	"jocko_log_corrupt_recoveries_total":                                     "0x240",
	"jocko_unclean_leader_elections_total":                                   "1x240",
	`jocko_log_dir_quarantined_bytes{dir="/d"}`:                              "0x240",
	"jocko_handler_panics_total":                                             "0x240",
	"jocko_tier_bytes":                                                       "0x240",
	`jocko_tier_failing{operation="upload"}`:                                 "0x240",
	`jocko_tier_failing{operation="read"}`:                                   "0x240",
	`jocko_health_faults{kind="tier-upload-failing"}`:                        "0x240",
	`jocko_health_faults{kind="tier-unreadable"}`:                            "0x240",
}

// fires reports whether an expression has a result at the four-hour mark, over the healthy series with some
// replaced.
func fires(t *testing.T, expr string, replaced map[string]string) bool {
	t.Helper()
	var load strings.Builder
	load.WriteString("load 1m\n")
	for series, values := range healthy {
		if other, ok := replaced[series]; ok {
			values = other
		}
		fmt.Fprintf(&load, "  %s %s\n", series, values)
	}
	storage := promqltest.LoadedStorage(t, load.String())
	defer storage.Close()
	engine := promqltest.NewTestEngine(t, false, 0, 1_000_000)
	q, err := engine.NewInstantQuery(context.Background(), storage,
		promql.NewPrometheusQueryOpts(false, 0, nil), expr, time.Unix(4*3600, 0))
	if err != nil {
		t.Fatal(err)
	}
	defer q.Close()
	vector, err := q.Exec(context.Background()).Vector()
	if err != nil {
		t.Fatal(err)
	}
	return len(vector) > 0
}

// TestAlertsFire checks that each alert fires only for its own fault, and that none fires for a healthy broker.
func TestAlertsFire(t *testing.T) {
	all := rules(t)
	for _, r := range all {
		if firing[r.Alert] == nil {
			t.Errorf("no fault makes %s fire", r.Alert)
		}
		if fires(t, r.Expr, nil) {
			t.Errorf("%s fires for a healthy broker", r.Alert)
		}
		for series := range firing[r.Alert] {
			if _, ok := healthy[series]; !ok {
				t.Errorf("%s: %s is not among the healthy series", r.Alert, series)
			}
		}
		for fault, series := range firing {
			if got := fires(t, r.Expr, series); got != (fault == r.Alert) {
				t.Errorf("with the fault for %s: unexpected state of alert %s: firing = %v", fault, r.Alert, got)
			}
		}
	}
}

// TestDiskFillsSoonWithTieredTopics checks that a disk which has just reached its eviction limit alerts only if it grows beyond it.
func TestDiskFillsSoonWithTieredTopics(t *testing.T) {
	for free, want := range map[string]bool{"900000-3000x220 240000x19": false, "900000-3000x240": true} {
		series := map[string]string{`jocko_log_dir_free_bytes{dir="/d"}`: free, "jocko_tier_bytes": "1+3000x240"}
		for _, r := range rules(t) {
			if got := fires(t, r.Expr, series); got != (want && r.Alert == "JockoDiskFillsSoon") {
				t.Errorf("with free bytes %s: unexpected state of alert %s: firing = %v", free, r.Alert, got)
			}
		}
	}
}
