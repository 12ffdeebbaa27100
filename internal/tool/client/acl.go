package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
)

// The operations that a producer and a consumer need, as in kafka-acls.
var (
	ProducerOperations = map[auth.ResourceType][]auth.Operation{
		auth.Topic: {auth.Write, auth.Describe, auth.Create}, auth.TransactionalID: {auth.Write, auth.Describe},
	}
	ConsumerOperations = map[auth.ResourceType][]auth.Operation{
		auth.Topic: {auth.Read, auth.Describe}, auth.Group: {auth.Read},
	}
)

// CreateACLs creates ACLs and returns those that succeeded, along with the errors of the others. Creating an existing
// ACL succeeds.
func CreateACLs(ctx context.Context, c Client, acls []acl.ACL) (created []acl.ACL, err error) {
	req := kmsg.NewPtrCreateACLsRequest()
	for _, a := range acls {
		req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{
			ResourceType: kmsg.ACLResourceType(a.Type), ResourceName: a.Name,
			ResourcePatternType: kmsg.ACLResourcePatternType(a.Pattern), Principal: a.Principal, Host: a.Host,
			Operation: kmsg.ACLOperation(a.Operation), PermissionType: kmsg.ACLPermissionType(a.Permission),
		})
	}
	resp, err := req.RequestWith(ctx, c.Wire)
	if err != nil {
		return nil, err
	}
	if len(resp.Results) != len(acls) {
		return nil, fmt.Errorf("the broker returned %d results for %d ACLs", len(resp.Results), len(acls))
	}
	for i, r := range resp.Results {
		if r.ErrorCode == 0 {
			created = append(created, acls[i])
			continue
		}
		err = errors.Join(err, fmt.Errorf("%v: %w", acls[i], CodeError(r.ErrorCode, r.ErrorMessage)))
	}
	return created, err
}

// DescribeACLs returns the ACLs that match any of the filters, sorted by resource and principal. It fails if a filter
// is rejected: with kerr.SecurityDisabled if the cluster has no authorizer, or with kerr.ClusterAuthorizationFailed.
func DescribeACLs(ctx context.Context, c Client, filters ...acl.Filter) (acls []acl.ACL, err error) {
	for _, f := range filters {
		req := kmsg.NewPtrDescribeACLsRequest()
		req.ResourceType, req.ResourceName = kmsg.ACLResourceType(f.Type), f.Name
		req.ResourcePatternType, req.Principal, req.Host = kmsg.ACLResourcePatternType(f.Pattern), f.Principal, f.Host
		req.Operation, req.PermissionType = kmsg.ACLOperation(f.Operation), kmsg.ACLPermissionType(f.Permission)
		resp, err := req.RequestWith(ctx, c.Wire)
		if err == nil {
			err = CodeError(resp.ErrorCode, resp.ErrorMessage)
		}
		if err != nil {
			return nil, err
		}
		for _, r := range resp.Resources {
			for _, a := range r.ACLs {
				acls = append(acls, acl.ACL{
					Type: auth.ResourceType(r.ResourceType), Name: r.ResourceName,
					Pattern: acl.PatternType(r.ResourcePatternType), Principal: a.Principal, Host: a.Host,
					Operation: auth.Operation(a.Operation), Permission: acl.Permission(a.PermissionType),
				})
			}
		}
	}
	return sortACLs(acls), nil
}

// DeleteACLs deletes the ACLs that match any of the filters and returns them, along with any errors.
func DeleteACLs(ctx context.Context, c Client, filters ...acl.Filter) (deleted []acl.ACL, err error) {
	req := kmsg.NewPtrDeleteACLsRequest()
	for _, f := range filters {
		req.Filters = append(req.Filters, kmsg.DeleteACLsRequestFilter{
			ResourceType: kmsg.ACLResourceType(f.Type), ResourceName: f.Name,
			ResourcePatternType: kmsg.ACLResourcePatternType(f.Pattern), Principal: f.Principal, Host: f.Host,
			Operation: kmsg.ACLOperation(f.Operation), PermissionType: kmsg.ACLPermissionType(f.Permission),
		})
	}
	resp, err := req.RequestWith(ctx, c.Wire)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.Results {
		err = cmp.Or(err, CodeError(r.ErrorCode, r.ErrorMessage))
		for _, a := range r.MatchingACLs {
			if a.ErrorCode != 0 {
				err = cmp.Or(err, CodeError(a.ErrorCode, a.ErrorMessage))
				continue
			}
			deleted = append(deleted, acl.ACL{
				Type: auth.ResourceType(a.ResourceType), Name: a.ResourceName,
				Pattern: acl.PatternType(a.ResourcePatternType), Principal: a.Principal, Host: a.Host,
				Operation: auth.Operation(a.Operation), Permission: acl.Permission(a.PermissionType),
			})
		}
	}
	return sortACLs(deleted), err
}

