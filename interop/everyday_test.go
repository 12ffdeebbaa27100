package interop

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/test/tier"
)

// TestEverydayTasks finds, copies and loads records that kcat has written and then reads, in Apache Kafka and in Jocko.
func TestEverydayTasks(t *testing.T) {
	tier.Integration(t)
	tier.RequirePrograms(t, "kcat")
	binary, err := brokers.BuildJocko(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	addrs := map[brokers.Kind]string{}
	for _, kind := range []brokers.Kind{brokers.Kafka, brokers.Jocko} {
		b, err := brokers.Start(t.Context(), kind, brokers.Options{Dir: t.TempDir(), Heap: "256m", Config: map[string]string{"offsets.topic.num.partitions": "1"}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { b.Kill() })
		addrs[kind] = b.Addr
	}
	for kind, other := range map[brokers.Kind]brokers.Kind{brokers.Kafka: brokers.Jocko, brokers.Jocko: brokers.Kafka} {
		t.Run(fmt.Sprint(kind), func(t *testing.T) {
			runEverydayTasks(t, binary, addrs[kind], addrs[other])
		})
	}
}

func runEverydayTasks(t *testing.T, binary, addr, otherAddr string) {
	jocko := func(input string, args ...string) string {
		return output(t, exec.Command(binary, append(args, "--bootstrap", addr, "--timeout", "30s")...), input)
	}
	kcat := func(addr, input string, args ...string) string {
		return output(t, exec.Command("kcat", append(args, "-q", "-b", addr)...), input)
	}
	expectSame := func(addr, topic, wantTopic, wantAddr, format string) {
		t.Helper()
		read := func(addr, topic string) []string {
			return slices.Sorted(strings.Lines(kcat(addr, "", "-C", "-e", "-t", topic, "-f", format+`\n`)))
		}
		if got, want := read(addr, topic), read(wantAddr, wantTopic); len(want) == 0 || !slices.Equal(got, want) {
			t.Errorf("%s has %q, and %s has %q", topic, got, wantTopic, want)
		}
	}
	const everything = "%p %o %T %k %h %S %s"
	source := topicName(t)
	var lines, table strings.Builder
	table.WriteString("id;total\r\n")
	for i := range 40 {
		fmt.Fprintf(&lines, "%d:{\"id\":%[1]d,\"total\":%[1]d.5}\n", i)
		fmt.Fprintf(&table, "%d;%[1]d,5\r\n", i)
	}
	input := lines.String() + "binary:\x01\xff\x80\"\\\ndeleted:\n"
	jocko("", "topic", "create", source, source+"-dump", "--partitions", "4")
	jocko("", "topic", "create", source+"-kcat", "--partitions", "3")
	for _, topic := range []string{source, source + "-kcat"} {
		kcat(addr, input, "-P", "-t", topic, "-K:", "-Z", "-H", "h=1", "-H", "h=2", "-z", "zstd")
	}

	contains(t, jocko("", "consume", source, "--exit", "--key", "7"), `{"id":7,"total":7.5}`)
	contains(t, jocko("", "consume", source, "--exit", "--filter", "value.total > 39"), `{"id":39,`)

	for _, want := range []string{"copied 42 records", "copied 0 records"} {
		contains(t, jocko("", "topic", "copy", source, source+"-copy"), want)
		contains(t, jocko("", "topic", "copy", source, "--to", otherAddr), want)
	}
	expectSame(addr, source+"-copy", source, addr, everything)
	expectSame(otherAddr, source, source, addr, everything)
	jocko("", "topic", "copy", source, source+"-resized", "--partitions", "3")
	expectSame(addr, source+"-resized", source+"-kcat", addr, "%p %k %s")
	file := filepath.Join(t.TempDir(), "records.jsonl")
	jocko("", "topic", "copy", source, "--to-file", file)
	jocko("", "topic", "copy", "--from-file", file, source+"-loaded")
	expectSame(addr, source+"-loaded", source, addr, everything)

	jocko(kcat(addr, "", "-C", "-e", "-J", "-t", source), "produce", source+"-dump", "--json")
	expectSame(addr, source+"-dump", source, addr, everything)
	jocko(table.String(), "produce", source+"-table", "--key-field", "id")
	kcat(addr, lines.String(), "-P", "-t", source+"-lines", "-K:")
	expectSame(addr, source+"-table", source+"-lines", addr, "%k %s")
}
