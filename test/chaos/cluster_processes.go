package chaos

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/test/ports"
)

// Cluster is a cluster of broker subprocesses. Broker i has ID i+1.
type Cluster struct {
	t       *testing.T
	Brokers []*Process
	Dirs    []string // of the brokers' logs
}

// NewCluster starts n brokers, each on a directory of its own in dir.
func NewCluster(t *testing.T, dir string, n int, configs config.Map) *Cluster {
	t.Helper()
	c := newCluster(t, dir, n, configs)
	c.StartAll()
	return c
}

// newCluster is NewCluster for brokers that are still to be started.
func newCluster(t *testing.T, dir string, n int, configs config.Map) *Cluster {
	t.Helper()
	c := &Cluster{t: t}
	var gossip []string
	for range n {
		gossip = append(gossip, ports.FreeAddr(t))
	}
	for i := range n {
		own := config.Map{
			"node.id": fmt.Sprint(i + 1), "cluster.bootstrap.expect": fmt.Sprint(n),
			"cluster.listener": ports.FreeAddr(t),
			"serf.listener":    gossip[i], "cluster.join": strings.Join(gossip, ","),
			"default.replication.factor": "1", // leadership never moves
			"num.replica.fetchers":       "4",
		}
		maps.Copy(own, configs)
		c.Dirs = append(c.Dirs, filepath.Join(dir, fmt.Sprint("broker-", i+1)))
		c.Brokers = append(c.Brokers, NewProcess(t, c.Dirs[i], own))
	}
	return c
}

// StartAll starts the brokers that are down, all at once.
func (c *Cluster) StartAll() {
	c.t.Helper()
	var all sync.WaitGroup
	for _, p := range c.Brokers {
		if p.cmd == nil {
			all.Go(func() { p.Start() })
		}
	}
	all.Wait()
	if c.t.Failed() {
		c.t.FailNow()
	}
}

// dial connects to the broker with a one-second timeout.
func (p *Process) dial() (*Client, error) {
	return Connect(func() (net.Conn, error) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		return new(net.Dialer).DialContext(ctx, "tcp", p.Addr)
	})
}

// metadataLeader returns the index of the metadata leader according to p, or -1 if unknown.
func (p *Process) metadataLeader() int {
	if q, err := p.quorum(); err == nil && q.LeaderId > 0 {
		return int(q.LeaderId) - 1
	}
	return -1
}

// quorum returns the broker's DescribeQuorum result.
func (p *Process) quorum() (q protocol.DescribeQuorumResponsePartitionData, err error) {
	c, err := p.dial()
	if err != nil {
		return q, err
	}
	defer c.Close()
	var resp protocol.DescribeQuorumResponse
	err = c.Call(&protocol.DescribeQuorumRequest{
		Topics: []protocol.DescribeQuorumRequestTopicData{{
			TopicName:  "__cluster_metadata",
			Partitions: []protocol.DescribeQuorumRequestPartitionData{{}},
		}},
	}, 2, &resp)
	if err != nil || len(resp.Topics) == 0 {
		return q, errors.Join(err, CodeError(resp.ErrorCode))
	}
	return resp.Topics[0].Partitions[0], nil
}

// Controller returns the index of the active controller.
func (c *Cluster) Controller() int {
	c.t.Helper()
	for end := time.Now().Add(20 * time.Second); time.Now().Before(end); {
		for _, p := range c.Brokers {
			if i := p.metadataLeader(); i >= 0 {
				return i
			}
		}
		time.Sleep(10 * time.Millisecond)
	}
	c.t.Fatal("no active controller")
	return -1
}

// alive returns the IDs of the brokers that p considers unfenced, or nil if p does not respond.
func (p *Process) alive() map[int32]bool {
	c, err := p.dial()
	if err != nil {
		return nil
	}
	defer c.Close()
	var resp protocol.MetadataResponse
	if err := c.Call(&protocol.MetadataRequest{Topics: []protocol.MetadataRequestTopic{}}, 9,
		&resp); err != nil {
		return nil
	}
	ids := make(map[int32]bool)
	for _, b := range resp.Brokers {
		ids[b.NodeId] = true
	}
	return ids
}

// Await waits until broker at sees broker as alive or fenced, and returns the elapsed time.
func (c *Cluster) Await(at, broker int, alive bool) time.Duration {
	c.t.Helper()
	began := time.Now()
	for time.Since(began) < 90*time.Second {
		if ids := c.Brokers[at].alive(); ids != nil && ids[int32(broker+1)] == alive {
			return time.Since(began)
		}
		time.Sleep(5 * time.Millisecond)
	}
	c.t.Fatalf("timed out after 90 s waiting for broker %d to see broker %d as alive=%v\n%s", at+1, broker+1, alive,
		Tail(c.Brokers[at].Log.String()))
	return 0
}
