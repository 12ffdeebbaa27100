package controller

import (
	"cmp"
	"context"
	"fmt"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
)

// CreateACLs creates ACLs and returns when they are in this node's image. Each fails independently, and creating
// one that exists succeeds.
func (c *Client) CreateACLs(ctx context.Context, m *protocol.CreateAclsRequest) *protocol.CreateAclsResponse {
	resp, err := send[*protocol.CreateAclsResponse](ctx, c, m, defaultTimeoutMs)
	if err != nil {
		return RejectACLCreations(m, err)
	}
	return resp
}

// RejectACLCreations returns a response that fails every creation.
func RejectACLCreations(m *protocol.CreateAclsRequest, err error) *protocol.CreateAclsResponse {
	resp := &protocol.CreateAclsResponse{Results: make([]protocol.CreateAclsResponseAclCreationResult, len(m.Creations))}
	code, text := protocol.CodeAndText(err)
	for i := range resp.Results {
		resp.Results[i].ErrorCode, resp.Results[i].ErrorMessage = code, text
	}
	return resp
}

// ACLFromCreation returns the ACL that a CreateAcls entry describes.
func ACLFromCreation(c *protocol.CreateAclsRequestAclCreation) acl.ACL {
	return metadata.ACLOf(creationRecord(c))
}

// creationRecord returns the record of a new ACL, without an ID.
func creationRecord(c *protocol.CreateAclsRequestAclCreation) *protocol.AccessControlEntryRecord {
	return &protocol.AccessControlEntryRecord{
		ResourceType: c.ResourceType, ResourceName: c.ResourceName, PatternType: c.ResourcePatternType,
		Principal: c.Principal, Host: c.Host, Operation: c.Operation, PermissionType: c.PermissionType,
	}
}

// decideCreateACLs processes a CreateAcls request.
func (c *Controller) decideCreateACLs(img *metadata.Image,
	m *protocol.CreateAclsRequest,
) ([]metadata.Record, *protocol.CreateAclsResponse) {
	resp := RejectACLCreations(m, nil)
	var records []metadata.Record
	created := make(map[acl.ACL]bool)
	for i := range m.Creations {
		r := creationRecord(&m.Creations[i])
		a := metadata.ACLOf(r)
		if err := CheckNewACL(img, a); err != nil {
			resp.Results[i].ErrorCode, resp.Results[i].ErrorMessage = protocol.CodeAndText(err)
		} else if !created[a] && !img.ACLIndex().Contains(a) {
			r.Id = c.NewID()
			created[a] = true
			records = append(records, r)
		}
	}
	if err := CheckLimit(len(records), MaxRecordsPerRequest, "new ACLs"); err != nil {
		return nil, RejectACLCreations(m, err)
	}
	return records, resp
}

// cidrLevel is the level of MetadataVersion that allows CIDR hosts: 4.4-IV1 (KIP-1276).
const cidrLevel = 32

// CheckNewACL returns INVALID_REQUEST for an invalid ACL, and UNSUPPORTED_VERSION for one that needs a later metadata.version.
func CheckNewACL(img *metadata.Image, a acl.ACL) error {
	if err := a.Validate(); err != nil {
		return protocol.Reject(protocol.ErrInvalidRequest, err.Error())
	}
	if a.HasCIDR() && img.Feature(MetadataVersion) < cidrLevel {
		return protocol.Reject(protocol.ErrUnsupportedVersion,
			"CIDR-based ACL host patterns require metadata version 4.4-IV1 or higher.")
	}
	return nil
}

// DeleteACLs deletes the ACLs that match any filter, atomically, and returns when they are gone from this node's
// image. An ACL is listed under every filter that matches it.
func (c *Client) DeleteACLs(ctx context.Context, m *protocol.DeleteAclsRequest) *protocol.DeleteAclsResponse {
	resp, err := send[*protocol.DeleteAclsResponse](ctx, c, m, defaultTimeoutMs)
	if err != nil {
		return RejectACLDeletions(m, err)
	}
	return resp
}

