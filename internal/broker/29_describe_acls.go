package broker

import (
	"context"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
)

// DescribeAcls (key 29)
//
//   - Returns this broker's ACLs that match the filter, grouped by resource pattern and sorted.
//   - Errors: SECURITY_DISABLED without an authorizer, INVALID_REQUEST for an unknown code in the filter.
//
// v1 pattern types (KIP-290). v2 flexible. v3 the USER resource type (KIP-373).
func (b *Broker) describeACLs(_ context.Context, rq *Request,
	m *protocol.DescribeAclsRequest,
) *protocol.DescribeAclsResponse {
	resp := &protocol.DescribeAclsResponse{}
	if err := checkACLRequest(rq, toDescribeCluster); err != nil {
		resp.ErrorCode, resp.ErrorMessage = protocol.CodeAndText(err)
		return resp
	}
	filter := acl.Filter{
		Type: auth.ResourceType(m.ResourceTypeFilter), Name: m.ResourceNameFilter,
		Pattern: acl.PatternType(m.PatternTypeFilter), Principal: m.PrincipalFilter, Host: m.HostFilter,
		Operation: auth.Operation(m.Operation), Permission: acl.Permission(m.PermissionType),
	}
	if err := filter.Validate(); err != nil {
		resp.ErrorCode, resp.ErrorMessage = int16(protocol.ErrInvalidRequest), new(err.Error())
		return resp
	}
	var matches []acl.ACL
	for r := range rq.Image.CandidateACLs(filter) {
		if a := metadata.ACLOf(r); filter.Matches(a) {
			matches = append(matches, a)
		}
	}
	slices.SortFunc(matches, acl.Compare)
	resp.ErrorMessage = new("") // as in Kafka
	for i, a := range matches {
		if i == 0 || acl.ComparePatterns(matches[i-1], a) != 0 {
			resp.Resources = append(resp.Resources, protocol.DescribeAclsResponseDescribeAclsResource{
				ResourceType: int8(a.Type), ResourceName: a.Name, PatternType: int8(a.Pattern),
			})
		}
		last := &resp.Resources[len(resp.Resources)-1]
		last.Acls = append(last.Acls, protocol.DescribeAclsResponseAclDescription{
			Principal: a.Principal, Host: a.Host, Operation: int8(a.Operation), PermissionType: int8(a.Permission),
		})
	}
	return resp
}

// checkACLRequest returns an error if there is no authorizer or the client lacks a permission on the cluster.
func checkACLRequest(rq *Request, a permission) error {
	if rq.authorizer == nil {
		return protocol.Reject(protocol.ErrSecurityDisabled, "No Authorizer is configured.")
	}
	return rq.check(a, "")
}
