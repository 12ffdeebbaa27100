package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// ErrNoMirroring means that the cluster is not Jocko.
var ErrNoMirroring = errors.New("the cluster does not support mirrors, because it is Apache Kafka")

// MirrorPromoted is the state of a mirror or a topic that no longer follows its source.
const MirrorPromoted = "promoted"

// mirrorChangeTimeout covers a promotion, which waits for the source and for every broker.
const mirrorChangeTimeout = time.Minute

// Mirror is one element of `mirror status --format json`. In it and in the other types of this file, a number is -1 if
// it is unknown. schema/211_manage_mirror.txt in package protocol describes the fields.
type Mirror struct {
	Name            string        `json:"name"`
	SourceClusterID string        `json:"source_cluster_id"`
	Bootstrap       []string      `json:"bootstrap"`
	SourceConfig    string        `json:"source_config"`
	IncludeTopics   []string      `json:"include_topics"`
	ExcludeTopics   []string      `json:"exclude_topics"`
	IncludeGroups   []string      `json:"include_groups"`
	ExcludeGroups   []string      `json:"exclude_groups"`
	SkipACLs        bool          `json:"skip_acls"`
	Adopt           bool          `json:"adopt"`
	RateLimit       int64         `json:"rate_limit"`
	State           string        `json:"state"`
	Problems        []string      `json:"problems"`
	Percent         int           `json:"percent"` // of TotalRecords that the copy has, rounded down
	TotalRecords    int64         `json:"total_records"`
	DeletedRecords  int64         `json:"deleted_records"` // the sum of the topics'
	LagRecords      int64         `json:"lag_records"`
	LagMs           int64         `json:"lag_ms"`
	BytesPerSecond  int64         `json:"bytes_per_second"`
	EtaMs           int64         `json:"eta_ms"`
	GroupCount      int32         `json:"group_count"`
	OffsetsAgeMs    int64         `json:"offsets_age_ms"`
	Topics          []MirrorTopic `json:"topics"`
}

// MirrorTopic is the status of a topic of a Mirror.
type MirrorTopic struct {
	Name           string            `json:"name"`
	State          string            `json:"state"`
	PartitionCount int32             `json:"partition_count"`
	LagRecords     int64             `json:"lag_records"`
	LagMs          int64             `json:"lag_ms"`
	Problems       []string          `json:"problems"`
	DeletedRecords int64             `json:"deleted_records"`
	StrandedGroups []string          `json:"stranded_groups,omitempty"`
	Partitions     []MirrorPartition `json:"partitions,omitempty"`
}

// MirrorPartition holds the offsets of a partition in both clusters.
type MirrorPartition struct {
	Partition   int32 `json:"partition"`
	Start       int64 `json:"start"`
	End         int64 `json:"end"`
	SourceStart int64 `json:"source_start"`
	SourceEnd   int64 `json:"source_end"`
	LagMs       int64 `json:"lag_ms"`
}

// MirrorChange is the outcome of a change to a mirror, or of its dry run.
type MirrorChange struct {
	Plan          *MirrorPlan          `json:"plan,omitempty"` // only for a creation
	Blockers      []string             `json:"blockers"`
	Notes         []string             `json:"notes"`
	Topics        []string             `json:"topics"` // promoted, deleted or adopted
	Cuts          []MirrorCut          `json:"cuts,omitempty"`
	CappedOffsets []MirrorCappedOffset `json:"capped_offsets,omitempty"`
}

// MirrorPlan is what a new mirror has to copy.
type MirrorPlan struct {
	SourceClusterID string               `json:"source_cluster_id"`
	Topics          []MirrorPlannedTopic `json:"topics"`
	RequiredBytes   int64                `json:"required_bytes"` // of all replicas
	AvailableBytes  int64                `json:"available_bytes"`
	GroupCount      int32                `json:"group_count"`
	ACLCount        int32                `json:"acl_count"`
}

// MirrorPlannedTopic is a topic of a MirrorPlan.
type MirrorPlannedTopic struct {
	Name           string `json:"name"`
	PartitionCount int32  `json:"partition_count"`
	Records        int64  `json:"records"`
	Bytes          int64  `json:"bytes"` // of one replica
}

// MirrorCut is where a forced promotion ended the copy of a partition.
type MirrorCut struct {
	Topic          string  `json:"topic"`
	Partition      int32   `json:"partition"`
	End            int64   `json:"end"`
	SourceEnd      int64   `json:"source_end"`
	SourceAgeMs    int64   `json:"source_age_ms"`
	AbortedOffsets []int64 `json:"aborted_offsets,omitempty"`
}

// MirrorCappedOffset is a committed offset that was beyond the end of the copy.
type MirrorCappedOffset struct {
	Group        string `json:"group"`
	Topic        string `json:"topic"`
	Partition    int32  `json:"partition"`
	SourceOffset int64  `json:"source_offset"`
	Offset       int64  `json:"offset"`
}

