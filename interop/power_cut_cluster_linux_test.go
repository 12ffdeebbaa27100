package interop

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/test/tier"
)

// bootScript runs a program, the second argument of the format, with the contents of a file, the first, as the kernel's boot ID.
// A broker that found its previous boot ID would trust that the page cache has survived. Only the program sees the mount.
const bootScript = `#!/bin/sh
exec unshare --mount sh -c 'mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@"' %q %q "$@"
`

// poweredCluster is one or more brokers that share a power supply. Each has its data on a disk of its own.
type poweredCluster struct {
	t          *testing.T
	brokers    []*brokers.Broker
	addrs      []string
	disks      []*loopDisk
	bootIDFile string
}

// startPoweredCluster starts n brokers on file systems that the command mkfs creates. A failed test keeps their logs and disk images.
func startPoweredCluster(t *testing.T, n int, mkfs []string) *poweredCluster {
	t.Helper()
	tier.RequirePrograms(t, mkfs[0], "mount", "mountpoint", "unshare")
	if _, err := tryOutput(exec.Command("unshare", "--mount", "true"), ""); err != nil {
		tier.Missing(t, "creating a mount namespace: %v", err)
	}
	dir, err := os.MkdirTemp("", "jocko-power-cuts-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log("broker logs and disk images kept in:", dir)
			return
		}
		os.RemoveAll(dir)
	})
	c := &poweredCluster{t: t, bootIDFile: filepath.Join(dir, "boot-id")}
	for i := range n {
		c.disks = append(c.disks, newLoopDisk(t, mkfs, filepath.Join(dir, fmt.Sprint("disk-", i+1))))
	}
	c.changeBootID()
	if c.brokers, err = c.startBrokers(dir); err != nil {
		t.Fatal(err)
	}
	for _, b := range c.brokers {
		c.addrs = append(c.addrs, b.Addr)
		t.Cleanup(b.Kill)
	}
	return c
}

// startBrokers starts a broker for each disk. No config that affects durability differs from its default.
func (c *poweredCluster) startBrokers(dir string) ([]*brokers.Broker, error) {
	binary, err := brokers.BuildJocko(c.t.Context())
	if err != nil {
		return nil, err
	}
	opt := brokers.Options{
		Dir: dir, Binary: filepath.Join(dir, "boot"),
		Config: map[string]string{
			"group.initial.rebalance.delay.ms": "0", "offsets.topic.num.partitions": "3", "transaction.state.log.num.partitions": "3",
		},
		PerNode: func(node int, o *brokers.Options) { o.Config["log.dirs"] = filepath.Join(c.disks[node-1].dir, "data") },
	}
	if err := os.WriteFile(opt.Binary, fmt.Appendf(nil, bootScript, c.bootIDFile, binary), 0o700); err != nil {
		return nil, err
	}
	if len(c.disks) > 1 {
		return brokers.StartCluster(c.t.Context(), brokers.Jocko, len(c.disks), opt)
	}
	opt.PerNode(1, &opt)
	return brokers.StartAll(c.t.Context(), brokers.Jocko, []brokers.Options{opt})
}

func (c *poweredCluster) changeBootID() {
	c.t.Helper()
	if err := os.WriteFile(c.bootIDFile, []byte(rand.Text()+"\n"), 0o600); err != nil {
		c.t.Fatal(err)
	}
}

// cutPower kills all brokers at once, and drops what their file systems have not written to the disks.
func (c *poweredCluster) cutPower() {
	c.t.Helper()
	// Broker.Kill waits for the exit, during which the other brokers would keep running.
	for _, b := range c.brokers {
		if !b.Running() {
			c.t.Fatalf("a broker has exited by itself: see %s", b.LogFile())
		}
		if err := syscall.Kill(b.PID(), syscall.SIGKILL); err != nil {
			c.t.Fatal(err)
		}
	}
	for _, b := range c.brokers {
		b.Kill()
	}
	for _, d := range c.disks {
		d.dropUnwritten()
	}
}

// restorePower starts all brokers with a new boot ID, and waits until they accept connections.
func (c *poweredCluster) restorePower() {
	c.t.Helper()
	c.changeBootID()
	errs := make([]error, len(c.brokers))
	var starting sync.WaitGroup
	for i, b := range c.brokers {
		starting.Go(func() { errs[i] = b.Restart(c.t.Context()) })
	}
	starting.Wait()
	if err := errors.Join(errs...); err != nil {
		c.t.Fatal(err)
	}
}
