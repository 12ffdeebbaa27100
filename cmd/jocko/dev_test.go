//go:build unix

package main

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"os"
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
func newDevProcess(t *testing.T, args ...string) *serverProcess { return startDev(t, "exec", args) }

// startDev is like newDevProcess, with shell as a prefix to the command.
func startDev(t *testing.T, shell string, args []string) *serverProcess {
	tmp := t.TempDir()
	t.Cleanup(func() {
		if left, err := filepath.Glob(filepath.Join(tmp, "jocko*")); err != nil || len(left) > 0 {
			t.Errorf("the temporary directory holds %v, %v", left, err)
		}
	})
	args = append([]string{"dev", "--override", "admin.listener=127.0.0.1:0"}, args...)
	return startProcess(t, "export TMPDIR='"+tmp+"'; "+shell, args)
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

		"need --control":              {"--tls"},
		"want NAME:PASSWORD":          {"--control", "--user", "alice"},
		"Did you mean num.partitions": {"--control", "--override", "num.partition=1"},
		"want 1 to 9":                 {"--nodes", "0"},
		"log.dirs":                    {"--port", "0", "--override", "log.dirs=" + t.TempDir()},
	} {
		p := newDevProcess(t, args...)
		if p.wait() == exitOK {
			t.Errorf("jocko dev %v succeeded", args)
		}
		p.assertLogged(want)
	}
}

// openInput returns a pipe, and the redirection that makes it the standard input of a command.
func openInput(t *testing.T) (input *os.File, redirection string) {
	path := filepath.Join(t.TempDir(), "input")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	input, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { input.Close() })
	return input, "<'" + path + "'"
}

func readDevReady(p *serverProcess) (ready devReady) {
	p.in.Close() // so that an exit ends the output
	if err := json.NewDecoder(p.out).Decode(&ready); err != nil {
		p.t.Fatalf("%v\n%s", err, p.stderr.text())
	}
	return ready
}

func expectStatus(t *testing.T, method, url, token string, want int) {
	t.Helper()
	r, _ := http.NewRequest(method, url, nil)
	r.Header.Set("Authorization", "Bearer "+token)
	resp, err := http.DefaultClient.Do(r)
	if err != nil || resp.StatusCode != want {
		t.Fatalf("got %v, %v; want status %d", resp, err, want)
	}
	resp.Body.Close()
}

func TestDevRegistryAndConsoleOutliveTheFirstBroker(t *testing.T) {
	_, redirection := openInput(t)
	ready := readDevReady(startDev(t, "exec "+redirection, []string{"--control", "--nodes", "3"}))
	expectStatus(t, http.MethodPost, ready.ControlURL+"/brokers/1/kill", ready.Token, http.StatusOK)
	expectStatus(t, http.MethodGet, ready.SchemaRegistryURL+"/subjects", "", http.StatusOK)
	expectStatus(t, http.MethodGet, ready.ConsoleURL, "", http.StatusOK)
}

func TestDevControlSurvivesARequestForAThreadDump(t *testing.T) {
	_, redirection := openInput(t)
	p := startDev(t, "exec "+redirection, []string{"--control"})
	ready := readDevReady(p)
	p.signal(syscall.SIGQUIT)
	expectStatus(t, http.MethodPost, ready.ControlURL+"/stop", ready.Token, http.StatusOK)
	if code := p.wait(); code != exitOK {
		t.Errorf("exit code %d:\n%s", code, p.stderr.text())
	}
}

func TestDevControlEnds(t *testing.T) {
	for _, reason := range []string{"the test has stopped the cluster", "standard input is closed", "the parent process has ended"} {
		input, redirection := openInput(t)
		// The trap keeps the shell from replacing itself with the command.
		p := startDev(t, "trap : EXIT; "+redirection, []string{
			"--control", "--tls", "--user", "alice:a:b",
			"--override", "listener.name.sasl_ssl.ssl.client.auth=required", "--override", "sasl.enabled.mechanisms=PLAIN",
		})
		ready := readDevReady(p)
		_, err := os.Stat(ready.CAFile)
		if err != nil || !strings.HasPrefix(ready.SchemaRegistryURL, "https://") || !strings.HasPrefix(ready.ControlURL, "http://127.0.0.1:") {
			t.Errorf("got %+v, %v", ready, err)
		}
		expectStatus(t, http.MethodPost, ready.ControlURL+"/stop", "", http.StatusUnauthorized)
		switch reason {
		case "the test has stopped the cluster":
			expectStatus(t, http.MethodPost, ready.ControlURL+"/stop", ready.Token, http.StatusOK)
		case "standard input is closed":
			input.Close()
		default:
			p.signal(syscall.SIGKILL)
		}
		p.awaitLog(reason)
		if code := p.wait(); code > exitOK || strings.Contains(p.stderr.text(), "config has no effect") {
			t.Errorf("exit code %d:\n%s", code, p.stderr.text())
		}
	}
}

func TestDevControlExitsWithTheCauseOfAFailure(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	_, redirection := openInput(t)
	p := startDev(t, "exec "+redirection, []string{"--control", "--nodes", "3", "--schema-registry=" + taken.Addr().String()})
	if code := p.wait(); code != exitError {
		t.Errorf("exit code %d", code)
	}
	p.assertLogged("broker 1 has failed")
	p.assertLogged(taken.Addr().String() + " is in use")
}
