package broker

import (
	"context"
	"fmt"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/quota"
)

// Match types of a filter component (KIP-546).
const (
	matchExact     = 0
	matchDefault   = 1
	matchSpecified = 2
)

// DescribeClientQuotas (key 48, KIP-546)
//
//   - Returns the entities that match every component of the filter. A strict filter excludes entities with other
//     components.
//   - Validates the filter's components in order, and returns the first error.
//
// v1 flexible.
func (b *Broker) describeClientQuotas(_ context.Context, rq *Request,
	m *protocol.DescribeClientQuotasRequest,
) *protocol.DescribeClientQuotasResponse {
	if code, text := rq.authError(toDescribeClusterConfigs); code != 0 {
		return &protocol.DescribeClientQuotasResponse{ErrorCode: code, ErrorMessage: text}
	}
	if err := checkQuotaFilter(m.Components); err != nil {
		resp := &protocol.DescribeClientQuotasResponse{}
		resp.ErrorCode, resp.ErrorMessage = protocol.CodeAndText(err)
		return resp
	}
	entries := []protocol.DescribeClientQuotasResponseEntryData{}
	last := ""
	for r := range rq.Image.Quotas() {
		if !matchesQuotaFilter(r.Entity, m) {
			continue
		}
		if name := metadata.QuotaEntityName(r.Entity); name != last {
			var entry protocol.DescribeClientQuotasResponseEntryData
			for _, c := range r.Entity {
				entry.Entity = append(entry.Entity, protocol.DescribeClientQuotasResponseEntityData(c))
			}
			entries, last = append(entries, entry), name
		}
		entry := &entries[len(entries)-1]
		entry.Values = append(entry.Values, protocol.DescribeClientQuotasResponseValueData{Key: r.Key, Value: r.Value})
	}
	return &protocol.DescribeClientQuotasResponse{ErrorMessage: new(""), Entries: entries}
}

// matchesQuotaFilter reports whether an entity matches a valid filter. As in Kafka, matchSpecified includes defaults.
func matchesQuotaFilter(e quota.Entity, m *protocol.DescribeClientQuotasRequest) bool {
	for _, want := range m.Components {
		if !slices.ContainsFunc(e, func(c protocol.ClientQuotaRecordEntityData) bool {
			return c.EntityType == want.EntityType && (want.MatchType == matchSpecified ||
				want.MatchType == matchDefault && c.EntityName == nil ||
				want.MatchType == matchExact && c.EntityName != nil && *c.EntityName == *want.Match)
		}) {
			return false
		}
	}
	return !m.Strict || len(e) == len(m.Components)
}

// checkQuotaFilter validates the components of a filter.
func checkQuotaFilter(components []protocol.DescribeClientQuotasRequestComponentData) error {
	seen := make(map[string]bool)
	for i := range components {
		component := &components[i]
		switch {
		case component.EntityType == "":
			return protocol.Reject(protocol.ErrInvalidRequest, "Invalid empty entity type.")
		case seen[component.EntityType]:
			return protocol.Reject(protocol.ErrInvalidRequest, fmt.Sprintf(
				"Entity type %s cannot appear more than once in the filter.", component.EntityType))
		case component.EntityType != quota.UserType && component.EntityType != quota.ClientIDType &&
			component.EntityType != quota.IPType:
			return protocol.Reject(protocol.ErrUnsupportedVersion,
				"Unsupported entity type "+component.EntityType)
		}
		if reason := matchTypeError(component); reason != "" {
			return protocol.Reject(protocol.ErrInvalidRequest, reason)
		}
		seen[component.EntityType] = true
	}
	if seen[quota.IPType] && len(seen) > 1 {
		return protocol.Reject(protocol.ErrInvalidRequest,
			"Invalid entity filter component combination. IP filter component should not be used "+
				"with user or clientId filter component.")
	}
	return nil
}

// matchTypeError returns a message if a component's match string conflicts with its match type, and otherwise "".
func matchTypeError(component *protocol.DescribeClientQuotasRequestComponentData) string {
	switch component.MatchType {
	case matchExact:
		if component.Match == nil {
			return "Request specified MATCH_TYPE_EXACT, but set match string to null."
		}
	case matchDefault:
		if component.Match != nil {
			return "Request specified MATCH_TYPE_DEFAULT, but also specified a match string."
		}
	case matchSpecified:
		if component.Match != nil {
			return "Request specified MATCH_TYPE_SPECIFIED, but also specified a match string."
		}
	default:
		return fmt.Sprintf("Unknown match type %d", component.MatchType)
	}
	return ""
}
