package main

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/doctor"
	"github.com/travisjeffery/jocko/test/sim"
	"github.com/travisjeffery/jocko/test/tier"
)

// simulation runs command lines against a cluster in virtual time.
type simulation struct {
	*sim.Cluster
	t         *testing.T
	bootstrap string
}

func startSimulation(t *testing.T, brokers int, configs config.Map) *simulation {
	s := &simulation{Cluster: sim.New(t, 1, brokers, configs), t: t}
	var addresses []string
	for _, m := range s.Machines {
		m.Configs = config.Map{"node.id": strconv.Itoa(m.Number)}
		m.Start()
		addresses = append([]string{m.Addr()}, addresses...) // the tests break the last brokers, so those are tried first
	}
	for _, m := range s.Machines {
		<-m.Ready()
	}
	s.bootstrap = strings.Join(addresses, ",")
	return s
}

// run runs a command line without quotes, and returns its exit code and its standard output and error.
func (s *simulation) run(line string) (code int, output string) {
	var out bytes.Buffer
	code = runWithDialer(s.t.Context(), s.Net.Host("10.0.1.1").Dial, append(strings.Fields(line), "--bootstrap", s.bootstrap), &out, &out)
	return code, out.String()
}

// runWithDialer runs a command line in a simulated network, with ten lines as its input, and returns its exit code.
func runWithDialer(ctx context.Context, dial dialFunc, args []string, stdout, stderr io.Writer) int {
	ctx, cancel := context.WithCancel(context.WithValue(ctx, dialerKey{}, dial))
	defer cancel()
	root := newRoot()
	root.SetArgs(args)
	root.SetIn(strings.NewReader(strings.Repeat("record\n", 10)))
	root.SetOut(stdout)
	root.SetErr(stderr)
	cmd, err := root.ExecuteContextC(ctx)
	return report(cmd, args, err)
}

// expect checks the exit code of a command, that it does not time out, and that its output has all of parts.
func (s *simulation) expect(line string, code int, parts ...string) {
	s.t.Helper()
	began := time.Now()
	got, output := s.run(line)
	if took := time.Since(began); got != code || code == exitUnknown && took >= defaultTimeout {
		s.t.Errorf("%s: exit code %d after %v, want %d:\n%s", line, got, took, code, output)
	}
	for _, part := range parts {
		if !strings.Contains(output, part) {
			s.t.Errorf("%s: the output lacks %q:\n%s", line, part, output)
		}
	}
}

func TestPartialResults(t *testing.T) {
	tier.Integration(t)
	for name, disable := range map[string]func(*simulation, *sim.Machine){
		"dead":   func(_ *simulation, m *sim.Machine) { m.Kill() },
		"paused": func(s *simulation, m *sim.Machine) { s.Net.Stall(m.IP, true) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := startSimulation(t, 3, config.Map{"offsets.topic.num.partitions": "3", "auto.balance.enable": "false"})
				defer s.Close()
				s.expect("topic create single --partitions 3 --replication-factor 1", exitOK)
				for _, group := range []string{"a", "b", "c"} {
					s.expect("group reset-offsets "+group+" --topic single --to-earliest --execute", exitOK)
				}
				s.expect("log-dirs", exitOK)

				disable(s, s.Machines[2])
				time.Sleep(20 * time.Second)
				for _, line := range []string{"log-dirs", "explain disk", "broker list", "topic list --long"} {
					s.expect(line, exitUnknown, "log directories on broker 3: the broker is down")
				}
				s.expect("quarantine list", exitUnknown, "quarantined directories on broker 3")
				s.expect("doctor", exitError, "CRITICAL: broker 3 is down", "effect: 1 partition offline", "effect: the disks check is incomplete")
				s.expect("group list", exitOK, "a\nb\nc\n")
				s.expect("group lag --by group", exitUnknown, ">=0", "offsets of single-")
				s.expect("topic describe single", exitUnknown, "PARTITION", "no leader")
				s.expect("partition offsets single", exitUnknown, "?", "no leader")
				s.expect("txn describe-producers single", exitUnknown, "producers of single-")
				s.expect("log-dirs --json", exitUnknown, `"incomplete":{"missing":[{"what":"log directories","broker":3`)

				disable(s, s.Machines[1])
				time.Sleep(20 * time.Second)
				for _, line := range []string{
					"log-dirs", "explain disk", "group list", "group lag", "txn list", "topic list", "topic describe single",
					"partition list", "cluster describe", "cluster voters", "broker list", "user list", "quota list", "config describe topic single",
				} {
					s.expect(line, exitUnknown, "the last known state, from ")
				}
				for _, line := range []string{"topic delete single", "acl create --allow-principal a --topic single --operation read"} {
					s.expect(line+" --dry-run", exitError, "no controller")
				}
				s.expect("cluster moves", exitUnknown, "only the controller knows")
				s.expect("log-dirs", exitUnknown, "online", "log directories on broker 2")
				s.expect("group reset-offsets --all-groups --all-topics --to-latest --execute", exitError, "groups on broker 2")
			})
		})
	}
}

// followDoctor runs the commands that the doctor suggests until it finds no problem.
func (s *simulation) followDoctor() {
	s.t.Helper()
	var output string
	for range 10 {
		var code int
		if code, output = s.run("doctor --json"); code == exitOK {
			return
		}
		var report doctor.Report
		if err := json.NewDecoder(strings.NewReader(output)).Decode(&report); err != nil {
			s.t.Fatalf("%v: %s", err, output)
		}
		for _, a := range report.Findings[0].Actions { // a fix may make the advice for the other findings obsolete
			code, output := s.run(strings.TrimPrefix(a.Command, "jocko "))
			if a.Effect == doctor.Fixes && code != exitOK || code == exitUsage {
				s.t.Fatalf("%s: exit code %d:\n%s", a.Command, code, output)
			}
		}
		time.Sleep(30 * time.Second)
	}
	s.t.Fatalf("the doctor's commands did not resolve its findings:\n%s", output)
}

func TestDoctorCommandsResolveFindings(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		s := startSimulation(t, 4, config.Map{"offsets.topic.num.partitions": "1", "auto.balance.enable": "false"})
		defer s.Close()
		for _, line := range []string{
			"topic create single --partitions 1 --replication-factor 1", "produce single",
			"topic create trimmed --partitions 1", "produce trimmed",
			"group reset-offsets late --topic trimmed --to-earliest --execute", "records trim trimmed --before latest",
			"config set broker 2 message.max.bytes=2000000",
		} {
			s.expect(line, exitOK)
		}
		time.Sleep(time.Second)
		s.expect("doctor", exitError, "[single-replica]", "[group-lost-records]", "[config-drift]")
		s.followDoctor()

		s.expect("topic create wide --partitions 4", exitOK)
		s.Machines[3].Kill()
		time.Sleep(20 * time.Second)
		s.expect("doctor", exitError, "$ jocko broker decommission 4")
		s.followDoctor()
		s.expect("consume single --exit", exitOK, strings.Repeat("record\n", 10))
	})
}
