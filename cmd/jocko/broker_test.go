package main

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
)

// A broker that hangs stays registered and in every ISR until its session expires.
func TestBrokerCommandsUseHealthReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startSimulation(t, 3, config.Map{"broker.session.timeout.ms": "120000", "replica.lag.time.max.ms": "120000"})
		defer s.Close()
		s.expect("topic create orders --assign 1,2,3 -c min.insync.replicas=2", exitOK)
		time.Sleep(10 * time.Second)
		s.expect("broker safe-to-stop 2", exitOK)

		s.Net.Stall(s.Machines[2].IP, true)
		time.Sleep(5 * time.Second)
		s.expect("broker safe-to-stop 2", exitError, "would depend on broker 3, which has the fault broker-unresponsive", "majority")
		s.expect("broker list", exitUnknown, "broker-unresponsive")
	})
}

func TestDoctorResolvesSkewAfterRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startSimulation(t, 3, config.Map{})
		defer s.Close()
		s.expect("topic create orders --partitions 12", exitOK)
		s.Machines[1].Stop()
		s.Machines[1].Start()
		time.Sleep(20 * time.Second)
		s.expect("doctor", exitOK, "[skew]", "To fix it:\n    $ jocko partition elect --all")
		s.expect("partition elect --all", exitOK)
		time.Sleep(time.Second)
		if _, output := s.run("doctor"); strings.Contains(output, "[skew]") {
			t.Errorf("the skew remains:\n%s", output)
		}
	})
}
