package brokers

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/wire"
	"github.com/travisjeffery/jocko/test/ports"
)

// StartCluster starts a cluster of n combined broker and controller nodes, each in a numbered subdirectory of
// opt.Dir, and waits until all are serving. If one fails to start, it kills the others.
func StartCluster(ctx context.Context, kind Kind, n int, opt Options) ([]*Broker, error) {
	configure := configureJockoCluster
	if kind == Kafka {
		configure = configureKafkaCluster
	}
	opts := make([]Options, n)
	for i := range opts {
		opts[i] = opt
		opts[i].Dir, opts[i].Config = filepath.Join(opt.Dir, strconv.Itoa(i+1)), map[string]string{}
		if opt.TLS {
			if err := opts[i].prepareTLS(); err != nil {
				return nil, err
			}
			opt.ca = opts[i].ca
		}
	}
	if err := configure(opts); err != nil {
		return nil, err
	}
	for i := range opts {
		maps.Copy(opts[i].Config, opt.Config)
		if opt.PerNode != nil {
			opt.PerNode(i+1, &opts[i])
		}
	}
	return StartAll(ctx, kind, opts)
}

// StartAll starts the brokers of one cluster concurrently, and waits until all are serving. If one fails to start, it
// kills the others.
func StartAll(ctx context.Context, kind Kind, opts []Options) ([]*Broker, error) {
	n := len(opts)
	all, errs := make([]*Broker, n), make([]error, n)
	done := make(chan struct{})
	for i, brokerOpt := range opts {
		go func() { // Kafka brokers listen only once a quorum is up
			all[i], errs[i] = Start(ctx, kind, brokerOpt)
			done <- struct{}{}
		}()
	}
	for range n {
		<-done
	}
	err := errors.Join(errs...)
	if err == nil {
		err = awaitServing(ctx, all)
	}
	if err != nil {
		for i, b := range all {
			if errs[i] == nil {
				b.Kill()
			}
		}
		return nil, err
	}
	return all, nil
}

// awaitServing blocks until every broker lists all brokers. A broker listens before it is registered and unfenced.
// A topic created in between has fewer replicas, or too few in sync for a write with acks=all.
func awaitServing(ctx context.Context, all []*Broker) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	req := kmsg.NewPtrMetadataRequest()
	req.SetVersion(12)
	for _, b := range all {
		err := wire.Retry(ctx, b.Addr, func(c *wire.Conn) (bool, error) {
			resp, err := c.Do(req)
			if err == nil && len(resp.(*kmsg.MetadataResponse).Brokers) < len(all) {
				err = errors.New("some brokers are not serving yet")
			}
			return err != nil, err
		})
		if err != nil {
			return fmt.Errorf("wait for cluster of %s broker at %s: %w\n%s", b.Kind, b.Addr, err, b.logTail())
		}
	}
	return nil
}

// configureJockoCluster makes all brokers join the first one. It sets every port explicitly, because the defaults
// follow the client port and would collide with the next broker's port from ports.Find.
func configureJockoCluster(opts []Options) error {
	for _, o := range opts {
		for _, key := range []string{"serf.listener", "cluster.listener"} {
			addr, err := FindAddr()
			if err != nil {
				return err
			}
			o.Config[key] = addr
		}
		if len(opts) > 1 { // a single node with this config would wait for an existing cluster
			o.Config["cluster.join"] = opts[0].Config["serf.listener"]
		}
		o.Config["cluster.bootstrap.expect"] = strconv.Itoa(len(opts))
	}
	return nil
}

// configureKafkaCluster assigns node IDs and the static list of quorum voters, which must be known before any broker
// starts.
func configureKafkaCluster(opts []Options) error {
	factor, voters := strconv.Itoa(min(len(opts), 3)), make([]string, len(opts))
	for i := range opts {
		controller, err := ports.Find()
		if err != nil {
			return err
		}
		if opts[i].Port, err = ports.Find(); err != nil {
			return err
		}
		voters[i] = fmt.Sprintf("%d@127.0.0.1:%d", i+1, controller)
		maps.Copy(opts[i].Config, map[string]string{
			"node.id": strconv.Itoa(i + 1),
			"listeners": fmt.Sprintf("PLAINTEXT://127.0.0.1:%d,CONTROLLER://127.0.0.1:%d",
				opts[i].Port, controller),
			"offsets.topic.replication.factor":                 factor,
			"transaction.state.log.replication.factor":         factor,
			"transaction.state.log.min.isr":                    "2",
			"share.coordinator.state.topic.replication.factor": factor,
		})
		if opts[i].TLS {
			opts[i].Config["listeners"] += fmt.Sprintf(",SSL://127.0.0.1:%d", opts[i].tlsPort)
		}
	}
	for _, o := range opts {
		o.Config["controller.quorum.voters"] = strings.Join(voters, ",")
	}
	return nil
}
