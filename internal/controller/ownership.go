package controller

import (
	"context"
	"slices"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/rpc"
	"github.com/travisjeffery/jocko/internal/tenant"
)

// RecordsOwners reports whether the controller records the owners of new partitions and configs (decision 0057). It does
// not raise JockoVersion for that, because an ordinary request must not prevent a rollback.
func RecordsOwners(img *metadata.Image) bool { return img.Feature(JockoVersion) >= tenantLevel }

// requestOwner returns the tenant that is charged for a request, or "", and the limit of what it may own, in bytes.
func requestOwner(request protocol.Message) (principal string, limit int64) {
	switch m := request.(type) {
	case *protocol.CreateTopicsRequest:
		return m.Owner, m.OwnerLimitBytes
	case *protocol.CreatePartitionsRequest:
		return m.Owner, m.OwnerLimitBytes
	case *protocol.AlterConfigsRequest:
		return m.Owner, m.OwnerLimitBytes
	case *protocol.IncrementalAlterConfigsRequest:
		return m.Owner, m.OwnerLimitBytes
	}
	return "", 0
}

// handleOwned is like handle for a request that adds partitions or changes configs. It also records their owner.
func handleOwned[M, R protocol.Message](c *Controller, h rpc.Handlers,
	decide func(*metadata.Image, M) ([]metadata.Record, R),
) {
	var kind M
	h.Handle(kind.Key(), func(ctx context.Context, _ metadata.BrokerID, request protocol.Message) (protocol.Message, error) {
		if err := CheckRequestSize(request); err != nil { // an older broker forwards it unchecked
			return nil, err
		}
		type outcome struct {
			resp protocol.Message
			err  error
		}
		result, err := submit(ctx, c, func(img *metadata.Image) ([]metadata.Record, outcome) {
			records, resp := decide(img, request.(M))
			principal, limit := requestOwner(request)
			records, err := withOwnership(img, records, principal, limit)
			if err != nil {
				return nil, outcome{err: err}
			}
			return records, outcome{resp: resp}
		})
		if err != nil {
			return nil, err
		}
		return result.resp, result.err
	})
}

// withOwnership returns records, followed by those that make principal the owner of the partitions and configs that they
// set. It returns POLICY_VIOLATION if they are too large, or if they make what principal owns grow beyond limit bytes. The
// forwarding broker has checked that too, but cannot see the requests that other brokers are forwarding.
func withOwnership(img *metadata.Image, records []metadata.Record, principal string, limit int64) ([]metadata.Record, error) {
	if !RecordsOwners(img) {
		return records, nil
	}
	ownership := ownershipRecords(img, records, principal)
	records = append(records, ownership...)
	if len(ownership) > 0 {
		if err := CheckLimit(encodedSize(records), maxRecordBytes, "bytes of metadata records"); err != nil {
			return nil, err
		}
	}
	if principal == "" {
		return records, nil
	}
	next, _, err := img.Apply(records)
	if err == nil && next.OwnedBytes(principal) > max(limit, img.OwnedBytes(principal)) { // processBatch reports err
		return nil, tenant.RejectMetadata(principal)
	}
	return records, nil
}

// ownershipRecords returns a record for each resource whose owners change. What a trusted principal sets has no owner.
func ownershipRecords(img *metadata.Image, records []metadata.Record, principal string) (out []metadata.Record) {
	changes := ownerChanges{image: img, principal: principal, byResource: make(map[metadata.Resource]*protocol.OwnershipRecord)}
	newTopics := make(map[metadata.TopicID]string)
	for _, r := range records {
		switch r := r.(type) {
		case *protocol.TopicRecord:
			newTopics[r.TopicId] = r.Name
		case *protocol.PartitionRecord:
			name, isNew := newTopics[r.TopicId]
			if !isNew {
				name = img.TopicByID(r.TopicId).Name
			}
			changes.addPartition(name, r.PartitionId)
		case *protocol.ConfigRecord:
			changes.changeConfig(r)
		}
	}
	for _, r := range changes.records {
		r.Owners = slices.DeleteFunc(r.Owners, func(o metadata.Owner) bool { return len(o.Partitions)+len(o.Configs) == 0 })
		out = append(out, r)
	}
	return out
}

// ownerChanges collects the ownership records of one request.
type ownerChanges struct {
	image      *metadata.Image
	principal  string // "" if it is trusted
	records    []*protocol.OwnershipRecord
	byResource map[metadata.Resource]*protocol.OwnershipRecord
}

func (c *ownerChanges) addPartition(topic string, partition int32) {
	if c.principal == "" {
		return
	}
	o := c.editOwner(metadata.Resource{Type: metadata.TopicResource, Name: topic}, c.principal)
	if n := len(o.Partitions); n > 0 && o.Partitions[n-1].First+o.Partitions[n-1].Count == partition {
		o.Partitions[n-1].Count++
		return
	}
	o.Partitions = append(o.Partitions, protocol.OwnershipRecordPartitionRange{First: partition, Count: 1})
}

func (c *ownerChanges) changeConfig(r *protocol.ConfigRecord) {
	resource := metadata.Resource{Type: r.ResourceType, Name: r.ResourceName}
	if resource.Type != metadata.TopicResource && resource.Type != metadata.GroupResource {
		return
	}
	before, after := c.image.ConfigOwner(resource, r.Name), c.principal
	if r.Value == nil {
		after = ""
	}
	if before == after {
		return
	}
	if before != "" {
		o := c.editOwner(resource, before)
		o.Configs = slices.DeleteFunc(o.Configs, func(name string) bool { return name == r.Name })
	}
	if after == "" {
		return
	}
	if o := c.editOwner(resource, after); !slices.Contains(o.Configs, r.Name) { // CreateTopics may repeat a config
		o.Configs = append(o.Configs, r.Name)
	}
}

// editOwner returns a principal's entry in the record for a resource. It is valid until the next call.
func (c *ownerChanges) editOwner(resource metadata.Resource, principal string) *metadata.Owner {
	r := c.byResource[resource]
	if r == nil {
		r = &protocol.OwnershipRecord{ResourceType: resource.Type, ResourceName: resource.Name}
		for _, o := range c.image.Owners(resource) {
			r.Owners = append(r.Owners, metadata.Owner{
				Principal: o.Principal, Partitions: slices.Clone(o.Partitions), Configs: slices.Clone(o.Configs),
			})
		}
		c.byResource[resource] = r
		c.records = append(c.records, r)
	}
	i := slices.IndexFunc(r.Owners, func(o metadata.Owner) bool { return o.Principal == principal })
	if i < 0 {
		i = len(r.Owners)
		r.Owners = append(r.Owners, metadata.Owner{Principal: principal})
	}
	return &r.Owners[i]
}
