package main

import (
	"compress/gzip"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/test/chaos"
	"github.com/travisjeffery/jocko/test/tier"
)

// TestDebugBundle plants a secret wherever the bundle could find one, and collects a cluster with a dead broker.
func TestDebugBundle(t *testing.T) {
	tier.Integration(t)
	path := filepath.Join(t.TempDir(), "bundle.tar.gz")
	synctest.Test(t, func(t *testing.T) {
		s := startSimulation(t, 3, config.Map{
			"admin.listener": "0.0.0.0:9680", "offsets.topic.num.partitions": "1",
			"cluster.secret": "PLANTED in the secret of all machines", "ssl.key.password": "PLANTED",
			"sasl.oauthbearer.expected.issuer": "https://user:PLANTED@example.com/?key=PLANTED",
		})
		defer s.Close()
		s.expect("topic create orders --partitions 1", exitOK)
		wire := s.Client(s.Machines)
		defer wire.Close()
		record := &kgo.Record{Topic: "orders", Key: []byte("PLANTED"), Value: []byte("PLANTED")}
		chaos.Must(t, wire.ProduceSync(t.Context(), record).FirstErr())
		var offsets kadm.Offsets
		offsets.Add(kadm.Offset{Topic: "orders", LeaderEpoch: -1, Metadata: "PLANTED"})
		for _, group := range []string{"billing", "https://user:PLANTED@example.com/"} {
			chaos.Must(t, kadm.NewClient(wire).CommitAllOffsets(t.Context(), group, offsets))
		}
		s.Machines[2].Kill()
		time.Sleep(20 * time.Second)

		s.expect("debug bundle "+path, exitUnknown, "log-dirs.json: log directories on broker 3", "admin.pprof.enable")
		s.expect("debug bundle "+path, exitError, "exists")
	})
	file, err := os.Open(path)
	chaos.Must(t, err)
	defer file.Close()
	if info, err := file.Stat(); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the file is not private: %v, %v", info.Mode(), err)
	}
	decompressed, err := gzip.NewReader(file)
	chaos.Must(t, err)
	archive, err := io.ReadAll(decompressed)
	chaos.Must(t, err)
	for line := range strings.Lines(string(archive)) {
		if strings.Contains(line, "PLANTED") {
			t.Errorf("the bundle has a secret: %q", line)
		}
	}
	for _, want := range []string{"broker 3 is down", `"billing"`, "jocko_health_status", "sasl.oauthbearer.expected.issuer"} {
		if !strings.Contains(string(archive), want) {
			t.Errorf("the bundle lacks %q", want)
		}
	}
}
