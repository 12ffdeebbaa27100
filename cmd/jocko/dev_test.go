//go:build unix

package main

import (
	"context"
	"net"
	"net/http"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// newDevProcess starts jocko dev, and checks at the end of the test that it has left no files.
func newDevProcess(t *testing.T, args ...string) *serverProcess {
	tmp := t.TempDir()
	t.Cleanup(func() {
		if left, err := filepath.Glob(filepath.Join(tmp, "jocko*")); err != nil || len(left) > 0 {
			t.Errorf("the temporary directory holds %v, %v", left, err)
		}
	})
	args = append([]string{"dev", "--override", "admin.listener=127.0.0.1:0"}, args...)
	return startProcess(t, "TMPDIR='"+tmp+"' exec", args)
}

func TestDevServesReplicatedTraffic(t *testing.T) {
	p := newDevProcess(t, "--port", "0", "--nodes", "3", "--traffic", "--schema-registry=0")
	banner := p.awaitReady()
	printed := regexp.MustCompile(`clients +(\S+)\n +console +(\S+)`).FindStringSubmatch(banner)
	if printed == nil || !strings.Contains(banner, "schemas  http://127.0.0.1:") {
		t.Fatalf("no addresses in the banner:\n%s", banner)
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(printed[1], ",")...), kgo.ConsumeTopics(ordersTopic))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	topics, err := kadm.NewClient(cl).ListTopics(ctx)
	if err != nil || topics[ordersTopic].Partitions.NumReplicas() != 3 {
		t.Errorf("got topics %v, %v; want three replicas of orders", topics, err)
	}
	for received := 0; received <= sampleOrders; {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("after %d orders: %v", received, err)
		}
		received += fetches.NumRecords()
	}
	resp, err := http.Get(printed[2])
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		t.Errorf("the console returned %s", resp.Status)
	}
	p.signal(syscall.SIGINT)
	if code := p.wait(); code != exitOK {
		t.Errorf("exit code %d:\n%s", code, p.stderr.text())
	}
}

func TestDevRejectsBadInput(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	for want, args := range map[string][]string{
		taken.Addr().String() + " is in use": {"--port", strconv.Itoa(taken.Addr().(*net.TCPAddr).Port)},

		"want 1 to 9": {"--nodes", "0"},
		"log.dirs":    {"--port", "0", "--override", "log.dirs=" + t.TempDir()},
	} {
		p := newDevProcess(t, args...)
		if p.wait() == exitOK {
			t.Errorf("jocko dev %v succeeded", args)
		}
		p.assertLogged(want)
	}
}
