package diskmonitor

import (
	"slices"
	"strconv"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
)

// listVetoes returns the registered brokers that have not enabled early deletion, whether or not they are running. A
// deletion affects all replicas, so disk pressure must not shorten their partitions. local is the configuration of self.
func listVetoes(img *metadata.Image, self metadata.BrokerID, local *config.Broker) (vetoes []metadata.BrokerID) {
	if !config.DeletesEarly(local) {
		vetoes = append(vetoes, self)
	}
	for b := range img.DataBrokers() {
		if b.ID != self && !deletesEarly(img, b) {
			vetoes = append(vetoes, b.ID)
		}
	}
	return vetoes
}

// deletesEarly reports whether another broker has enabled early deletion. Its dynamic configs take precedence over the
// static one, which its registration reflects.
func deletesEarly(img *metadata.Image, b *metadata.Broker) bool {
	dynamic := config.NewBroker(nil).WithDynamic(
		img.Config(metadata.Resource{Type: metadata.BrokerResource, Name: strconv.Itoa(int(b.ID))}),
		img.Config(metadata.Resource{Type: metadata.BrokerResource}))
	if config.LogRetentionDiskUsagePercent.IsSet(dynamic) {
		return config.DeletesEarly(dynamic)
	}
	return slices.ContainsFunc(b.Features, func(f metadata.SupportedFeature) bool {
		return f.Name == metadata.EarlyDeletionFeature
	})
}
