package metadata

import (
	"iter"
	"slices"

	"github.com/benbjohnson/immutable"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// Estimates of the memory that metadata needs on a broker, in bytes (decision 0057).
const (
	groupCost     = 1024
	topicCost     = 2048
	configCost    = 192
	partitionCost = 512  // on every broker
	replicaCost   = 4096 // on the brokers that have a replica

	// nameCopies is how often the name of a resource or an owner is held.
	nameCopies = 4
	// valueCopies covers a config's text and its parsed form, which must not be larger than the text.
	valueCopies = 2
)

// EstimateResource returns the bytes that a broker needs for a topic or a group on behalf of one principal, without its
// partitions and configs.
func EstimateResource(r Resource, principal string) int64 {
	names := int64(nameCopies * (len(r.Name) + len(principal)))
	if r.Type == TopicResource {
		return topicCost + names
	}
	return groupCost + names
}

// EstimatePartitions returns the bytes that a broker needs for partitions, of which it has the given number of replicas.
func EstimatePartitions(partitions, replicas int) int64 {
	return int64(partitions)*partitionCost + int64(replicas)*replicaCost
}

// EstimateConfig returns the bytes that a broker needs for one config of a topic or a group.
func EstimateConfig(name, value string) int64 {
	return int64(configCost + valueCopies*(len(name)+len(value)))
}

// An Owner is a tenant, and the parts of one resource that it is charged for.
type Owner = protocol.OwnershipRecordOwner

// ownership holds the owners of topics and configs.
type ownership struct {
	owned      *immutable.SortedMap[string, ownedResource] // by resourceKey
	ownedBytes *immutable.SortedMap[string, int64]         // by principal; the sums of ownedResource.bytes
}

type ownedResource struct {
	owners []Owner
	bytes  []int64 // the estimate for each of owners
}

func emptyOwnership() ownership {
	return ownership{
		owned:      immutable.NewSortedMap[string, ownedResource](nil),
		ownedBytes: immutable.NewSortedMap[string, int64](nil),
	}
}

// Owners returns the owners of a resource. What a trusted principal added has none. The caller must not modify the result.
func (i *Image) Owners(r Resource) []Owner {
	o, _ := i.owned.Get(resourceKey(r))
	return o.owners
}

// PartitionOwner returns the principal that created a partition, or "" if the partition has no owner.
func (i *Image) PartitionOwner(topic string, partition int32) string {
	for _, o := range i.Owners(Resource{TopicResource, topic}) {
		for _, r := range o.Partitions {
			if r.First <= partition && partition < r.First+r.Count {
				return o.Principal
			}
		}
	}
	return ""
}

// ConfigOwner returns the principal that last changed a config, or "" if the config has no owner.
func (i *Image) ConfigOwner(r Resource, name string) string {
	for _, o := range i.Owners(r) {
		if slices.Contains(o.Configs, name) {
			return o.Principal
		}
	}
	return ""
}

// OwnedBytes returns an upper bound of the memory that any one broker needs for what a principal owns.
func (i *Image) OwnedBytes(principal string) int64 {
	n, _ := i.ownedBytes.Get(principal)
	return n
}

// OwningPrincipals yields the principals that own something, in order.
func (i *Image) OwningPrincipals() iter.Seq[string] {
	return func(yield func(string) bool) {
		for it := i.ownedBytes.Iterator(); !it.Done(); {
			if principal, _, _ := it.Next(); !yield(principal) {
				return
			}
		}
	}
}

// MostReplicas returns the largest number of the topic's replicas that one broker has.
func (t *Topic) MostReplicas() (most int) {
	counts := make(map[BrokerID]int)
	for _, p := range t.Partitions {
		for _, id := range p.Replicas {
			counts[id]++
			most = max(most, counts[id])
		}
	}
	return most
}

// setOwners replaces the owners of a resource, which are not charged until flush. The image keeps the slice.
func (b *builder) setOwners(r Resource, owners []Owner) {
	key := resourceKey(r)
	before, found := b.image.owned.Get(key)
	for i, n := range before.bytes {
		b.addOwnedBytes(before.owners[i].Principal, -n)
	}
	if len(owners) > 0 {
		b.image.owned = b.image.owned.Set(key, ownedResource{owners: owners})
		b.resized[r] = true
	} else if found {
		b.image.owned = b.image.owned.Delete(key)
	}
}

func (b *builder) addOwnedBytes(principal string, n int64) {
	if sum := b.image.OwnedBytes(principal) + n; sum == 0 {
		b.image.ownedBytes = b.image.ownedBytes.Delete(principal)
	} else {
		b.image.ownedBytes = b.image.ownedBytes.Set(principal, sum)
	}
	b.touched.owners[principal] = true
}

// chargeOwners estimates a resource again. The edited topics must be in the image.
func (b *builder) chargeOwners(r Resource) {
	key := resourceKey(r)
	before, found := b.image.owned.Get(key)
	if !found {
		return
	}
	mostReplicas := 0
	if t := b.image.Topic(r.Name); t != nil && r.Type == TopicResource {
		mostReplicas = t.MostReplicas()
	}
	bytes := make([]int64, len(before.owners))
	for i, o := range before.owners {
		bytes[i] = estimateOwner(r, o, b.image.Config(r), mostReplicas)
		b.addOwnedBytes(o.Principal, bytes[i])
	}
	for i, n := range before.bytes {
		b.addOwnedBytes(before.owners[i].Principal, -n)
	}
	b.image.owned = b.image.owned.Set(key, ownedResource{before.owners, bytes})
}

func estimateOwner(r Resource, o Owner, configs map[string]string, mostReplicas int) int64 {
	partitions := 0
	for _, p := range o.Partitions {
		partitions += int(p.Count)
	}
	n := EstimateResource(r, o.Principal) + EstimatePartitions(partitions, min(partitions, mostReplicas))
	for _, name := range o.Configs {
		n += EstimateConfig(name, configs[name])
	}
	return n
}

func diffOwners(t *touched, a, b *Image) {
	for _, img := range []*Image{a, b} {
		for principal := range img.OwningPrincipals() {
			if a.OwnedBytes(principal) != b.OwnedBytes(principal) {
				t.owners[principal] = true
			}
		}
	}
}

func (i *Image) yieldOwnership(yield func(Record) bool) bool {
	for it := i.owned.Iterator(); !it.Done(); {
		key, o, _ := it.Next()
		r := resourceOf(key)
		if !yield(&protocol.OwnershipRecord{ResourceType: r.Type, ResourceName: r.Name, Owners: o.owners}) {
			return false
		}
	}
	return true
}