// RejectACLDeletions returns a response that fails every filter.
func RejectACLDeletions(m *protocol.DeleteAclsRequest, err error) *protocol.DeleteAclsResponse {
	resp := &protocol.DeleteAclsResponse{
		FilterResults: make([]protocol.DeleteAclsResponseDeleteAclsFilterResult, len(m.Filters)),
	}
	code, text := protocol.CodeAndText(err)
	for i := range resp.FilterResults {
		resp.FilterResults[i].ErrorCode, resp.FilterResults[i].ErrorMessage = code, text
	}
	return resp
}

// maxFilterComparisons limits the work of one DeleteAcls request to a few hundred milliseconds.
const maxFilterComparisons = 20_000_000

// decideDeleteACLs processes a DeleteAcls request in one pass over the ACLs that may match. A filter for an exact name is compared
// only with the ACLs of that name.
func decideDeleteACLs(img *metadata.Image, m *protocol.DeleteAclsRequest) ([]metadata.Record, *protocol.DeleteAclsResponse) {
	resp := RejectACLDeletions(m, nil)
	filters := make([]acl.Filter, len(m.Filters))
	byName := make(map[string][]int)
	var anyName []int
	for i, in := range m.Filters {
		f := acl.Filter{
			Type: auth.ResourceType(in.ResourceTypeFilter), Name: in.ResourceNameFilter,
			Pattern: acl.PatternType(in.PatternTypeFilter), Principal: in.PrincipalFilter, Host: in.HostFilter,
			Operation: auth.Operation(in.Operation), Permission: acl.Permission(in.PermissionType),
		}
		filters[i] = f
		switch err, out := f.Validate(), &resp.FilterResults[i]; {
		case err != nil:
			out.ErrorCode, out.ErrorMessage = int16(protocol.ErrInvalidRequest), new(err.Error())
		case f.Name == nil || f.Pattern == acl.Match:
			anyName = append(anyName, i)
		default:
			byName[*f.Name] = append(byName[*f.Name], i)
		}
	}
	var records []metadata.Record
	comparisons, matches, bytes := 0, 0, 0
	for r := range img.CandidateACLs(filters...) {
		a := metadata.ACLOf(r)
		before := matches
		for _, candidates := range [][]int{byName[a.Name], anyName} {
			comparisons += len(candidates)
			for _, i := range candidates {
				if filters[i].Matches(a) {
					resp.FilterResults[i].MatchingAcls = append(resp.FilterResults[i].MatchingAcls, matchingACL(r))
					matches++
					bytes += len(a.Name) + len(a.Principal) + len(a.Host)
				}
			}
		}
		if matches > before {
			records = append(records, &protocol.RemoveAccessControlEntryRecord{Id: r.Id})
		}
		if err := checkDeletionSize(len(records), comparisons, matches, bytes); err != nil {
			return nil, RejectACLDeletions(m, err)
		}
	}
	return records, resp
}

func checkDeletionSize(deleted, comparisons, matches, matchedBytes int) error {
	if deleted > MaxRecordsPerRequest {
		return protocol.Reject(protocol.ErrInvalidRequest,
			fmt.Sprintf("Cannot remove more than %d acls in a single delete operation.", MaxRecordsPerRequest))
	}
	return cmp.Or(
		CheckLimit(comparisons, maxFilterComparisons, "comparisons of a filter with an ACL"),
		CheckLimit(matches, maxEntriesPerRequest, "matches"),
		CheckLimit(matchedBytes, maxRecordBytes, "bytes of matching ACLs"))
}

func matchingACL(r *protocol.AccessControlEntryRecord) protocol.DeleteAclsResponseDeleteAclsMatchingAcl {
	return protocol.DeleteAclsResponseDeleteAclsMatchingAcl{
		ResourceType: r.ResourceType, ResourceName: r.ResourceName, PatternType: r.PatternType,
		Principal: r.Principal, Host: r.Host, Operation: r.Operation, PermissionType: r.PermissionType,
	}
}
