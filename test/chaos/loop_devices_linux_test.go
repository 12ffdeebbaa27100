package chaos

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/test/tier"
)

var loopFlag = flag.Bool("faults.loop", false, "run the tests on XFS and ext4 file systems on loop devices")

// TestShippedConfigOnSmallDisks runs three brokers with deploy/config/small.properties and early deletion on small
// XFS and ext4 file systems. They accept several times their capacity over 200 partitions without rejecting a write,
// keep a small topic intact, and keep their history when another program fills one disk.
func TestShippedConfigOnSmallDisks(t *testing.T) {
	if !*loopFlag {
		t.Skip("writes several gigabytes: -faults.loop")
	}
	// XFS needs a larger disk, because it takes 64 MiB for its journal, and preallocates at least 64 KiB for each active segment.
	t.Run("XFS", func(t *testing.T) { testShippedConfig(t, []string{"mkfs.xfs", "-q"}, 1<<30, 3<<30) })
	t.Run("ext4", func(t *testing.T) { testShippedConfig(t, []string{"mkfs.ext4", "-q", "-b", "4096"}, 128<<20, 1280<<20) })
}

// testShippedConfig formats three disks of capacity bytes with the command mkfs, and writes floodBytes to each of them.
func testShippedConfig(t *testing.T, mkfs []string, capacity, floodBytes int64) {
	const partitions = 200
	dir := t.TempDir()
	for i := range 3 {
		mountLoopDevice(t, mkfs, filepath.Join(dir, fmt.Sprint("broker-", i+1)), capacity)
	}
	configs := readShippedConfig(t, "small.properties")
	configs["log.retention.disk.usage.percent"] = "85" // as the file's comment suggests
	d := &diskCluster{Cluster: NewCluster(t, dir, 3, configs)}
	client := d.client(kgo.MaxBufferedBytes(8 << 20))
	defer client.Close()
	d.admin = kadm.NewClient(client)
	for topic, n := range map[string]int32{"small": 1, "flood": partitions} {
		_, err := d.admin.CreateTopic(t.Context(), n, 3, nil, topic)
		Must(t, err)
	}
	produceText(t, client, "small", 1, 11_000)
	produceText(t, client, "flood", partitions, int(floodBytes))
	for i, b := range d.Brokers {
		if log := b.Log.String(); strings.Contains(log, "rejecting produce requests") {
			t.Fatalf("broker %d rejected writes:\n%s", i+1, Tail(log))
		}
	}
	time.Sleep(5 * time.Second) // one pass of each disk monitor
	before, retained := d.bounds(), int64(0)
	for tp, b := range before {
		retained += (b[1] - b[0]) * textRecordSize
		if b[0] == b[1] || tp == "small-0" && b[0] != 0 {
			t.Errorf("%s has offsets %v", tp, b)
		}
	}
	if len(before) != partitions+1 || retained < capacity/3 {
		t.Errorf("got %d partitions retaining %d bytes, want all partitions and at least a third of the capacity", len(before), retained)
	}

	foreign, err := os.Create(filepath.Join(d.Dirs[2], "foreign"))
	Must(t, err)
	defer foreign.Close()
	for range 14 {
		occupy(foreign, capacity)
		time.Sleep(500 * time.Millisecond)
	}
	within(t, 20*time.Second, func() error {
		if after := d.bounds(); !maps.Equal(before, after) {
			return fmt.Errorf("a foreign file changed the offsets from %v to %v", before, after)
		}
		return nil
	})
	produceText(t, client, "small", 1, 11_000)

	_, err = d.admin.DeleteTopic(t.Context(), "flood")
	Must(t, err)
	within(t, 30*time.Second, func() error {
		if used := d.usage(2); used > 50 {
			return fmt.Errorf("the disk is %d%% full after deleting the topic\n%s", used, Tail(d.Brokers[2].Log.String()))
		}
		return nil
	})
}

// mountLoopDevice creates a file system of size bytes with the command mkfs, and mounts it at dir. It needs root and a loop device.
func mountLoopDevice(t *testing.T, mkfs []string, dir string, size int64) {
	image := dir + ".img"
	Must(t, errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(image, nil, 0o600), os.Truncate(image, size)))
	for _, args := range [][]string{append(mkfs, image), {"mount", "-o", "loop", image, dir}} {
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			tier.Missing(t, "%s: %v: %s", args[0], err, out)
		}
	}
	t.Cleanup(func() { Must(t, syscall.Unmount(dir, 0)) })
}

// readShippedConfig returns a file of deploy/config without its addresses and paths.
func readShippedConfig(t *testing.T, name string) config.Map {
	data, err := os.ReadFile(filepath.Join("..", "..", "deploy", "config", name))
	Must(t, err)
	configs := config.Map{}
	for line := range strings.Lines(string(data)) {
		key, value, found := strings.Cut(strings.TrimSpace(line), "=")
		if found && key[0] != '#' && key != "log.dirs" && !strings.Contains(key, "listener") {
			configs[key] = value
		}
	}
	return configs
}

const textRecordSize = 1000

// produceText writes size bytes of prose, round-robin over the partitions.
func produceText(t *testing.T, client *kgo.Client, topic string, partitions, size int) {
	text, err := os.ReadFile(filepath.Join("..", "..", "docs", "reference", "config.md"))
	Must(t, err)
	ring := bytes.Repeat(text, 2)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	result := kgo.AbortingFirstErrPromise(client)
	for i := range size / textRecordSize {
		value := ring[i*textRecordSize%len(text):][:textRecordSize]
		client.Produce(ctx, &kgo.Record{Topic: topic, Partition: int32(i % partitions), Value: value}, result.Promise())
	}
	Must(t, client.Flush(ctx))
	Must(t, result.Err())
}
