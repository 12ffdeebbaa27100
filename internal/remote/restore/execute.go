package restore

import (
	"context"
	"fmt"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/registry"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
	"github.com/travisjeffery/jocko/internal/remote/transfer"
)

// This file commits a plan that has no blockers.

// execute commits the plan's settings, and moves its new targets to metadata.RestoreLoading. The leaders do the rest. After
// a failure, a repeated request resumes the targets that have begun, and the releaser cancels the remaining reservations.
func (p *plan) execute(ctx context.Context) error {
	if err := p.restoreSettings(ctx); err != nil { // The ACLs must exist before the records that they protect.
		return err
	}
	if err := remotemeta.CommitEach(ctx, p.opts.Controller, p.listTargets(stateResumed), p.decideResumed); err != nil {
		return err
	}

	// An existing topic is hidden first and inspected afterwards, so that no write can come in between.
	fresh := p.listTargets(stateNew)
	existing := slices.DeleteFunc(slices.Clone(fresh), func(t *target) bool { return t.local == nil || t.isReplacing() })
	err := remotemeta.CommitEach(ctx, p.opts.Controller, existing, func(img *metadata.Image, t *target) []metadata.Record {
		if img.Visible().TopicByID(t.local.ID) == nil || img.IsBeingCopied(t.local.ID) {
			return nil
		}
		return []metadata.Record{reserveTopic(img, t.local.ID)}
	})
	if err != nil {
		return err
	}
	in := p.inspectLocal(ctx, existing)

	// The schemas are submitted first, because the releaser holds the other topics back only while the schemas are loading.
	schemasIndex := slices.IndexFunc(fresh, func(t *target) bool { return t.Name == registry.Topic })
	if schemasIndex > 0 {
		fresh[0], fresh[schemasIndex] = fresh[schemasIndex], fresh[0]
	}
	return transfer.ForEach(ctx, fresh, func(ctx context.Context, t *target) error {
		return p.opts.Controller.UpdateBackup(ctx, func(img *metadata.Image) ([]metadata.Record, error) {
			if obstacle := findLateObstacle(img, in, t); obstacle != "" {
				return nil, fmt.Errorf("topic %s has changed since the restore was planned, and is not restored: %s", t.Name, obstacle)
			}
			return p.decideTopic(img, t)
		})
	})
}

// decideTopic returns the records that begin a target's restore. It runs on the controller's goroutine.
func (p *plan) decideTopic(img *metadata.Image, t *target) ([]metadata.Record, error) {
	replicas := t.replicas
	if replicas == p.defaultReplicas() {
		replicas = -1 // As in CreateTopics, -1 selects the default, which grows when the cluster gets more brokers.
	}
	isReplacing := img.TopicByID(t.ReplacedId) != nil
	if isReplacing { // The limits and the policies apply to the cluster as it will be after the exchange.
		var err error
		if img, _, err = img.Apply([]metadata.Record{&protocol.RemoveTopicRecord{TopicId: t.ReplacedId}}); err != nil {
			return nil, err
		}
	}
	id, records, err := p.opts.Controller.DecideTopicCopy(img, t.Name, int(t.PartitionCount), replicas, t.configs)
	if isReplacing {
		records = p.hideReplacement(t, id, records)
	}
	return append(records, beginLoading(id, t.version, p.req)), err
}

// findLateObstacle returns why a target cannot begin loading in the latest image, or "" if it can. Its name must be free, or belong to
// a reserved topic that the inspection has found to be unused, or to the topic that the target replaces.
func findLateObstacle(img *metadata.Image, in *inspection, t *target) string {
	switch {
	case img.Topic(t.Name) == nil && img.IsDeleted(t.ReplacedId):
		return "a client has just deleted the existing topic: run the command again"
	case img.Topic(t.Name) == nil:
		return ""
	case t.local == nil, img.Topic(t.Name).ID != t.local.ID:
		return "a client has just created the topic: run the command again"
	case t.isReplacing():
		return ""
	case findObstacle(in, t) != "":
		return findObstacle(in, t)
	case img.RestoreState(t.local.ID) != metadata.RestoreReserved:
		return "the active controller changed while it was preparing the existing topic for the restore: run the command again"
	case !in.holdsIn(img, t.local.ID):
		return "a partition of the existing topic has a new leader: run the command again"
	}
	return ""
}

// decideResumed returns the record that applies the request's options to a restore in progress, unless that restore has just ended.
func (p *plan) decideResumed(img *metadata.Image, t *target) []metadata.Record {
	id := t.findReceiver().ID
	if img.RestoreState(id) != metadata.RestoreLoading {
		return nil
	}
	return []metadata.Record{resumeLoading(*img.LastBegunRestore(id), p.req)}
}
