package main

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"strconv"

	"github.com/hashicorp/memberlist"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/serf"
)

// devCluster is a cluster whose nodes all run in this process.
type devCluster struct {
	dir    string // parent of the nodes' data directories
	secret string // keeps other local clusters out
	log    io.Writer
	onExit func() // ends the context of launch and awaitReady; called when a node exits

	nodes []devNode
	seeds []string // gossip addresses of the nodes
}

type devNode struct {
	*node.Running
	server *serverRun
}

// launch starts a node and waits until it has bound its ports, of which gossip is the last. The next node can then join
// it, and takes the next admin port.
func (c *devCluster) launch(ctx context.Context, static config.Map, notices []config.Notice) error {
	s := newServerRun(static, io.Discard, c.log)
	if len(c.nodes) == 0 { // the others have the same notices
		for _, notice := range notices {
			s.logNotice(notice)
		}
	}
	s.logger = s.logger.With("logged_by", static[config.NodeID.Name])
	bound := make(chan string, 1)
	n, err := s.newNode(node.Env{
		SkipControlledShutdown: true,
		SkipTxnFlushes:         true,
		Gossip: func(addr string) (memberlist.Transport, error) {
			transport, err := serf.Listen(addr, s.logger)
			if err != nil {
				return nil, err
			}
			ip, port, err := transport.FinalAdvertiseAddr("", 0)
			if err != nil {
				return nil, errors.Join(err, serf.CloseUnused(transport))
			}
			bound <- net.JoinHostPort(ip.String(), strconv.Itoa(port))
			return transport, nil
		},
	})
	if err != nil {
		return err
	}
	running := n.Launch()
	c.nodes = append(c.nodes, devNode{running, s})
	go func() {
		<-running.Done()
		c.onExit()
	}()
	select {
	case seed := <-bound:
		c.seeds = append(c.seeds, seed)
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// awaitReady waits until all nodes serve clients, and starts their consoles.
func (c *devCluster) awaitReady(ctx context.Context) error {
	for _, n := range c.nodes {
		select {
		case <-n.Ready():
			n.server.console.Start(n.Node, n.Report())
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// addrs returns the client addresses of a cluster that is ready.
func (c *devCluster) addrs() (addrs []string) {
	for _, n := range c.nodes {
		addrs = append(addrs, n.Addr())
	}
	return addrs
}

// createTopic creates a topic and waits until all nodes serve it.
func (c *devCluster) createTopic(ctx context.Context, spec node.TopicSpec) error {
	var others []*node.Node
	for _, n := range c.nodes[1:] {
		others = append(others, n.Node)
	}
	return c.nodes[0].CreateTopic(ctx, spec, others...)
}

// stop stops all nodes at once and returns their errors.
func (c *devCluster) stop() (err error) {
	for _, n := range c.nodes {
		n.server.level.Set(slog.LevelError + 1) // each node would report the loss of the others
	}
	for _, n := range c.nodes {
		n.Cancel()
	}
	for _, n := range c.nodes {
		err = errors.Join(err, n.Wait())
		n.server.console.Close()
	}
	return err
}
