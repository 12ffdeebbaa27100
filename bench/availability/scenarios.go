//go:build linux

package main

import (
	"context"
	"errors"
	"os/exec"
	"strconv"
	"syscall"
	"time"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
)

// A scenario is a fault that lasts until the context passed to inject ends.
type scenario struct {
	name   string
	inject func(context.Context, *cluster) error
	// survivorOnly probes the partitions of both topics that the last broker leads. Otherwise all
	// replicated partitions are probed.
	survivorOnly bool
	ownDisks     bool
}

var scenarios = []scenario{
	{name: "controller shuts down cleanly", inject: func(_ context.Context, c *cluster) error {
		return sendSignal(syscall.SIGTERM, c.brokers[0])
	}},
	{name: "controller is killed", inject: func(_ context.Context, c *cluster) error {
		return sendSignal(syscall.SIGKILL, c.brokers[0])
	}},
	{name: "controller stops responding", inject: func(_ context.Context, c *cluster) error {
		return sendSignal(syscall.SIGSTOP, c.brokers[0])
	}},
	{name: "quorum is lost", survivorOnly: true, inject: func(_ context.Context, c *cluster) error {
		return sendSignal(syscall.SIGSTOP, c.brokers[:2]...)
	}},
	{name: "every fsync takes 3 s", inject: delayFsyncs},
	{name: "every fsync takes 3 s, controller is killed", inject: func(ctx context.Context, c *cluster) error {
		return errors.Join(delayFsyncs(ctx, c), sendSignal(syscall.SIGKILL, c.brokers[0]))
	}},
	{name: "all processes stall for 1 s every 2 s", inject: stallProcesses},
	{name: "one disk hangs", ownDisks: true, inject: func(_ context.Context, c *cluster) error {
		dir := c.brokers[1].DataDir
		if err := command("fsfreeze", "--freeze", dir); err != nil {
			return err
		}
		c.onClose(func() error { return command("fsfreeze", "--unfreeze", dir) })
		return nil
	}},
}

func sendSignal(signal syscall.Signal, to ...*brokers.Broker) (err error) {
	for _, b := range to {
		err = errors.Join(err, syscall.Kill(b.PID(), signal))
	}
	return err
}

// delayFsyncs slows down all brokers, and creates a topic so that the metadata log is written.
func delayFsyncs(ctx context.Context, c *cluster) error {
	for _, b := range c.brokers {
		strace, err := brokers.StartChild(exec.Command("strace", "-fqq", "-o/dev/null", "-etrace=fsync,fdatasync",
			"-einject=fsync,fdatasync:delay_exit=3s", "-p", strconv.Itoa(b.PID())))
		if err != nil {
			return err
		}
		c.onClose(strace.Stop)
	}
	time.Sleep(time.Second) // for strace to attach
	go func() { _ = wire.CreateReplicated(ctx, c.brokers[nodes-1].Addr, "change", 1, 1, nil) }()
	return nil
}

func stallProcesses(ctx context.Context, c *cluster) error {
	for ctx.Err() == nil {
		for _, signal := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGCONT} {
			if err := sendSignal(signal, c.brokers...); err != nil {
				return err
			}
			time.Sleep(time.Second)
		}
	}
	return nil
}
