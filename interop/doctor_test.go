package interop

import (
	"context"
	"encoding/json"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/interop/brokers"
)

// TestDoctorAgainstKafka runs jocko doctor and the repair commands against Apache Kafka, whatever the target.
func TestDoctorAgainstKafka(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	binary, err := brokers.BuildJocko(ctx)
	must(err)
	b, err := brokers.Start(ctx, brokers.Kafka, brokers.Options{
		Dir: t.TempDir(), Heap: "256m", Config: map[string]string{"offsets.topic.num.partitions": "1"},
	})
	must(err)
	defer b.Kill()
	jocko := func(args string) *exec.Cmd {
		return exec.CommandContext(ctx, binary, append(strings.Fields(args), "-b", b.Addr, "--timeout", "30s")...)
	}
	// diagnose returns the IDs of the findings above info, and the skipped checks. The disk belongs to the machine.
	diagnose := func() string {
		out, exit := jocko("doctor --json").Output()
		var report struct {
			Healthy  bool
			Findings []struct{ ID, Severity string }
			Skipped  []struct{ Check, Reason string }
		}
		if err := json.Unmarshal(out, &report); err != nil || report.Healthy != (exit == nil) {
			t.Fatalf("doctor returned %v and printed %s", exit, out)
		}
		var words []string
		for _, f := range report.Findings {
			if f.Severity != "info" && f.ID != "disk-filling" {
				words = append(words, f.ID)
			}
		}
		for _, s := range report.Skipped {
			words = append(words, s.Check+":"+s.Reason)
		}
		return strings.Join(words, " ")
	}

	cl, err := kgo.NewClient(kgo.SeedBrokers(b.Addr), kgo.DefaultProduceTopic("t"))
	must(err)
	defer cl.Close()
	adm := kadm.NewClient(cl)
	_, err = adm.CreateTopic(ctx, 1, 1, map[string]*string{"retention.ms": new("36000000")}, "t")
	must(err)
	for _, age := range slices.Repeat([]time.Duration{9 * time.Hour}, 10) {
		must(cl.ProduceSync(ctx, &kgo.Record{Timestamp: time.Now().Add(-age)}).FirstErr())
	}
	at := func(offset int64) (o kadm.Offsets) {
		o.AddOffset("t", 0, offset, -1)
		return o
	}
	const skipped = "corruption:unsupported certificates:inapplicable"
	must(adm.CommitAllOffsets(ctx, "current", at(10)))
	if got := diagnose(); got != skipped {
		t.Errorf("healthy broker: %s", got)
	}
	must(adm.CommitAllOffsets(ctx, "late", at(5)))
	must(adm.CommitAllOffsets(ctx, "too-late", at(0)))
	_, err = adm.DeleteRecords(ctx, at(3))
	must(err)
	if got := diagnose(); got != "group-lost-records group-near-retention "+skipped {
		t.Errorf("lagging groups: %s", got)
	}
	for _, command := range []string{"quarantine list", "partition recover t:0 --yes"} {
		if out, err := jocko(command).CombinedOutput(); err == nil || !strings.Contains(string(out), "it is Apache Kafka") {
			t.Errorf("%s returned %v and printed %s", command, err, out)
		}
	}
}
