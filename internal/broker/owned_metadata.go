package broker

import (
	"slices"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/controller"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/tenant"
)

// pendingLifetime is how long a local charge is held before the image must show it. Its response proves nothing, because a
// change can take effect after a timeout that the client chose.
const pendingLifetime = time.Minute

// ownedMetadata charges topics and configs to the owners that the metadata names (decision 0057). Until the cluster
// records owners, it charges the tenants whose requests this broker forwarded, and a restart forgets those local charges.
type ownedMetadata struct {
	image   func() *metadata.Image
	tenants *tenant.Ledger

	mu      sync.Mutex
	owners  map[string]ownerCharge                                    // by principal
	charges map[metadata.Resource]map[*tenant.Account]*metadataCharge // local
}

// An ownerCharge is what has been charged for metadata.Image.OwnedBytes. It keeps the account alive.
type ownerCharge struct {
	account *tenant.Account
	bytes   int64
}

// init charges the owners in the current image.
func (o *ownedMetadata) init(image func() *metadata.Image, tenants *tenant.Ledger) {
	o.image = image
	o.tenants = tenants
	o.owners = make(map[string]ownerCharge)
	o.charges = make(map[metadata.Resource]map[*tenant.Account]*metadataCharge)
	o.apply(image(), &metadata.Delta{ChangedOwners: slices.Collect(image().OwningPrincipals())})
}

type metadataCharge struct {
	bytes   int64
	pending int64 // the part of bytes that was reserved within pendingLifetime
}

// reserve charges a request's tenant for adding partitions and configs to a resource. It fails like
// tenant.Account.Reserve.
func (o *ownedMetadata) reserve(rq *Request, r metadata.Resource, partitions int, configBytes int64) error {
	a := rq.account
	if a == nil {
		return nil
	}
	partitions = min(max(partitions, 0), controller.MaxRecordsPerRequest) // the controller rejects more
	// The controller has not placed the replicas yet, so one broker may get them all.
	n := metadata.EstimateResource(r, a.Principal()) + metadata.EstimatePartitions(partitions, partitions) + configBytes
	if err := a.Reserve(n); err != nil {
		return err
	}
	if controller.RecordsOwners(o.image()) { // the controller bounds a change that takes effect after its request has ended
		rq.memory.reserved += n
		return nil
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
	time.AfterFunc(pendingLifetime, func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		c.pending -= n
		o.settleLocked(o.image(), r)
	})
	return nil
}

// AdmitTopic admits a topic with the default number of partitions that the broker is about to create on a tenant's behalf.
// The request for it must name the tenant as its Owner. It fails like tenant.Account.Reserve.
func (b *Broker) AdmitTopic(a *tenant.Account, name string) error {
	rq := &Request{Image: b.image(), account: a}
	defer rq.releaseReservations()
	return b.owned.reserve(rq, topicResource(name), config.NumPartitions.In(b.config(rq)), 0)
}

// releaseReservations releases what reserve has charged for the duration of the request.
func (rq *Request) releaseReservations() {
	rq.account.Release(rq.memory.reserved)
	rq.memory.reserved = 0
}

// owner returns the values of the fields Owner and OwnerLimitBytes for a request to the controller. A handler must
// always set them, because a client can send them too.
func (rq *Request) owner() (principal string, limit int64) {
	return rq.account.Principal(), rq.account.Share()
}

// apply updates the charges after a metadata change.
func (o *ownedMetadata) apply(next *metadata.Image, delta *metadata.Delta) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.tenants.SetBrokerCount(next.BrokerCount())
	for _, principal := range delta.ChangedOwners {
		c := ownerCharge{o.tenants.Account(principal), next.OwnedBytes(principal)}
		c.account.Charge(c.bytes - o.owners[principal].bytes)
		o.owners[principal] = c
		if c.bytes == 0 {
			delete(o.owners, principal)
		}
	}
	for _, t := range delta.DeletedTopics {
		o.settleLocked(next, topicResource(t.Name))
	}
	for _, r := range delta.ChangedConfigs {
		o.settleLocked(next, r)
	}
}

// settleLocked lowers the local charges for a resource to what it needs in img.
func (o *ownedMetadata) settleLocked(img *metadata.Image, r metadata.Resource) {
	if o.charges[r] == nil {
		return
	}
	var contents int64
	if t := img.Topic(r.Name); t != nil && r.Type == metadata.TopicResource {
		contents = metadata.EstimatePartitions(len(t.Partitions), t.MostReplicas())
	}
	for name, value := range img.Config(r) {
		contents += metadata.EstimateConfig(name, value)
	}
	for a, c := range o.charges[r] {
		var actual int64
		if contents > 0 {
			actual = metadata.EstimateResource(r, a.Principal()) + contents
		}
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

func estimateConfig(name string, value *string) int64 {
	if value == nil {
		return 0
	}
	return metadata.EstimateConfig(name, *value)
}
