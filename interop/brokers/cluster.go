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
)

// StartCluster starts n brokers that form a cluster, each in a numbered folder of opt.Dir, and waits
// until all serve. Each is a controller too. When one doesn't start, none is left.
func StartCluster(ctx context.Context, kind Kind, n int, opt Options) ([]*Broker, error) {
	together := jockoCluster
	if kind == Kafka {
		together = kafkaCluster
	}
	opts := make([]Options, n)
	for i := range opts {
		opts[i] = opt
		opts[i].Dir, opts[i].Config = filepath.Join(opt.Dir, strconv.Itoa(i+1)), map[string]string{}
	}
	if err := together(opts); err != nil {
		return nil, err
	}
	all, errs := make([]*Broker, n), make([]error, n)
	done := make(chan struct{})
	for i, own := range opts {
		maps.Copy(own.Config, opt.Config)
		go func() { // Kafka's listen when a majority of them is there
			all[i], errs[i] = Start(ctx, kind, own)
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
				err = errors.New("some brokers don't serve yet")
			}
			return err != nil, err
		})
		if err != nil {
			return fmt.Errorf("the cluster of the %s broker at %s: %w\n%s", b.Kind, b.Addr, err, b.logTail())
		}
	}
	return nil
}

// jockoCluster has the brokers find each other at the address of the first one.
// It names every port, because the defaults follow the clients' port, where FreePort puts the next broker.
func jockoCluster(opts []Options) error {
	for _, o := range opts {
		for _, key := range []string{"serf.listener", "cluster.listener"} {
			port, err := FreePort()
			if err != nil {
				return err
			}
			o.Config[key] = fmt.Sprintf("127.0.0.1:%d", port)
		}
		o.Config["cluster.join"] = opts[0].Config["serf.listener"]
		o.Config["cluster.bootstrap.expect"] = strconv.Itoa(len(opts))
	}
	return nil
}

// kafkaCluster gives each broker its id, and all of them the list of controllers, which has to be known before
// any of them starts.
func kafkaCluster(opts []Options) error {
	factor, voters := strconv.Itoa(min(len(opts), 3)), make([]string, len(opts))
	for i := range opts {
		controller, err := FreePort()
		if err != nil {
			return err
		}
		if opts[i].Port, err = FreePort(); err != nil {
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
	}
	for _, o := range opts {
		o.Config["controller.quorum.voters"] = strings.Join(voters, ",")
	}
	return nil
}
