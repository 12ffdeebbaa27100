package restore

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/partition/topiccopy"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
	"github.com/travisjeffery/jocko/internal/remote/transfer"
)

// This file checks a plan against the cluster's limits, policies and free space.

// checkAccepted adds a blocker for each topic that the cluster's limits or policies reject. It commits nothing, but must run
// on the controller's goroutine. Small chunks keep that goroutine available for elections.
func (p *plan) checkAccepted(ctx context.Context) error {
	for chunk := range slices.Chunk(p.listTargets(stateNew), transfer.MaxConcurrent) {
		err := remotemeta.CommitEach(ctx, p.opts.Controller, chunk, func(img *metadata.Image, t *target) []metadata.Record {
			_, err := p.decideTopic(img, t)
			if err == nil {
				return nil
			}
			reason := "this cluster rejects the topic: " + protocol.Detail(err)
			if !p.req.OriginalRetention && strings.Contains(reason, "retention") {
				reason += " (a restore makes the retention unlimited, unless you add --original-retention)"
			}
			p.blockers.Add(t.Name, reason)
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// tieredReplicaBytes is the space that a replica of a tiered topic needs during a restore. Its leader appends a block of an object at a
// time, and the block stays on the disks until it has been uploaded again.
const tieredReplicaBytes = 256 << 10

// estimateSpace returns the bytes that one replica of each of the topic's partitions needs on the disks.
func (t *target) estimateSpace() (bytes int64) {
	if !t.isTiered {
		return t.Bytes
	}
	for _, p := range t.version.Topic.Partitions {
		bytes += min(p.Chain.Bytes, tieredReplicaBytes)
	}
	return bytes
}

// checkSpace adds a blocker if the topics would not fit on the disks. The sizes are estimates, so
// --ignore-space turns the blocker into a note.
func (p *plan) checkSpace(ctx context.Context) {
	var required int64
	for _, t := range p.listTargets(stateNew) {
		required += t.estimateSpace() * int64(t.replicas)
	}
	percent := int64(topiccopy.WholeLimit)
	risk := "the disks may then fill up, or the brokers may delete other topics' records early"
	if p.needsHiddenRecordsKept() {
		percent = uncrowdedPercent
		risk += ", or give up deleted and replaced records that the backup lacks"
	}
	available, err := topiccopy.MeasureSpace(ctx, p.img, p.opts.Nodes, percent)
	sizes := fmt.Sprintf("the replicas need about %s, and the brokers can accept %s", config.HumanBytes(required), config.HumanBytes(max(available, 0)))
	switch {
	case err != nil:
		p.note("%v", err)
	case required > available && !p.req.IgnoreSpace:
		p.response.Blockers = append(p.response.Blockers, "the restore does not fit: "+sizes+"; --ignore-space restores anyway, but "+risk)
	case required > available:
		p.note("the restore may fill the disks: %s", sizes)
	}
}

// uncrowdedPercent is the part of the limit for new replicas up to which a disk always keeps hidden records. See diskmonitor's
// crowdedPercent, which applies to a threshold of at least 95% of that limit.
const uncrowdedPercent = 90

// needsHiddenRecordsKept reports whether records wait for the backup on the disks, or will do so after the exchange.
func (p *plan) needsHiddenRecordsKept() bool {
	for range p.img.HiddenTopics() {
		return true
	}
	for range p.img.HeldTrims() {
		return true
	}
	return slices.ContainsFunc(p.targets, (*target).isReplacing)
}
