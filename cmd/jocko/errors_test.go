package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/jockotest"
)

// rawErrorFragments are pieces of Go library errors that must not appear in command output.
var rawErrorFragments = []string{
	"dial tcp", "read tcp", "write tcp", "lookup ", "connect:", "context ", "EOF", "i/o timeout",
	"strconv", "parsing", "json:", "time:", "invalid character", "unexpected end", "unmarshal",
	"no such file", ": is a directory", "not a directory", "open /", "stat /", "use of closed",
	"syscall", "errno", "<nil>", "%!", "unable to", "Unwrap", "*", "base64 data", "regexp",
	"response size", "arg(s)", "shard", "broker replied", "x509:", "tls:", "remote error", "oauth2:", "new connection",
}

// TestErrorsHideLibraryText makes commands fail in many ways and checks their messages.
func TestErrorsHideLibraryText(t *testing.T) {
	broker := testCluster(t)
	dir := t.TempDir()
	file := func(name, text string) string {
		name = filepath.Join(dir, name)
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		return name
	}
	none := filepath.Join(dir, "none")
	topic := "words-" + strings.ToLower(t.Name())
	mustRun(t, "topic", "create", topic, "--bootstrap", broker)
	addresses := map[string]string{
		"refused": "127.0.0.1:1", "unknown": "no-such-host.invalid:9092",
		"silent": fakeBroker(t, func(net.Conn) { select {} }),
		"closed": fakeBroker(t, func(c net.Conn) { c.Close() }),
		"web": fakeBroker(t,
			func(c net.Conn) { _, _ = io.WriteString(c, "HTTP/1.1 400 No\r\n\r\n") }),
		"truncated": truncatingProxy(t, broker, 200), "wrong": "host:port:9",
		"portless": "127.0.0.1:many",
	}
	commands := [][]string{
		{"topic", "list"},
		{"produce", topic},
		{"consume", topic, "--exit"},
		{"cluster", "describe"},
		{"consume", topic, "--exit", "--group", "g"},
		{"group", "describe", "g"},
		{"perf", "produce", topic, "--records", "1"},
		{"txn", "list"},
	}
	var waits sync.WaitGroup
	for _, address := range addresses {
		for _, line := range commands {
			waits.Go(func() {
				assertFailsReadably(
					t,
					slices.Concat(line, []string{"--bootstrap", address, "--timeout", "300ms"})...)
			})
		}
	}
	waits.Wait()
	for _, line := range [][]string{
		{"topic", "describe", "no-such-topic"},
		{"topic", "create", topic},
		{"topic", "create", "x", "--partitions", "many"},
		{"topic", "create", "x", "-p", "-7"},
		{"topic", "create", "x", "-p", "99999999999"},
		{"topic", "create", "bad/name"},
		{"topic", "create", "x", "--config", "retention.ms=soon"},
		{"topic", "list", "["},
		{"topic", "alter", topic, "-p", "1"},
		{"topic", "list", "--timeout", "5"},
		{"topic", "list", "one", "two"},
		{"server", "one", "two"},
		{"topic", "list", "--timeout", "soon"},
		{"consume", topic, "--count", "x"},
		{"consume", topic, "--offset", "soon"},
		{"consume", topic, "--partition", "x"},
		{"consume", topic, "--partition", "99"},
		{"consume", topic, "--offset", "77"},
		{"consume", topic, "--format", "%"},
		{"consume", "no-such-topic"},
		{"produce", topic, none},
		{"produce", topic, dir},
		{"produce", topic, none + "/below"},
		{"produce", topic, "--format", "json", file("a.json", `{"value":`)},
		{"produce", topic, "--format", "json", file("b.json", `{"value":5}`)},
		{"produce", topic, "--format", "json", file("c.json", `{"value_base64":"?"}`)},
		{"produce", topic, "--header", "x"},
		{"produce", topic, "--level", "x"},
		{"produce", topic, "--idempotent=perhaps"},
		{"produce", topic, "--partition", "70000000000"},
		{"config", "set", "topic", topic, "no.such.key=1"},
		{"config", "describe", "broker", "x"},
		{"group", "reset-offsets", "g", "--from-file", none, "--execute"},
		{"group", "reset-offsets", "g", "--from-file", file("a.csv", `"t,0,1`)},
		{"group", "reset-offsets", "g", "--from-file", file("b.csv", "t,x,1")},
		{"group", "reset-offsets", "g", "--from-file", dir},
		{"group", "describe", "no-such-group"},
		{"group", "delete", "no-such-group"},
		{"txn", "describe", "no-such-id"},
		{"txn", "list", "--pattern", "("},
		{"txn", "abort", topic, "0", "--start-offset", "5"},
		{"txn", "find-hanging", "--broker", "99"},
		{"dump-log", none},
		{"dump-log", dir},
		{"dump-log", file("00000000000000000000.log", "torn")},
		{"dump-log", file("x.index", "torn")},
		{"dump-log", none + "/below/x"},
		{"dump-log", file("00000000000000000000.snapshot", "torn")},
		{"dump-metadata", none},
		{"dump-metadata", file("plain", "x")},
		{"perf", "produce", topic, "--size", "x"},
		{"perf", "latency", "no-such-topic-/"},
	} {
		if strings.HasPrefix(line[0], "dump") {
			assertFailsReadably(t, line...)
			continue
		}
		assertFailsReadably(t, append(line, "--bootstrap", broker, "--timeout", "1s")...)
	}
}