// ListMirrors returns all mirrors without their partitions. It fails with ErrNoMirroring, or if the client lacks
// DESCRIBE on the cluster or no controller responds.
func ListMirrors(ctx context.Context, adm Client) ([]Mirror, error) {
	return requestMirrors(ctx, adm, "")
}

// ListMirrorsIfSupported is like ListMirrors and fails like it, but returns an empty list in place of ErrNoMirroring.
func ListMirrorsIfSupported(ctx context.Context, adm Client) ([]Mirror, error) {
	mirrors, err := ListMirrors(ctx, adm)
	if errors.Is(err, ErrNoMirroring) {
		return []Mirror{}, nil
	}
	return mirrors, err
}

// MirroredTopics maps each topic that is a read-only copy to the name of its mirror.
type MirroredTopics map[string]string

// ListMirroredTopics returns the topics that are not promoted yet. It fails like ListMirrorsIfSupported.
func ListMirroredTopics(ctx context.Context, adm Client) (MirroredTopics, error) {
	mirrors, err := ListMirrorsIfSupported(ctx, adm)
	if err != nil {
		return nil, err
	}
	topics := MirroredTopics{}
	for _, m := range mirrors {
		for _, t := range m.Topics {
			// A topic that the mirror could not create has no partitions. A local topic of that name is an ordinary one.
			if t.State != MirrorPromoted && t.PartitionCount > 0 {
				topics[t.Name] = m.Name
			}
		}
	}
	return topics, nil
}

// CheckWritable returns kerr.PolicyViolation, with the name of the mirror, if topic is in m.
func (m MirroredTopics) CheckWritable(topic string) error {
	mirror, isMirrored := m[topic]
	if !isMirrored {
		return nil
	}
	return WithMessage(kerr.PolicyViolation, "the topic is a read-only copy in mirror "+mirror)
}

// DescribeMirror returns a mirror with its partitions. It fails if that does not exist, and like ListMirrors.
func DescribeMirror(ctx context.Context, adm Client, name string) (Mirror, error) {
	mirrors, err := requestMirrors(ctx, adm, name)
	if err != nil {
		return Mirror{}, err
	}
	if len(mirrors) != 1 || mirrors[0].Name != name {
		return Mirror{}, fmt.Errorf("mirror %q does not exist", name)
	}
	return mirrors[0], nil
}

func requestMirrors(ctx context.Context, adm Client, name string) ([]Mirror, error) {
	var resp protocol.DescribeMirrorsResponse
	if err := sendOperation(ctx, adm.AnyBroker(), &protocol.DescribeMirrorsRequest{Name: name}, &resp, ErrNoMirroring); err != nil {
		return nil, err
	}
	mirrors := []Mirror{}
	for i := range resp.Mirrors {
		mirrors = append(mirrors, convertMirror(&resp.Mirrors[i]))
	}
	return mirrors, nil
}

func convertMirror(m *protocol.MirrorStatus) Mirror {
	mirror := Mirror{
		Name: m.Name, SourceClusterID: m.SourceClusterId, Bootstrap: emptyIfNil(m.Bootstrap), SourceConfig: m.ConfigFile,
		IncludeTopics: emptyIfNil(m.IncludeTopics), ExcludeTopics: emptyIfNil(m.ExcludeTopics),
		IncludeGroups: emptyIfNil(m.IncludeGroups), ExcludeGroups: emptyIfNil(m.ExcludeGroups),
		SkipACLs: m.SkipAcls, Adopt: m.Adopt, RateLimit: m.RateLimit, State: m.State, Problems: emptyIfNil(m.Problems),
		TotalRecords: m.TotalRecords, LagRecords: m.LagRecords,
		LagMs: m.LagMs, BytesPerSecond: m.BytesPerSecond, EtaMs: m.EtaMs, GroupCount: m.GroupCount,
		OffsetsAgeMs: m.OffsetsAgeMs, Topics: []MirrorTopic{},
	}
	for _, t := range m.Topics {
		topic := MirrorTopic{
			Name: t.Name, State: t.State, PartitionCount: t.PartitionCount, LagRecords: t.LagRecords, LagMs: t.LagMs,
			Problems: emptyIfNil(t.Problems), DeletedRecords: t.DeletedRecords, StrandedGroups: t.StrandedGroups,
		}
		mirror.DeletedRecords += t.DeletedRecords
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, MirrorPartition(p))
		}
		mirror.Topics = append(mirror.Topics, topic)
	}
	mirror.Percent = percentCopied(m.TotalRecords, m.LagRecords+mirror.DeletedRecords)
	return mirror
}

func percentCopied(total, missing int64) int {
	switch {
	case total < 0 || missing < 0:
		return -1
	case missing == 0:
		return 100
	}
	return int(100 * max(total-missing, 0) / max(total, 1))
}

// emptyIfNil keeps a list from being null in JSON.
func emptyIfNil(list []string) []string { return append([]string{}, list...) }
