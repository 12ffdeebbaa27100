package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// configOp is one change of one config.
type configOp struct {
	name  string
	op    int8
	value *string
}

// resourceChange is what a request asks for one resource.
type resourceChange struct {
	resource metadata.Resource
	ops      []configOp
	replace  bool // what isn't set is removed (AlterConfigs)
}

// resourceResult is the outcome for one resource.
type resourceResult struct {
	resource metadata.Resource
	code     int16
	text     *string
}

// AlterConfigs replaces the configs of resources.
func (c *Client) AlterConfigs(ctx context.Context,
	m *protocol.AlterConfigsRequest,
) *protocol.AlterConfigsResponse {
	resp, err := send[*protocol.AlterConfigsResponse](ctx, c, m, defaultTimeoutMs)
	if err != nil {
		return replaced(refused(replacements(m), err))
	}
	return resp
}

func (c *Controller) decideAlterConfigs(img *metadata.Image,
	m *protocol.AlterConfigsRequest,
) ([]metadata.Record, *protocol.AlterConfigsResponse) {
	records, results := alterConfigs(img, replacements(m), c.Broker(img))
	if m.ValidateOnly {
		records = nil
	}
	return records, replaced(results)
}

// replaced is the response of AlterConfigs.
func replaced(results []resourceResult) *protocol.AlterConfigsResponse {
	resp := protocol.AlterConfigsResponse{
		Responses: []protocol.AlterConfigsResponseAlterConfigsResourceResponse{},
	}
	for _, r := range results {
		resp.Responses = append(resp.Responses,
			protocol.AlterConfigsResponseAlterConfigsResourceResponse{
				ErrorCode: r.code, ErrorMessage: r.text, ResourceType: r.resource.Type,
				ResourceName: r.resource.Name,
			})
	}
	return &resp
}

// refused has all changes end with one error.
func refused(changes []resourceChange, err error) []resourceResult {
	results := make([]resourceResult, len(changes))
	code, text := protocol.CodeAndText(err)
	for i := range changes {
		results[i] = resourceResult{changes[i].resource, code, text}
	}
	return results
}

func replacements(m *protocol.AlterConfigsRequest) []resourceChange {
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

// alterConfigs decides on a request, resource by resource. One that is named twice is refused both
// times.
func alterConfigs(img *metadata.Image, changes []resourceChange,
	broker *config.Broker,
) ([]metadata.Record, []resourceResult) {
	times := make(map[metadata.Resource]int)
	for i := range changes {
		times[changes[i].resource]++
	}
	var records []metadata.Record
	bytes := 0
	results := make([]resourceResult, 0, len(changes))
	for i := range changes {
		ch := &changes[i]
		var after map[string]string
		err := protocol.Refuse(protocol.ErrInvalidRequest, "Each resource must appear at most once.")
		if times[ch.resource] == 1 {
			after, err = alteredConfigs(img, ch, broker)
		}
		if err == nil {
			rs := configRecords(ch.resource, img.Config(ch.resource), after)
			records, bytes = append(records, rs...), bytes+encodedSize(rs)
		}
		if err := checkRecords(len(records), bytes); err != nil {
			return nil, refused(changes, err)
		}
		code, text := protocol.CodeAndText(err)
		results = append(results, resourceResult{ch.resource, code, text})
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
			return nil, protocol.Refuse(protocol.ErrInvalidConfig, fmt.Sprintf(
				"The value of %s exceeds the maximum value size of %d bytes.", op.name, maxConfigValueBytes))
		}
	}
	if len(after) > len(before) { // brokers accept unknown keys, which would accumulate
		if err := CheckLimit(len(after), MaxRecordsPerRequest, "configs per resource"); err != nil {
			return nil, err
		}
	}
	if err := kind.check(after, ch, broker); err != nil {
		return nil, refuseConfig(err)
	}
	if kind.exists != nil {
		if err := kind.exists(img, ch.resource.Name); err != nil {
			return nil, err
		}
	}
	return after, nil
}

// checkOps refuses what makes no sense whatever the resource is.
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
		return protocol.Refuse(protocol.ErrInvalidRequest, "Null value not supported for : "+
			strings.Join(nulls, ","))
	case duplicates:
		return protocol.Refuse(protocol.ErrInvalidRequest, "Error due to duplicate config keys")
	}
	return nil
}

// refuseConfig gives an error of package config its code.
func refuseConfig(err error) error {
	var e *config.Error
	switch {
	case !errors.As(err, &e):
		return err
	case e.Request:
		return protocol.Refuse(protocol.ErrInvalidRequest, e.Error())
	}
	return protocol.Refuse(protocol.ErrInvalidConfig, e.Error())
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
