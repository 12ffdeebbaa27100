package controller

import (
	"context"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// holdRetention returns the records that suspend the cluster's retention until an operator ends that. Every decision that may leave
// the cluster with outdated limits includes them. reason is a value of config.RetentionHold.
func holdRetention(img *metadata.Image, reason string) []metadata.Record {
	if img.TopicCount() == 0 {
		return nil
	}
	return []metadata.Record{&protocol.ConfigRecord{ResourceType: metadata.BrokerResource, Name: config.RetentionHold.Name, Value: &reason}}
}

// HoldRetentionAfterLoss suspends retention because the end of the metadata log was lost. It fails like StartGeneration.
func (c *Controller) HoldRetentionAfterLoss(ctx context.Context) error {
	_, err := submit(ctx, c, func(img *metadata.Image) ([]metadata.Record, struct{}) {
		return holdRetention(img, config.HoldAfterMetadataLoss), struct{}{}
	})
	return err
}
