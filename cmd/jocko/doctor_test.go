package main

import (
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/test/tier"
)

// TestDoctorPassesRoutineOperations takes a cluster with a shipped config through what needs no operator's attention.
func TestDoctorPassesRoutineOperations(t *testing.T) {
	tier.Integration(t)
	shipped, err := os.ReadFile("../../deploy/config/small.properties")
	if err != nil {
		t.Fatal(err)
	}
	configs := config.Map{"log.dir.capacity.bytes": "64000000", "log.retention.disk.usage.percent": "85"} // as the file's comment suggests
	for line := range strings.Lines(string(shipped)) {
		key, value, ok := strings.Cut(strings.TrimSpace(line), "=")
		if ok && !strings.HasPrefix(key, "#") && !strings.Contains(key, "listener") && key != "log.dirs" { // those are the machine's
			configs[key] = value
		}
	}
	synctest.Test(t, func(t *testing.T) {
		s := startSimulation(t, 3, configs)
		defer s.Close()
		s.expect("topic create orders --partitions 12", exitOK)
		s.expect("perf produce orders --records 2000 --size 1000", exitOK)
		for _, m := range s.Machines {
			m.Stop()
			m.Start()
			<-m.Ready()
			s.expect("cluster health --wait 1m", exitOK)
		}
		s.expect("doctor", exitOK, "[skew]")

		added := s.NewMachine(4)
		added.Configs = config.Map{"node.id": "4"}
		s.Machines = append(s.Machines, added)
		added.Start()
		<-added.Ready()
		time.Sleep(time.Second) // The doctor asks another broker, whose metadata can be a moment behind.
		s.expect("doctor", exitOK, "broker 4 has 0 replicas")
		s.expect("cluster rebalance", exitOK)
		s.expect("doctor", exitOK)

		s.expect("broker decommission 4 --shorten-retention --yes", exitOK)
		added.Stop()
		time.Sleep(5 * time.Second)
		s.expect("doctor", exitOK)

		for range 12 {
			s.expect("perf produce orders --records 1000 --size 10000", exitOK)
			time.Sleep(5 * time.Second)
			s.expect("doctor", exitOK, "new records displace the oldest ones")
		}
		if _, output := s.run("consume orders --partition 0 --count 1 --format %o"); output == "0" {
			t.Error("the disks have not reached their ceiling")
		}
	})
}

func TestProduceBesideOfflinePartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startSimulation(t, 3, config.Map{})
		defer s.Close()
		s.expect("topic create orders --assign 3:1", exitOK)
		s.Machines[2].Stop()
		time.Sleep(time.Second)
		s.expect("produce orders --partition 1", exitOK)
		s.expect("produce orders --batch-bytes 100", exitOK)
		s.expect("produce orders --partition 0", exitError, "orders-0")
		s.expect("partition recover orders --yes", exitError, "start broker 3 first")
		s.expect("broker list", exitUnknown, "RELEASE", buildVersion().Version)
	})
}
