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
)

// Cluster is some brokers in processes of their own, which form a cluster. Broker i has the id i+1.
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
		gossip = append(gossip, fmt.Sprintf("127.0.0.1:%d", freePort(t)))
	}
	for i := range n {
		own := config.Map{
			"node.id": fmt.Sprint(i + 1), "cluster.bootstrap.expect": fmt.Sprint(n),
			"cluster.listener": fmt.Sprintf("127.0.0.1:%d", freePort(t)),
			"serf.listener":    gossip[i], "cluster.join": strings.Join(gossip, ","),
			"default.replication.factor": "1", // who leads a partition stays its leader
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

// dial connects to a broker, and gives up soon.
func (p *Process) dial() (*Client, error) {
	return Connect(func() (net.Conn, error) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		return new(net.Dialer).DialContext(ctx, "tcp", p.Addr)
	})
}

// leaderOfMetadata is the broker whose node leads the metadata log, as another one says: -1 if it knows
// of none.
func (p *Process) leaderOfMetadata() int {
	if q, err := p.quorum(); err == nil && q.LeaderId > 0 {
		return int(q.LeaderId) - 1
	}
	return -1
}

// quorum is what a broker says of the metadata log.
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

// Controller is the number of the broker that is the active controller.
func (c *Cluster) Controller() int {
	c.t.Helper()
	for end := time.Now().Add(20 * time.Second); time.Now().Before(end); {
		for _, p := range c.Brokers {
			if i := p.leaderOfMetadata(); i >= 0 {
				return i
			}
		}
		time.Sleep(10 * time.Millisecond)
	}
	c.t.Fatal("there is no active controller")
	return -1
}

// alive are the ids of the brokers that one of them doesn't take for fenced, nil without an answer.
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

// Await returns how long it took until a broker took another one for alive, or for fenced.
func (c *Cluster) Await(at, broker int, alive bool) time.Duration {
	c.t.Helper()
	began := time.Now()
	for time.Since(began) < 90*time.Second {
		if ids := c.Brokers[at].alive(); ids != nil && ids[int32(broker+1)] == alive {
			return time.Since(began)
		}
		time.Sleep(5 * time.Millisecond)
	}
	c.t.Fatalf("broker %d didn't see in 90 s that broker %d is alive: %v\n%s", at+1, broker+1, alive,
		Tail(c.Brokers[at].Log.String()))
	return 0
}
