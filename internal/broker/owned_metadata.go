package broker

import (
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/controller"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/tenant"
)

// Estimates of the memory that metadata needs on a broker, in bytes.
const (
	resourceCost  = 512
	configCost    = 128
	partitionCost = 512  // in the image
	replicaCost   = 4096 // on the brokers that have a replica
)

// claimLifetime is how long a change is charged before the image must show it. Its response proves nothing, because a
// change can take effect after a timeout that the client chose.
const claimLifetime = time.Minute

// ownedMetadata charges topics and configs to the tenants that created them through this broker. The metadata does not
// record owners, so a restart forgets the charges.
type ownedMetadata struct {
	image func() *metadata.Image

	mu      sync.Mutex
	charges map[metadata.Resource]map[*tenant.Account]*metadataCharge
}

type metadataCharge struct {
	bytes   int64
	pending int64 // the part of bytes that was claimed within claimLifetime
}

// claim charges a tenant for adding partitions and configs to a resource. It fails like tenant.Account.Reserve.
func (o *ownedMetadata) claim(a *tenant.Account, r metadata.Resource, partitions, configBytes int) error {
	if a == nil {
		return nil
	}
	partitions = min(max(partitions, 0), controller.MaxRecordsPerRequest) // the controller rejects more
	n := estimateResource(o.image(), r, partitions, configBytes)
	if err := a.Reserve(n); err != nil {
		return err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.charges[r] == nil {
		o.charges[r] = make(map[*tenant.Account]*metadataCharge)
	}
	if o.charges[r][a] == nil {
		o.charges[r][a] = new(metadataCharge)
	}
	c := o.charges[r][a]
	c.bytes += n
	c.pending += n
	time.AfterFunc(claimLifetime, func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		c.pending -= n
		o.settleLocked(o.image(), r)
	})
	return nil
}

// ClaimTopic charges a tenant for a topic with the default number of partitions that the broker is about to create on its
// behalf. It fails like tenant.Account.Reserve.
func (b *Broker) ClaimTopic(a *tenant.Account, name string) error {
	rq := &Request{Image: b.image()}
	return b.owned.claim(a, topicResource(name), config.NumPartitions.In(b.config(rq)), 0)
}

// apply releases the charges for what a metadata change has removed.
func (o *ownedMetadata) apply(next *metadata.Image, delta *metadata.Delta) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, t := range delta.DeletedTopics {
		o.settleLocked(next, topicResource(t.Name))
	}
	for _, r := range delta.ChangedConfigs {
		o.settleLocked(next, r)
	}
}

// settleLocked lowers the charges for a resource to what it needs in img.
func (o *ownedMetadata) settleLocked(img *metadata.Image, r metadata.Resource) {
	if o.charges[r] == nil {
		return
	}
	partitions, configBytes := 0, 0
	if t := img.Topic(r.Name); t != nil && r.Type == metadata.TopicResource {
		partitions = len(t.Partitions)
	}
	for name, value := range img.Config(r) {
		configBytes += estimateConfig(name, &value)
	}
	var actual int64
	if partitions+configBytes > 0 {
		actual = estimateResource(img, r, partitions, configBytes)
	}
	for a, c := range o.charges[r] {
		excess := max(c.bytes-c.pending-actual, 0)
		a.Release(excess)
		c.bytes -= excess
		if c.bytes == 0 {
			delete(o.charges[r], a)
		}
	}
	if len(o.charges[r]) == 0 {
		delete(o.charges, r)
	}
}

func topicResource(name string) metadata.Resource {
	return metadata.Resource{Type: metadata.TopicResource, Name: name}
}

// estimateResource assumes three replicas, spread over all brokers.
func estimateResource(img *metadata.Image, r metadata.Resource, partitions, configBytes int) int64 {
	const replicas = 3
	perPartition := partitionCost + replicaCost*replicas/max(img.RemainingBrokerCount(), replicas)
	return int64(resourceCost + len(r.Name) + partitions*perPartition + configBytes)
}

func estimateConfig(name string, value *string) int {
	if value == nil {
		return 0
	}
	return configCost + len(name) + len(*value)
}
