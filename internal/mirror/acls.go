package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/zeebo/xxh3"

	"github.com/travisjeffery/jocko/internal/auth"
	"github.com/travisjeffery/jocko/internal/auth/acl"
	"github.com/travisjeffery/jocko/internal/controller"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/redact"
)

// readACLs returns all ACLs of the source, or nil if it has no authorizer or the mirror skips them.
func readACLs(ctx context.Context, set *settings, view *sourceView) (map[acl.ACL]bool, error) {
	if set.SkipAcls {
		return nil, nil
	}
	req := &kmsg.DescribeACLsRequest{
		ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}
	resp, err := req.RequestWith(ctx, view.client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	switch err {
	case nil:
	case kerr.SecurityDisabled:
		return nil, nil
	case kerr.ClusterAuthorizationFailed:
		return nil, lastingf("the mirror's user needs DESCRIBE on the source cluster to copy its ACLs; otherwise use --skip-acls")
	default:
		return nil, fmt.Errorf("cannot read the source's ACLs (--skip-acls leaves them out): %w", redact.Error(err))
	}
	all := make(map[acl.ACL]bool)
	for _, r := range resp.Resources {
		for _, e := range r.ACLs {
			all[acl.ACL{
				Type: auth.ResourceType(r.ResourceType), Name: r.ResourceName, Pattern: acl.PatternType(r.ResourcePatternType),
				Principal: e.Principal, Host: e.Host, Operation: auth.Operation(e.Operation), Permission: acl.Permission(e.PermissionType),
			}] = true
		}
	}
	return all, nil
}

// isPortable reports whether ACLs of a type are ever copied. The source's administrators do not become this cluster's.
func isPortable(t auth.ResourceType) bool {
	return t == auth.Topic || t == auth.Group || t == auth.TransactionalID
}

// coversAny reports whether an ACL's pattern matches one of the sorted names.
func coversAny(a acl.ACL, names []string) bool {
	at, found := slices.BinarySearch(names, a.Name)
	if a.Pattern == acl.Literal {
		return found || a.Name == acl.Wildcard && len(names) > 0
	}
	return at < len(names) && strings.HasPrefix(names[at], a.Name)
}

// selectsACL reports whether the mirror copies an ACL, given the sorted topics that it copies.
func (s *settings) selectsACL(img *metadata.Image, a acl.ACL, topics []string) bool {
	namesOne := a.Pattern == acl.Literal && a.Name != acl.Wildcard
	switch {
	case a.Type == auth.Topic && namesOne: // an unrelated local topic of that name must not become accessible
		return s.selectsTopic(img, a.Name) && (img.Topic(a.Name) == nil || s.findMirrored(img, a.Name) != nil)
	case a.Type == auth.Topic:
		return len(s.IncludeTopics) == 0 || coversAny(a, topics)
	case a.Type == auth.Group && namesOne:
		return s.groups.selects(a.Name)
	}
	return isPortable(a.Type)
}

// aclID returns the ID of an ACL that this mirror has created. That tells it from local ones, without any other state.
func (s *settings) aclID(a acl.ACL) protocol.UUID {
	key := fmt.Appendf(nil, "%x %d %q %d %q %q %d %d", s.Id[:], a.Type, a.Name, a.Pattern, a.Principal, a.Host, a.Operation, a.Permission)
	return xxh3.Hash128(key).Bytes()
}

// An aclChange is the addition or the removal of an ACL.
type aclChange struct {
	acl.ACL
	isRemoval bool
}

// rank orders changes so that no prefix of them allows more than the old or the new ACLs.
func (c aclChange) rank() int {
	if c.isRemoval == (c.Permission == acl.Allow) {
		return 0
	}
	return 1
}

// planACLs returns the changes that make the local ACLs follow the source's. If one is invalid here it may be a denial, so the
// result then has only the changes that restrict access, and an error.
func (s *settings) planACLs(img *metadata.Image, source map[acl.ACL]bool, topics []string) (changes []aclChange, err error) {
	for _, a := range slices.SortedFunc(maps.Keys(source), acl.Compare) {
		if !s.selectsACL(img, a, topics) || img.ACLIndex().Contains(a) {
			continue
		}
		if invalid := controller.CheckNewACL(img, a); invalid != nil {
			err = lastingf("no permissions are copied, because this cluster rejects the ACL %s: %s", a, protocol.Detail(invalid))
			continue
		}
		changes = append(changes, aclChange{ACL: a})
	}
	for r := range img.ACLs() {
		a := metadata.ACLOf(r)
		// Cleaning up the source after a promotion must not lock out the clients that have moved.
		hasMoved := a.Type == auth.Topic && coversAny(a, s.PromotedTopics) && !coversAny(a, topics)
		if !source[a] && !hasMoved && r.Id == s.aclID(a) {
			changes = append(changes, aclChange{a, true})
		}
	}
	if err != nil {
		changes = slices.DeleteFunc(changes, func(c aclChange) bool { return c.rank() > 0 })
	}
	slices.SortStableFunc(changes, func(a, b aclChange) int { return a.rank() - b.rank() })
	return changes, err
}

// aclsPerUpdate bounds one entry of the metadata log.
const aclsPerUpdate = 1000

func (s *syncer) syncACLs(ctx context.Context, set *settings, view *sourceView) error {
	source, err := readACLs(ctx, set, view)
	if source == nil {
		return err
	}
	img := s.Store.Image()
	changes, planErr := set.planACLs(img, source, set.selectTopics(img, view))
	for chunk := range slices.Chunk(changes, aclsPerUpdate) {
		err := s.update(ctx, func(img *metadata.Image) ([]metadata.Record, error) { return set.decideACLs(img, chunk), nil })
		if err != nil {
			return fmt.Errorf("cannot store the source's ACLs: %w", err)
		}
		for _, c := range chunk {
			s.Changes.Info("mirrored ACL updated", "mirror", s.name, "acl", c.String(), "deleted", c.isRemoval)
		}
	}
	return planErr
}

func (s *settings) decideACLs(img *metadata.Image, changes []aclChange) (records []metadata.Record) {
	for _, c := range changes {
		switch exists := img.ACLIndex().Contains(c.ACL); {
		case c.isRemoval && exists:
			records = append(records, &protocol.RemoveAccessControlEntryRecord{Id: s.aclID(c.ACL)})
		case !c.isRemoval && !exists:
			records = append(records, &protocol.AccessControlEntryRecord{
				Id: s.aclID(c.ACL), ResourceType: int8(c.Type), ResourceName: c.Name, PatternType: int8(c.Pattern),
				Principal: c.Principal, Host: c.Host, Operation: int8(c.Operation), PermissionType: int8(c.Permission),
			})
		}
	}
	return records
}