// assertFailsReadably runs a command line that must fail without printing raw library errors.
func assertFailsReadably(t *testing.T, line ...string) {
	t.Helper()
	var out, errOut bytes.Buffer
	code := run(line, strings.NewReader("x\n"), &out, &errOut)
	text := errOut.String()
	name := strings.Join(line, " ")
	if code == 0 && !strings.HasPrefix(line[0], "dump") {
		t.Errorf("jocko %s succeeded: %s%s", name, out.String(), text)
	}
	for _, bad := range rawErrorFragments {
		if strings.Contains(text, bad) {
			t.Errorf("jocko %s printed %q:\n%s", name, bad, text)
		}
	}
}

func mustRun(t *testing.T, line ...string) {
	t.Helper()
	var out bytes.Buffer
	if code := run(line, strings.NewReader(""), &out, &out); code != 0 {
		t.Fatalf("jocko %s: %s", strings.Join(line, " "), out.String())
	}
}

// fakeBroker listens on a free port, calls serve for each connection, and returns its address.
func fakeBroker(t *testing.T, serve func(net.Conn)) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			t.Cleanup(func() { c.Close() })
			go serve(c)
		}
	}()
	return l.Addr().String()
}

// truncatingProxy forwards to a broker and closes each connection after the given number of response bytes.
func truncatingProxy(t *testing.T, broker string, bytes int64) string {
	t.Helper()
	return fakeBroker(t, func(c net.Conn) {
		defer c.Close()
		b, err := net.Dial("tcp", broker)
		if err != nil {
			return
		}
		defer b.Close()
		go func() { _, _ = io.Copy(b, c) }()
		_, _ = io.CopyN(c, b, bytes)
	})
}

