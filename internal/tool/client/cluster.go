package client

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// Cluster is the output of `cluster describe --format json`.
type Cluster struct {
	ClusterID  string `json:"cluster_id"`
	Controller int32  `json:"controller"` // -1 if unknown
	// Protocol is the Kafka release that matches the responding broker's API versions.
	Protocol string           `json:"protocol"`
	Brokers  []Broker         `json:"brokers"`
	Features map[string]int16 `json:"features"`
	Quorum   *Quorum          `json:"quorum"` // null if the cluster does not report it
	// Controllers lists the nodes that are only controllers. Apache Kafka does not report them.
	Controllers []Controller `json:"dedicated_controllers,omitempty"`

	brokersOnly []int32 // the nodes that cannot vote because of their role
}

// Controller describes a dedicated controller.
type Controller struct {
	ID     int32 `json:"id"`
	Fenced bool  `json:"fenced"`
}

// findNode reports whether a broker or dedicated controller exists, and whether it is fenced.
func (d *Cluster) findNode(id int32) (fenced, found bool) {
	for _, b := range d.Brokers {
		if b.ID == id {
			return b.Fenced, true
		}
	}
	for _, c := range d.Controllers {
		if c.ID == id {
			return c.Fenced, true
		}
	}
	return false, false
}

// IsFenced reports whether a node is a fenced broker or dedicated controller.
func (d *Cluster) IsFenced(id int32) bool {
	fenced, _ := d.findNode(id)
	return fenced
}

// Broker describes a registered broker.
type Broker struct {
	ID     int32  `json:"id"`
	Host   string `json:"host"`
	Port   int32  `json:"port"`
	Rack   string `json:"rack"`
	Fenced bool   `json:"fenced"`
}

// Quorum is the state of the metadata log.
type Quorum struct {
	Leader        int32   `json:"leader"`
	LeaderEpoch   int32   `json:"leader_epoch"`
	HighWatermark int64   `json:"high_watermark"`
	Voters        []int32 `json:"voters"`
	Observers     []int32 `json:"observers"`
}

// DescribeCluster returns the cluster's brokers, features and metadata quorum. It returns an *Incomplete if the controller
// is unavailable, and fails if the brokers cannot be described.
func DescribeCluster(ctx context.Context, adm Client) (*Cluster, error) {
	d, err := describeBrokers(ctx, adm)
	if err != nil {
		return nil, err
	}
	d.Quorum, err = describeQuorum(ctx, adm, d)
	var incomplete Incomplete
	if isUnavailable(err) { // otherwise the cluster is too old, or the user unauthorized
		incomplete.add(Missing{What: "details of the metadata quorum", Broker: d.Controller}, err)
	}
	return d, incomplete.Err()
}

// describeBrokers is DescribeCluster without the quorum, and so does not wait for a controller.
func describeBrokers(ctx context.Context, adm Client) (*Cluster, error) {
	d, err := describeRegistrations(ctx, adm)
	if err != nil {
		return nil, err
	}
	if err := d.addVersions(ctx, adm); err != nil {
		return nil, err
	}
	return d, nil
}

// describeRegistrations returns a Cluster with only its ID, controller and brokers.
func describeRegistrations(ctx context.Context, adm Client) (*Cluster, error) {
	req := protocol.NewDescribeClusterRequest()
	req.IncludeFencedBrokers = true
	req.IncludeNodes = true
	var resp protocol.DescribeClusterResponse
	if err := sendExtended(ctx, adm.AnyBroker(), req, &resp); err != nil {
		return nil, err
	}
	if err := CodeError(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return nil, err
	}
	d := &Cluster{
		ClusterID: resp.ClusterId, Controller: resp.ControllerId,
		Features: map[string]int16{}, Brokers: []Broker{},
	}
	for _, b := range resp.Brokers {
		bd := Broker{ID: b.BrokerId, Host: b.Host, Port: b.Port, Fenced: b.IsFenced}
		if b.Rack != nil {
			bd.Rack = *b.Rack
		}
		d.Brokers = append(d.Brokers, bd)
	}
	for _, n := range resp.Nodes {
		if n.IsActive {
			d.Controller = n.NodeId
		}
		if n.IsController {
			d.Controllers = append(d.Controllers, Controller{ID: n.NodeId, Fenced: n.IsFenced})
		} else {
			d.brokersOnly = append(d.brokersOnly, n.NodeId)
		}
	}
	slices.SortFunc(d.Brokers, func(a, b Broker) int { return cmp.Compare(a.ID, b.ID) })
	return d, nil
}

func (d *Cluster) addVersions(ctx context.Context, adm Client) error {
	resp, err := newAPIVersionsRequest().RequestWith(ctx, adm.AnyBroker())
	if err != nil {
		return err
	}
	d.Protocol = protocolRelease(resp)
	for _, f := range resp.FinalizedFeatures {
		d.Features[f.Name] = f.MaxVersionLevel
	}
	return nil
}

// protocolRelease guesses the Kafka release from the broker's API versions, ignoring the APIs it does not support.
func protocolRelease(resp *kmsg.ApiVersionsResponse) string {
	served := map[int16]bool{}
	for _, k := range resp.ApiKeys {
		served[k.ApiKey] = true
	}
	var missing []int16
	for key := range int16(kmsg.MaxKey + 1) {
		if !served[key] {
			missing = append(missing, key)
		}
	}
	guess := kversion.FromApiVersionsResponse(resp).VersionGuess(kversion.SkipKeys(missing...))
	return strings.ReplaceAll(guess, "v", "")
}

func describeQuorum(ctx context.Context, adm Client, cluster *Cluster) (*Quorum, error) {
	resp, err := requestQuorumOf(ctx, adm, cluster)
	if err != nil {
		return nil, err
	}
	q := resp.Topics[0].Partitions[0]
	return &Quorum{
		Leader: q.LeaderId, LeaderEpoch: q.LeaderEpoch, HighWatermark: q.HighWatermark,
		Voters: replicaIDs(q.CurrentVoters), Observers: replicaIDs(q.Observers),
	}, nil
}

func replicaIDs(states []protocol.DescribeQuorumResponseReplicaState) []int32 {
	ids := []int32{}
	for _, s := range states {
		ids = append(ids, s.ReplicaId)
	}
	slices.Sort(ids)
	return ids
}
