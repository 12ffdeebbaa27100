package controller

import (
	"context"
	"fmt"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/quota"
)

// AlterClientQuotas sets and removes client quotas (KIP-546). Each entity succeeds or fails as a whole.
func (c *Client) AlterClientQuotas(ctx context.Context, m *protocol.AlterClientQuotasRequest,
) *protocol.AlterClientQuotasResponse {
	resp, err := send[*protocol.AlterClientQuotasResponse](ctx, c, m, defaultTimeoutMs)
	if err != nil {
		return RejectClientQuotas(m, err)
	}
	return resp
}

// RejectClientQuotas returns the response in which every entity of a request fails with err.
func RejectClientQuotas(m *protocol.AlterClientQuotasRequest, err error) *protocol.AlterClientQuotasResponse {
	resp := &protocol.AlterClientQuotasResponse{}
	for i := range m.Entries {
		resp.Entries = append(resp.Entries, quotaResult(&m.Entries[i], err))
	}
	return resp
}

// alterClientQuotas processes an AlterClientQuotas request. An entity that is listed twice is rejected.
func alterClientQuotas(img *metadata.Image, m *protocol.AlterClientQuotasRequest,
) ([]metadata.Record, *protocol.AlterClientQuotasResponse) {
	entities := make([]quota.Entity, len(m.Entries))
	errs := make([]error, len(m.Entries))
	counts := make(map[string]int)
	for i := range m.Entries {
		var e quota.Entity
		for _, c := range m.Entries[i].Entity {
			e = append(e, protocol.ClientQuotaRecordEntityData(c))
		}
		entities[i], errs[i] = quota.Normalize(e)
		counts[metadata.QuotaEntityName(entities[i])]++
	}
	var records []metadata.Record
	resp := &protocol.AlterClientQuotasResponse{}
	for i, e := range entities {
		var changes []metadata.Record
		err := errs[i]
		if name := metadata.QuotaEntityName(e); err == nil && counts[name] > 1 {
			err = protocol.Reject(protocol.ErrInvalidRequest, "Ignoring duplicate entity "+name)
		} else if err == nil {
			changes, err = alterQuotas(img, e, m.Entries[i].Ops)
		}
		records = append(records, changes...)
		resp.Entries = append(resp.Entries, quotaResult(&m.Entries[i], err))
	}
	if err := checkRecords(len(records), encodedSize(records)); err != nil {
		return nil, RejectClientQuotas(m, err)
	}
	if m.ValidateOnly {
		return nil, resp
	}
	return records, resp
}

// alterQuotas returns the records that apply ops to an entity.
func alterQuotas(img *metadata.Image, e quota.Entity, ops []protocol.AlterClientQuotasRequestOpData,
) (records []metadata.Record, err error) {
	seen := make(map[string]bool)
	for _, op := range ops {
		if seen[op.Key] {
			return nil, protocol.Reject(protocol.ErrInvalidRequest, fmt.Sprintf(
				"Duplicate quota key %s not updating quota for this entity %s", op.Key, metadata.QuotaEntityName(e)))
		}
		seen[op.Key] = true
		current, set := img.Quota(e, op.Key)
		if op.Remove {
			if set {
				records = append(records, &protocol.ClientQuotaRecord{Entity: e, Key: op.Key, Remove: true})
			}
			continue
		}
		if err := quota.CheckValue(e, op.Key, op.Value); err != nil {
			return nil, err
		}
		if current != op.Value {
			records = append(records, &protocol.ClientQuotaRecord{Entity: e, Key: op.Key, Value: op.Value})
		}
	}
	return records, nil
}

func quotaResult(entry *protocol.AlterClientQuotasRequestEntryData, err error,
) (r protocol.AlterClientQuotasResponseEntryData) {
	r.ErrorCode, r.ErrorMessage = protocol.CodeAndText(err)
	for _, c := range entry.Entity {
		r.Entity = append(r.Entity, protocol.AlterClientQuotasResponseEntityData(c))
	}
	return r
}