// TestErrorText formats errors, both alone and wrapped.
func TestErrorText(t *testing.T) {
	refused := &net.OpError{
		Op: "dial", Net: "tcp", Addr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 9},
		Err: os.NewSyscallError("connect", syscall.ECONNREFUSED),
	}
	for _, test := range []struct {
		err  error
		want string
	}{
		{errors.New("plain"), "plain"},
		{refused, "connection refused by 127.0.0.1:9"},
		{
			fmt.Errorf("topic t: %w", fmt.Errorf("unable to dial: %w", refused)),
			"topic t: connection refused by 127.0.0.1:9",
		},
		{
			errors.Join(refused, kerr.MessageTooLarge),
			"connection refused by 127.0.0.1:9\n" + kerr.MessageTooLarge.Error(),
		},
		{fmt.Errorf("a: %w", context.DeadlineExceeded), "a: timed out waiting for a response"},
		{fmt.Errorf("a: %v", context.DeadlineExceeded), "a: timed out waiting for a response"},
		{&fs.PathError{Op: "open", Path: "f", Err: syscall.ENOENT}, "file not found: f"},
		{&fs.PathError{Op: "open", Path: "f", Err: syscall.EACCES}, "f: permission denied"},
		{&fs.PathError{Op: "write", Path: "f", Err: syscall.ENOSPC}, "f: no space left on device"},
		{&fs.PathError{Op: "read", Path: "d", Err: syscall.EISDIR}, "d is a directory, not a file"},
		{errors.New("flush t-0: open /a/t-0/0.index: no space left on device"), "flush t-0: /a/t-0/0.index: no space left on device"},
		{fmt.Errorf("reading: %w", io.ErrUnexpectedEOF), "reading: input is truncated"},
		{
			fmt.Errorf("g: %w", &kadm.ShardErrors{Name: "DescribeGroups", Errs: []kadm.ShardError{{Err: refused}, {Err: refused}}}),
			"g: connection refused by 127.0.0.1:9",
		},
		{
			errors.New("broker replied that the controller broker is 2, but did not reply with that broker in the broker list"),
			"the controller, node 2, is not a live broker",
		},
		{
			fmt.Errorf("unable to dial: %w", &tls.CertificateVerificationError{Err: x509.UnknownAuthorityError{}}),
			"the server's certificate is not signed by a trusted CA",
		},
		{
			&net.OpError{Op: "remote error", Err: errors.New("tls: certificate required")},
			"the broker rejected the TLS handshake: certificate required",
		},
	} {
		if got := errorText(test.err); got != test.want {
			t.Errorf("errorText(%v) = %q; want %q", test.err, got, test.want)
		}
	}
}

// TestNoResponseWarning checks that a command warns once after a second without a response, and succeeds if the
// broker starts in time.
func TestNoResponseWarning(t *testing.T) {
	var errOut bytes.Buffer
	unresponsive := fakeBroker(t, func(net.Conn) { select {} })
	if code := run([]string{"topic", "list", "--bootstrap", unresponsive, "--timeout", "1200ms"},
		nil, io.Discard, &errOut); code != exitError {
		t.Errorf("exit code %d", code)
	}
	want := "jocko: no response from " + unresponsive + " yet, retrying for up to 1.2s; " +
		"use --bootstrap host:port or $JOCKO_BOOTSTRAP to select another broker\n" +
		"jocko: no broker responded at " + unresponsive + " within 1.2s: is it a Kafka port?\n"
	if !strings.HasPrefix(errOut.String(), want) {
		t.Errorf("got:\n%s\nwant:\n%s", errOut.String(), want)
	}

	b := jockotest.Start(t)
	address := b.Addr()
	b.Stop()
	_, wait := startCommand(t, nil, io.Discard,
		"topic", "list", "--bootstrap", address, "--timeout", "20s")
	b.Restart()
	if stderr, err := wait(); err != nil {
		t.Errorf("%v: %s", err, stderr)
	}
}

func TestOnlyBrokersGetTheHintAboutListeners(t *testing.T) {
	refused := &net.OpError{Op: "dial", Err: errors.New("connection refused")}
	if hint := hintFor(refused); !strings.Contains(hint, "advertised.listeners") {
		t.Errorf("an unreachable broker gets the hint %q", hint)
	}
	if hint := hintFor(&url.Error{Op: "Get", URL: "https://login.example.org/keys", Err: refused}); hint != "" {
		t.Errorf("an unreachable web server gets the hint %q", hint)
	}
}
