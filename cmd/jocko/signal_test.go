//go:build unix

package main

import (
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/travisjeffery/jocko/test/tier"
)

// TestSignals checks that SIGINT, SIGTERM and SIGHUP cause a clean, logged shutdown, and that an ignored SIGHUP
// stays ignored.
func TestSignals(t *testing.T) {
	tier.Integration(t)
	// Children inherit ignored signals, such as SIGHUP under nohup. Handling it here restores its default effect in
	// them.
	hangUps := make(chan os.Signal, 1)
	signal.Notify(hangUps, syscall.SIGHUP)
	t.Cleanup(func() { signal.Stop(hangUps) })
	for name, c := range map[string]struct {
		shell   string
		signals []syscall.Signal
		code    int
		reason  string
	}{
		"SIGINT":  {"exec", []syscall.Signal{syscall.SIGINT}, 0, "interrupt"},
		"SIGTERM": {"exec", []syscall.Signal{syscall.SIGTERM}, 0, "terminated"},
		"SIGHUP":  {"exec", []syscall.Signal{syscall.SIGHUP}, 129, "hangup"},
		"ignored SIGHUP": {
			`trap "" HUP; exec`, []syscall.Signal{syscall.SIGHUP, syscall.SIGTERM}, 0, "terminated",
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "data")
			s := newServerProcess(t, c.shell, "--data", dir)
			s.awaitReady()
			for _, signal := range c.signals {
				s.signal(signal)
			}
			out := s.remainingOutput()
			if code := s.wait(); code != c.code {
				t.Errorf("exit code %d, want %d", code, c.code)
			}
			const want = "Stopping. Press Ctrl-C again to exit immediately.\nStopped after "
			if !strings.HasPrefix(out, want) {
				t.Errorf("got stdout %q", out)
			}
			s.assertLogged(`msg="broker stopping" reason=` + c.reason)
			s.assertLogged(`msg="broker stopped" seconds=`)
			if _, err := os.Stat(filepath.Join(dir, ".kafka_cleanshutdown")); err != nil {
				t.Error(err)
			}
		})
	}
}

// TestSecondSignal checks that a second signal kills a broker whose shutdown is blocked on a full stdout pipe.
func TestSecondSignal(t *testing.T) {
	tier.Integration(t)
	s := newServerProcess(t, "exec", "--data", filepath.Join(t.TempDir(), "data"))
	s.awaitReady()
	s.fillOutput()
	s.signal(syscall.SIGINT)
	s.awaitLog("broker stopping")
	s.signal(syscall.SIGINT)
	s.wait()
	status := s.cmd.ProcessState.Sys().(syscall.WaitStatus)
	if !status.Signaled() || status.Signal() != syscall.SIGINT {
		t.Errorf("ended with %v", s.cmd.ProcessState)
	}
}
