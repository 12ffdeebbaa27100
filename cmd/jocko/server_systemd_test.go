//go:build unix

package main

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// scriptedStart is a node whose startup follows the clock.
type scriptedStart struct {
	began time.Time
	ready chan struct{}
	// The node recovers its logs, and then lacks a controller for a while.
	recovery, withoutController time.Duration
}

func (s scriptedStart) Ready() <-chan struct{} { return s.ready }

func (s scriptedStart) StartupStep() string {
	if time.Since(s.began) < s.recovery {
		return "opening logs"
	}
	return "catching up"
}

func (s scriptedStart) LacksController() bool {
	elapsed := time.Since(s.began)
	return elapsed >= s.recovery && elapsed < s.recovery+s.withoutController
}

func TestSystemdWaitsUnlessPeersAreMissing(t *testing.T) {
	for _, c := range []struct {
		name                        string
		recovery, withoutController time.Duration
		want                        []string
	}{
		{"slow recovery", time.Hour, 0, []string{"STATUS=opening logs", "STATUS=catching up"}},
		{"election after a slow recovery", time.Hour, 9 * time.Second, []string{"STATUS=opening logs", "STATUS=catching up"}},
		{"first node of a cluster", 0, time.Hour, []string{"STATUS=catching up", "READY=1\nSTATUS=" + statusWithoutPeers, "STATUS=catching up"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := scriptedStart{time.Now(), make(chan struct{}), c.recovery, c.withoutController}
				time.AfterFunc(2*time.Hour, func() { close(n.ready) })
				var got []string
				systemdReporter{notify: func(message string) { got = append(got, message) }}.followStartup(t.Context(), n)
				if !slices.Equal(got, c.want) {
					t.Errorf("systemd received %q, want %q", got, c.want)
				}
			})
		})
	}
}

// listenAsSystemd returns the socket on which the test's subprocesses notify systemd, and the shell prefix that names it.
func listenAsSystemd(t *testing.T) (socket *net.UnixConn, shell string) {
	dir, err := os.MkdirTemp("", "") // The path of t.TempDir can be too long for a socket.
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	path := filepath.Join(dir, "notify")
	socket, err = net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { socket.Close() })
	return socket, "NOTIFY_SOCKET='" + path + "' exec"
}

// awaitNotification skips the steps of the startup, and returns the next other message.
func awaitNotification(t *testing.T, socket *net.UnixConn) string {
	t.Helper()
	if err := socket.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	for buffer := make([]byte, 4096); ; {
		n, err := socket.Read(buffer)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasPrefix(string(buffer[:n]), "STATUS=broker is starting") {
			return string(buffer[:n])
		}
	}
}

func TestServerNotifiesSystemd(t *testing.T) {
	t.Parallel()
	socket, shell := listenAsSystemd(t)
	s := newServerProcess(t, shell, "--data", t.TempDir())
	if got, want := awaitNotification(t, socket), "READY=1\nSTATUS="+statusServing; got != want {
		t.Fatalf("systemd received %q, want %q", got, want)
	}
	s.awaitReady()
	s.signal(syscall.SIGTERM)
	if got, want := awaitNotification(t, socket), "STATUS="+statusStopping; got != want {
		t.Errorf("systemd received %q, want %q", got, want)
	}
	if code := s.wait(); code != 0 {
		t.Errorf("the broker exited with %d", code)
	}
}

func TestFailedStartIsNotReady(t *testing.T) {
	t.Parallel()
	socket, shell := listenAsSystemd(t)
	s := newServerProcess(t, shell, "--data", t.TempDir(), "--override", "num.partitions=three")
	if got, want := awaitNotification(t, socket), "STATUS="+statusFailed; got != want {
		t.Errorf("systemd received %q, want %q", got, want)
	}
	if s.wait() == 0 {
		t.Error("the broker exited with 0")
	}
}
