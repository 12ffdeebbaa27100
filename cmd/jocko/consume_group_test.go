package main

import (
	"bufio"
	"io"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/jockotest"
)

// TestGroupProtocol checks that auto selects the consumer protocol, unless the group has classic members.
func TestGroupProtocol(t *testing.T) {
	b := jockotest.Start(t, jockotest.Config("group.initial.rebalance.delay.ms", "0"))
	t.Setenv(bootstrapEnv, b.Addr())
	mustRun(t, "topic", "create", "t")
	_, wait := startCommand(t, strings.NewReader("a\n"), io.Discard, "produce", "t")
	if stderr, err := wait(); err != nil {
		t.Fatal(err, stderr)
	}
	for _, protocol := range []string{client.GroupAuto, client.GroupClassic} {
		group := "g-" + protocol
		printed, out := io.Pipe()
		interrupt, wait := startCommand(t, nil, out,
			"consume", "t", "--group", group, "--group-protocol", protocol)
		if lines := bufio.NewScanner(printed); !lines.Scan() {
			t.Fatal(lines.Err())
		}
		g := client.GroupOptions{ID: group, Protocol: client.GroupAuto}
		conn := connection{bootstrap: b.Addr(), timeout: defaultTimeout}
		cl, err := conn.open(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		want := map[string]string{
			client.GroupAuto:    client.GroupConsumer,
			client.GroupClassic: client.GroupClassic,
		}[protocol]
		if err := g.ResolveProtocol(t.Context(), cl); err != nil || g.Protocol != want {
			t.Errorf("with an existing %s member: got %s, %v", protocol, g.Protocol, err)
		}
		interrupt()
		if stderr, err := wait(); err != nil {
			t.Error(err, stderr)
		}
		out.Close()
	}
}
