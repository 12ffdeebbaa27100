package main

import (
	"bytes"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// TestHealth probes a fake admin endpoint.
func TestHealth(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("/healthz", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte("ok\n"))
	})
	mux.HandleFunc("/readyz", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "broker is starting: opening logs", http.StatusServiceUnavailable)
	})
	s := httptest.NewServer(mux)
	defer s.Close()
	addr := strings.TrimPrefix(s.URL, "http://")
	_, port, _ := net.SplitHostPort(addr)
	secure := httptest.NewUnstartedServer(mux)
	secure.Config.ErrorLog = log.New(io.Discard, "", 0)
	secure.StartTLS()
	defer secure.Close()
	unresponsive, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer unresponsive.Close()
	closed, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	closed.Close()

	for _, tc := range []struct {
		args []string
		env  string
		code int
		want string
	}{
		{[]string{"--live", "--admin", addr}, "", exitOK, "ok"},
		{[]string{"--admin", addr}, "", exitError, "not ready: broker is starting: opening logs"},
		{[]string{"--live"}, secure.Listener.Addr().String(), exitOK, "ok"},
		{nil, secure.Listener.Addr().String(), exitError, "not ready: broker is starting"},
		{[]string{"--live"}, addr, exitOK, "ok"},
		{[]string{"--live"}, ":" + port, exitOK, "ok"},
		{[]string{"--live"}, "0.0.0.0:" + port, exitOK, "ok"},
		{[]string{"--admin", closed.Addr().String()}, "", exitError, "cannot connect to"},
		{
			[]string{"--timeout", "50ms", "--admin", unresponsive.Addr().String()},
			"", exitError, "timed out waiting for",
		},
		{[]string{"--admin", "a b:1"}, "", exitUsage, "invalid address"},
		{[]string{"extra"}, "", exitUsage, "extra"},
	} {
		t.Setenv(adminListenerEnv, tc.env)
		var out, errOut bytes.Buffer
		code := run(append([]string{"health"}, tc.args...), strings.NewReader(""), &out, &errOut)
		if output := out.String() + errOut.String(); code != tc.code || !strings.Contains(output, tc.want) {
			t.Errorf("%v with %q: %d %q, want %d %q", tc.args, tc.env, code, output, tc.code, tc.want)
		}
	}
}