// sortACLs sorts ACLs and removes duplicates.
func sortACLs(acls []acl.ACL) []acl.ACL {
	slices.SortFunc(acls, acl.Compare)
	return slices.Compact(acls)
}

// DescribeAuthorizer returns a broker's super.users and allow.everyone.if.no.acl.found. known is false if the client
// may not read them or the broker hides them, as Apache Kafka does. It fails if a request fails for another reason.
func DescribeAuthorizer(ctx context.Context, c Client) (a acl.Authorizer, known bool, err error) {
	id, err := findAdminBroker(ctx, c)
	if err != nil || id < 0 {
		return a, false, err
	}
	described, err := c.DescribeBrokerConfigs(ctx, id)
	if errors.Is(err, kerr.ClusterAuthorizationFailed) || err == nil && (len(described) == 0 || described[0].Err != nil) {
		return a, false, nil
	} else if err != nil {
		return a, false, err
	}
	settings, known := make(config.Map), true
	for _, e := range described[0].Configs {
		if e.Key == config.SuperUsers.Name || e.Key == config.AllowEveryoneIfNoACLFound.Name {
			settings[e.Key], known = e.MaybeValue(), known && !e.Sensitive
		}
	}
	return *acl.NewAuthorizer(config.SuperUserList(settings), config.AllowEveryoneIfNoACLFound.In(settings)), known, nil
}

// ParsePrincipal parses TYPE:NAME, or the name of a user. A name that contains a colon needs its type.
func ParsePrincipal(s string) auth.Principal {
	if strings.Contains(s, ":") {
		return auth.ParsePrincipal(s)
	}
	return auth.Principal{Type: "User", Name: s}
}

// ACLEntry is an ACL as printed with --format json.
type ACLEntry struct {
	Principal    string `json:"principal"`
	Permission   string `json:"permission"`
	Operation    string `json:"operation"`
	ResourceType string `json:"resource_type"`
	ResourceName string `json:"resource_name"`
	PatternType  string `json:"pattern_type"`
	Host         string `json:"host"`
}

// NewACLEntry returns the entry for a.
func NewACLEntry(a acl.ACL) ACLEntry {
	return ACLEntry{a.Principal, a.Permission.String(), a.Operation.String(), a.Type.String(), a.Name, a.Pattern.String(), a.Host}
}

// CheckCanMatch rejects an ACL that brokers accept but that cannot mean what its author intends. A DENY would fail
// silently.
func CheckCanMatch(a acl.ACL) error {
	_, addrErr := netip.ParseAddr(a.Host)
	_, prefixErr := netip.ParsePrefix(a.Host)
	switch {
	case a.Host != acl.Wildcard && addrErr != nil && prefixErr != nil:
		return fmt.Errorf("host %s: want an IP address or a CIDR block; host names never match", a.Host)
	case strings.HasSuffix(a.Name, acl.Wildcard) && (a.Name != acl.Wildcard || a.Pattern == acl.Prefixed):
		return fmt.Errorf("%s: * is a wildcard only on its own; for a prefix, omit it and add --prefixed, or prefixed: true in a file", a.Name)
	case a.Type == auth.Topic && strings.Contains(a.Name, ","):
		return fmt.Errorf("topic %s: give each topic separately", a.Name)
	case strings.HasPrefix(a.Principal, "user:"):
		return fmt.Errorf("%s: the principal type is case-sensitive; use %s", a.Principal, "User:")
	case strings.HasPrefix(a.Principal, "User: "):
		return fmt.Errorf("%s: remove the space after the colon", a.Principal)
	case strings.Contains(a.Principal, ",") && !strings.Contains(a.Principal, "="): // not a distinguished name
		return fmt.Errorf("%s: give each principal separately", a.Principal)
	}
	_, principalName, hasType := strings.Cut(a.Principal, ":")
	if hasType && principalName == "" { // as from an unset variable
		return fmt.Errorf("principal %s lacks a name after the colon", a.Principal)
	}
	return cmp.Or(CheckNewName("principal", a.Principal), CheckNewName("principal", principalName), CheckNewName("resource", a.Name))
}
