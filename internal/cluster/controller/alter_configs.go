package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// configOp is one operation on one config key.
type configOp struct {
	name  string
	op    int8
	value *string
}

// resourceChange holds the operations that a request applies to one resource.
type resourceChange struct {
	resource metadata.Resource
	ops      []configOp
	replace  bool // remove keys that ops does not set (AlterConfigs)
}

// resourceResult is the outcome for one resource.
type resourceResult struct {
	resource metadata.Resource
	code     int16
	message  *string
}

// AlterConfigs replaces the configs of resources.
func (c *Client) AlterConfigs(ctx context.Context,
	m *protocol.AlterConfigsRequest,
) *protocol.AlterConfigsResponse {
	resp, err := send[*protocol.AlterConfigsResponse](ctx, c, m, defaultTimeoutMs)
	if err != nil {
		return alterConfigsResponse(rejectChanges(legacyChanges(m), err))
	}
	return resp
}

func (c *Controller) decideAlterConfigs(img *metadata.Image,
	m *protocol.AlterConfigsRequest,
) ([]metadata.Record, *protocol.AlterConfigsResponse) {
	records, results := alterConfigs(img, legacyChanges(m), c.Broker(img))
	if m.ValidateOnly {
		records = nil
	}
	return records, alterConfigsResponse(results)
}

// alterConfigsResponse converts results to an AlterConfigs response.
func alterConfigsResponse(results []resourceResult) *protocol.AlterConfigsResponse {
	resp := protocol.AlterConfigsResponse{
		Responses: []protocol.AlterConfigsResponseAlterConfigsResourceResponse{},
	}
	for _, r := range results {
		resp.Responses = append(resp.Responses,
			protocol.AlterConfigsResponseAlterConfigsResourceResponse{
				ErrorCode: r.code, ErrorMessage: r.message, ResourceType: r.resource.Type,
				ResourceName: r.resource.Name,
			})
	}
	return &resp
}

// rejectChanges fails every change with err.
func rejectChanges(changes []resourceChange, err error) []resourceResult {
	results := make([]resourceResult, len(changes))
	code, message := protocol.CodeAndText(err)
	for i := range changes {
		results[i] = resourceResult{changes[i].resource, code, message}
	}
	return results
}

func legacyChanges(m *protocol.AlterConfigsRequest) []resourceChange {
	changes := make([]resourceChange, 0, len(m.Resources))
	for i := range m.Resources {
		r := &m.Resources[i]
		ch := resourceChange{resource: metadata.Resource{
			Type: r.ResourceType,
			Name: r.ResourceName,
		}, replace: true}
		for j := range r.Configs {
			ch.ops = append(ch.ops, configOp{r.Configs[j].Name, setConfig, r.Configs[j].Value})
		}
		changes = append(changes, ch)
	}
	return changes
}

// alterConfigs validates each resource's change and returns the records and results. If a resource appears more than
// once, all of its entries are rejected.
func alterConfigs(img *metadata.Image, changes []resourceChange,
	broker *config.Broker,
) ([]metadata.Record, []resourceResult) {
	counts := make(map[metadata.Resource]int)
	for i := range changes {
		counts[changes[i].resource]++
	}
	var records []metadata.Record
	bytes := 0
	policy := newTopicPolicy(img, broker)
	results := make([]resourceResult, 0, len(changes))
	for i := range changes {
		ch := &changes[i]
		var after map[string]string
		err := protocol.Reject(protocol.ErrInvalidRequest, "Each resource must appear at most once.")
		if counts[ch.resource] == 1 {
			after, err = alteredConfigs(img, ch, broker)
		}
		if err == nil {
			err = cmp.Or(checkMirroredConfigs(img, ch.resource, after), policy.checkConfigChange(ch.resource, after))
		}
		if err == nil {
			rs := configRecords(ch.resource, img.Config(ch.resource), after)
			records = append(records, rs...)
			bytes += encodedSize(rs)
		}
		if err := checkRecords(len(records), bytes); err != nil {
			return nil, rejectChanges(changes, err)
		}
		code, message := protocol.CodeAndText(err)
		results = append(results, resourceResult{ch.resource, code, message})
	}
	return records, results
}

// alteredConfigs validates a change and returns the resource's configs after it.
func alteredConfigs(img *metadata.Image, ch *resourceChange,
	broker *config.Broker,
) (map[string]string, error) {
	if err := checkOps(ch.ops); err != nil {
		return nil, err
	}
	kind, err := findResource(img, ch)
	if err != nil {
		return nil, err
	}
	before := img.Config(ch.resource)
	after := make(map[string]string)
	if !ch.replace {
		maps.Copy(after, before)
	}
	for _, op := range ch.ops {
		if err := kind.apply(after, op, before, broker); err != nil {
			return nil, err
		}
		if len(after[op.name]) > maxConfigValueBytes { // only APPEND can exceed it
			return nil, protocol.Reject(protocol.ErrInvalidConfig, fmt.Sprintf(
				"The value of %s exceeds the maximum value size of %d bytes.", op.name, maxConfigValueBytes))
		}
	}
	if len(after) > len(before) { // brokers accept unknown keys, which would accumulate
		if err := CheckLimit(len(after), MaxRecordsPerRequest, "configs per resource"); err != nil {
			return nil, err
		}
	}
	if err := kind.check(after, ch, broker); err != nil {
		return nil, configError(err)
	}
	if kind.exists != nil {
		if err := kind.exists(img, ch.resource.Name); err != nil {
			return nil, err
		}
	}
	return after, nil
}

// checkOps rejects operations that are invalid for any resource type.
func checkOps(ops []configOp) error {
	var nulls []string
	seen := make(map[string]bool)
	duplicates := false
	for _, op := range ops {
		if op.value == nil && op.op != deleteConfig {
			nulls = append(nulls, op.name)
		}
		duplicates = duplicates || seen[op.name]
		seen[op.name] = true
	}
	switch {
	case len(nulls) > 0:
		return protocol.Reject(protocol.ErrInvalidRequest, "Null value not supported for : "+
			strings.Join(nulls, ","))
	case duplicates:
		return protocol.Reject(protocol.ErrInvalidRequest, "Error due to duplicate config keys")
	}
	return nil
}

// configError maps a config.Error to a Kafka error code. It returns other errors unchanged.
func configError(err error) error {
	var e *config.Error
	switch {
	case !errors.As(err, &e):
		return err
	case e.Request:
		return protocol.Reject(protocol.ErrInvalidRequest, e.Error())
	}
	return protocol.Reject(protocol.ErrInvalidConfig, e.Error())
}

func configRecords(r metadata.Resource, before, after map[string]string) []metadata.Record {
	var records []metadata.Record
	for _, name := range slices.Sorted(maps.Keys(after)) {
		if value := after[name]; before[name] != value || !has(before, name) {
			records = append(records, &protocol.ConfigRecord{
				ResourceType: r.Type,
				ResourceName: r.Name, Name: name, Value: &value,
			})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if !has(after, name) {
			records = append(records, &protocol.ConfigRecord{
				ResourceType: r.Type,
				ResourceName: r.Name, Name: name,
			})
		}
	}
	return records
}

func has(m map[string]string, name string) bool {
	_, ok := m[name]
	return ok
}
