package broker

import (
	"context"
	"fmt"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// Quota entity types.
const (
	userQuotas   = "user"
	clientQuotas = "client-id"
	ipQuotas     = "ip"
)

// Match types of a filter component (KIP-546).
const (
	matchExact     = 0
	matchDefault   = 1
	matchSpecified = 2
)

// DescribeClientQuotas (key 48, KIP-546)
//
//   - Returns no entries, because this version does not support quotas.
//   - Still validates the filter's components in order, and returns the first error.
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
	return &protocol.DescribeClientQuotasResponse{
		ErrorMessage: new(""),
		Entries:      []protocol.DescribeClientQuotasResponseEntryData{},
	}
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
		case component.EntityType != userQuotas && component.EntityType != clientQuotas &&
			component.EntityType != ipQuotas:
			return protocol.Reject(protocol.ErrUnsupportedVersion,
				"Unsupported entity type "+component.EntityType)
		}
		if reason := matchTypeError(component); reason != "" {
			return protocol.Reject(protocol.ErrInvalidRequest, reason)
		}
		seen[component.EntityType] = true
	}
	if seen[ipQuotas] && len(seen) > 1 {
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
