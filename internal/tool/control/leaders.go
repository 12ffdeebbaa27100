package control

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/testing/localcluster"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

type leaderWait struct {
	wait
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}

type partitionStatus struct {
	Leader   metadata.BrokerID   `json:"leader"`
	Replicas []metadata.BrokerID `json:"replicas"`
	ISR      []metadata.BrokerID `json:"isr"`
}

func (a *API) lookupTopic(name string) (*metadata.Topic, error) {
	img, err := a.latestImage()
	if err != nil {
		return nil, err
	}
	if t := img.Topic(name); t != nil {
		return t, nil
	}
	return nil, fmt.Errorf("topic %q does not exist", name)
}

func (a *API) hasTopic(name string) bool {
	_, err := a.lookupTopic(name)
	return err == nil
}

func (a *API) lookupPartition(at leaderWait) (partitionStatus, error) {
	t, err := a.lookupTopic(at.Topic)
	if err != nil {
		return partitionStatus{}, err
	}
	if at.Partition < 0 || int(at.Partition) >= len(t.Partitions) {
		return partitionStatus{}, fmt.Errorf("topic %s has no partition %d, only 0 to %d", t.Name, at.Partition, len(t.Partitions)-1)
	}
	p := t.Partitions[at.Partition]
	return partitionStatus{p.Leader, p.Replicas, p.ISR}, nil
}

func (a *API) checkAvailable(id metadata.BrokerID) error {
	b, err := a.lookupBroker(strconv.Itoa(int(id)))
	if err != nil {
		return err
	}
	if state := b.State(); state != localcluster.Available {
		return fmt.Errorf("broker %d is %s", id, state)
	}
	return nil
}

func (a *API) awaitLeader(r *http.Request, body leaderWait) (any, error) {
	p, err := a.lookupPartition(body)
	if err != nil {
		return nil, err
	}
	name := client.PartitionName(body.Topic, body.Partition)
	err = a.poll(r.Context(), func(ctx context.Context) (err error) {
		if p, err = a.lookupPartition(body); err != nil {
			return err
		}
		if p.Leader == metadata.NoLeader {
			return fmt.Errorf("%s has no leader; its replicas are on the brokers %v", name, p.Replicas)
		}
		if err := a.checkAvailable(p.Leader); err != nil {
			return fmt.Errorf("the leader of %s has not been replaced: %w", name, cmp.Or(a.checkMajority(), err))
		}
		return a.awaitMetadata(ctx, body.Topic)
	})
	return p, err
}

type leaderMove struct {
	leaderWait
	Broker *metadata.BrokerID `json:"broker"`
}

func (a *API) moveLeader(r *http.Request, body leaderMove) (any, error) {
	p, err := a.lookupPartition(body.leaderWait)
	if err := cmp.Or(err, a.checkMajority()); err != nil {
		return nil, err
	}
	to, err := a.selectLeader(p, body.Broker)
	if err != nil {
		return nil, err
	}
	replaced := slices.Index(p.Replicas, to)
	if replaced < 0 {
		replaced = max(slices.Index(p.Replicas, p.Leader), 0)
	}
	replicas := slices.Concat([]metadata.BrokerID{to}, p.Replicas[:replaced], p.Replicas[replaced+1:])
	a.opt.Logger.Info("leader move requested", "topic", body.Topic, "partition", body.Partition, "broker", to)
	err = a.pollBrokers(r.Context(), func(ctx context.Context, adm client.Client) (err error) {
		p, err = a.lookupPartition(body.leaderWait)
		switch {
		case err != nil:
		case !slices.Equal(p.Replicas, replicas):
			err = reassign(ctx, adm, body.leaderWait, replicas)
		case p.Leader != to:
			// The partition's result does not matter: the election fails until the broker is in the ISR.
			_, err = adm.ElectLeaders(ctx, kadm.ElectPreferredReplica, kadm.TopicsSet{body.Topic: {body.Partition: {}}})
		default:
			return a.awaitMetadata(ctx, body.Topic)
		}
		return cmp.Or(err, fmt.Errorf("broker %d has not become the leader; the leader is %d, and the ISR is %v", to, p.Leader, p.ISR))
	})
	return p, err
}

// selectLeader returns the requested broker or, by default, the available one that can take over soonest.
func (a *API) selectLeader(p partitionStatus, requested *metadata.BrokerID) (metadata.BrokerID, error) {
	if requested != nil {
		return *requested, a.checkAvailable(*requested)
	}
	candidates := slices.Concat(p.ISR, p.Replicas)
	for _, b := range a.opt.Cluster.Brokers {
		candidates = append(candidates, metadata.BrokerID(b.ID))
	}
	for _, id := range candidates {
		if id != p.Leader && a.checkAvailable(id) == nil {
			return id, nil
		}
	}
	return 0, fmt.Errorf("broker %d is the leader, and no other broker is available", p.Leader)
}

func reassign(ctx context.Context, adm client.Client, at leaderWait, replicas []metadata.BrokerID) error {
	var ids []int32
	for _, id := range replicas {
		ids = append(ids, int32(id))
	}
	results, err := adm.AlterPartitionAssignments(ctx, kadm.AlterPartitionAssignmentsReq{at.Topic: {at.Partition: ids}})
	result := results[at.Topic][at.Partition]
	return cmp.Or(err, client.WithMessage(result.Err, result.ErrMessage))
}
