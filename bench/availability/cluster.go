//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
)

// The topics. Each has one partition led by each broker.
const (
	replicated   = "rf3"
	unreplicated = "rf1"
	nodes        = 3
)

// cluster is three nodes that are both brokers and controllers.
type cluster struct {
	dir string
	// brokers starts with the active controller. The last one survives every scenario.
	brokers []*brokers.Broker
	// cleanups undo faults and setup. They run in reverse order.
	cleanups []func() error
}

// startCluster starts a cluster with both topics, optionally with one ext4 file system for each broker.
// The caller must close the result, even after an error.
func startCluster(ctx context.Context, kind brokers.Kind, ownDisks bool) (c *cluster, err error) {
	c = &cluster{}
	if c.dir, err = os.MkdirTemp("", "jocko-availability-"); err != nil {
		return c, err
	}
	c.onClose(func() error { return os.RemoveAll(c.dir) })
	for i := 1; ownDisks && i <= nodes; i++ {
		if err := c.mountDisk(filepath.Join(c.dir, strconv.Itoa(i), "data")); err != nil {
			return c, err
		}
	}
	if c.brokers, err = brokers.StartCluster(ctx, kind, nodes, brokers.Options{Dir: c.dir}); err != nil {
		return c, err
	}
	for _, b := range c.brokers {
		c.onClose(func() error { b.Kill(); return nil })
	}
	addr := c.brokers[0].Addr
	if err := errors.Join(
		wire.CreateReplicated(ctx, addr, replicated, nodes, nodes, map[string]string{"min.insync.replicas": "2"}),
		wire.CreateReplicated(ctx, addr, unreplicated, nodes, 1, nil),
	); err != nil {
		return c, err
	}
	time.Sleep(5 * time.Second) // lets the JVMs finish starting
	controller, err := controllerAddr(ctx, addr)
	i := slices.IndexFunc(c.brokers, func(b *brokers.Broker) bool { return b.Addr == controller })
	if i < 0 {
		return c, errors.Join(errors.New("no active controller"), err)
	}
	c.brokers[0], c.brokers[i] = c.brokers[i], c.brokers[0]
	return c, nil
}

// controllerAddr returns the client address of the node that leads the metadata quorum.
func controllerAddr(ctx context.Context, addr string) (controller string, err error) {
	quorum, metadata := kmsg.NewPtrDescribeQuorumRequest(), kmsg.NewPtrMetadataRequest()
	quorum.Topics = []kmsg.DescribeQuorumRequestTopic{{
		Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}},
	}}
	metadata.SetVersion(12)
	err = wire.Retry(ctx, addr, func(c *wire.Conn) (bool, error) {
		resp, err := c.Do(quorum)
		if err != nil {
			return true, err
		}
		described := resp.(*kmsg.DescribeQuorumResponse)
		if err := kerr.ErrorForCode(described.ErrorCode); err != nil {
			return true, err
		}
		if resp, err = c.Do(metadata); err != nil {
			return true, err
		}
		for _, b := range resp.(*kmsg.MetadataResponse).Brokers {
			if b.NodeID == described.Topics[0].Partitions[0].LeaderID {
				controller = fmt.Sprintf("%s:%d", b.Host, b.Port)
			}
		}
		return false, nil
	})
	return controller, err
}

func (c *cluster) mountDisk(dir string) error {
	image := dir + ".img"
	if err := errors.Join(os.MkdirAll(dir, 0o700), command("mkfs.ext4", "-q", "-F", image, "2G")); err != nil {
		return err
	}
	if err := command("mount", "-o", "loop", image, dir); err != nil {
		return err
	}
	c.onClose(func() error { return syscall.Unmount(dir, 0) })
	return os.Remove(filepath.Join(dir, "lost+found")) // Kafka rejects it
}

func (c *cluster) onClose(cleanup func() error) { c.cleanups = append(c.cleanups, cleanup) }

func (c *cluster) close() (err error) {
	for _, cleanup := range slices.Backward(c.cleanups) {
		err = errors.Join(err, cleanup())
	}
	return err
}

func command(name string, args ...string) error {
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", name, err, out)
	}
	return nil
}
