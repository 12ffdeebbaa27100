package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/jockotest"
)

// TestWatch checks that --watch prints changes, outlasts a broker's restart, and ends successfully on an interrupt.
func TestWatch(t *testing.T) {
	b := jockotest.Start(t)
	printed, out := io.Pipe()
	interrupt, wait := startCommand(t, nil, out,
		"topic", "list", "--json", "--watch", "--interval", "100ms", "--timeout", "200ms", "--bootstrap", b.Addr())
	lines := bufio.NewScanner(printed)
	awaitLine := func(text string) {
		t.Helper()
		timeout := time.AfterFunc(time.Minute, func() { out.Close() })
		defer timeout.Stop()
		for lines.Scan() {
			if !json.Valid(lines.Bytes()) {
				t.Fatalf("%q is not JSON", lines.Text())
			}
			if strings.Contains(lines.Text(), text) {
				return
			}
		}
		t.Fatalf("no line contains %s", text)
	}
	awaitLine("[]")
	b.Restart()
	mustRun(t, "topic", "create", "orders", "--bootstrap", b.Addr())
	awaitLine(`"topic":"orders"`)
	go io.Copy(io.Discard, printed)
	interrupt()
	if stderr, err := wait(); err != nil {
		t.Errorf("%v: %s", err, stderr)
	}
	out.Close()
}

// TestWatchReportsErrors checks that a failed refresh is printed and is not the last.
func TestWatchReportsErrors(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var out bytes.Buffer
	cmd := &cobra.Command{Use: "list"}
	cmd.SetContext(ctx)
	cmd.SetOut(&out)
	cmd.SetErr(&out)
	conn := connection{watch: watchState{enabled: true, interval: minWatchInterval}}
	refreshes := 0
	err := conn.show(cmd, formatTable, func(w io.Writer) error {
		refreshes++
		if refreshes == 2 {
			cancel()
		}
		fmt.Fprintln(w, "partial result")
		return errors.New("broker 2 is down")
	})
	want := regexp.MustCompile(`\A\S+Z  list, every 100ms\npartial result\n\njocko: broker 2 is down\n\z`)
	if err != nil || refreshes != 2 || !want.Match(out.Bytes()) {
		t.Errorf("%d refreshes, error %v:\n%s", refreshes, err, &out)
	}
}

func TestFirstLines(t *testing.T) {
	const text = "a\nb\nc\nd\n"
	for limit, want := range map[int]string{-3: text, 3: "a\nb\n... and 2 more lines\n", 4: text} {
		if got := firstLines(text, limit); got != want {
			t.Errorf("limit %d: got %q, want %q", limit, got, want)
		}
	}
}

func TestColorMode(t *testing.T) {
	for _, c := range []struct {
		mode           colorMode
		noColor, term  string
		terminal, want bool
	}{
		{colorAuto, "", "xterm", true, true},
		{colorAuto, "", "xterm", false, false},
		{colorAuto, "1", "xterm", true, false},
		{colorAuto, "", "dumb", true, false},
		{colorNever, "", "xterm", true, false},
		{colorAlways, "1", "dumb", false, true},
	} {
		t.Setenv("NO_COLOR", c.noColor)
		t.Setenv("TERM", c.term)
		if got := c.mode.enables(c.terminal); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
