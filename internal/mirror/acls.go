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

// listOwnTopics returns the sorted local topics that neither came from this mirror nor are among the sorted copies.
func (s *settings) listOwnTopics(img *metadata.Image, copies []string) (names []string) {
	for t := range img.Topics() {
		_, isCopy := slices.BinarySearch(copies, t.Name)
		if !isCopy && !metadata.IsInternal(t.Name) && s.findMirrored(img, t.Name) == nil && !s.hasPromoted(t.Name) {
			names = append(names, t.Name)
		}
	}
	return names
}

// selectACLs returns the ACLs that the copy should have, given the sorted topics that the mirror copies. They open none of this
// cluster's own topics: a pattern that would is replaced by an ACL for each copied topic, and its principal is in narrowed.
func (s *settings) selectACLs(img *metadata.Image, source map[acl.ACL]bool, topics []string) (wanted map[acl.ACL]bool, narrowed []string) {
	own := s.listOwnTopics(img, topics)
	wanted = make(map[acl.ACL]bool)
	for a := range source {
		namesOne := a.Pattern == acl.Literal && a.Name != acl.Wildcard
		switch {
		case !isPortable(a.Type):
		case a.Permission == acl.Deny: // whatever the selection, because a copied pattern may cover its resource
			wanted[a] = true
		case a.Type == auth.Group && namesOne && !s.groups.selects(a.Name):
		case a.Type != auth.Topic:
			wanted[a] = true
		case namesOne && (!s.selectsTopic(img, a.Name) || coversAny(a, own)):
		case !namesOne && len(s.IncludeTopics) > 0 && !coversAny(a, topics):
		case coversAny(a, own) && !img.ACLIndex().Contains(a):
			narrowed = append(narrowed, a.Principal)
			for i, name := range topics {
				literal := a
				literal.Name, literal.Pattern = name, acl.Literal
				if coversAny(a, topics[i:i+1]) {
					wanted[literal] = true
				}
			}
		default:
			wanted[a] = true
		}
	}
	return wanted, narrowed
}

// aclID returns the ID of an ACL that follows a mirror's source. That tells it from local ones, without any other state.
func aclID(mirror protocol.UUID, a acl.ACL) protocol.UUID {
	key := fmt.Appendf(nil, "%x %d %q %d %q %q %d %d", mirror[:], a.Type, a.Name, a.Pattern, a.Principal, a.Host, a.Operation, a.Permission)
	return xxh3.Hash128(key).Bytes()
}

// followsAnySource reports whether an ACL belongs to a mirror that is not promoted.
func followsAnySource(img *metadata.Image, r *protocol.AccessControlEntryRecord) bool {
	for mirror := range img.Mirrors() {
		if !mirror.Promoted && r.Id == aclID(mirror.Id, metadata.ACLOf(r)) {
			return true
		}
	}
	return false
}

// An aclChange removes an ACL, or stores it under the mirror's ID.
type aclChange struct {
	acl.ACL
	current   protocol.UUID // the ID that it has, or zero
	isRemoval bool
}

// rank orders changes so that no prefix of them allows more than the old or the new ACLs.
func (c aclChange) rank() int {
	if c.isRemoval == (c.Permission == acl.Allow) {
		return 0
	}
	return 1
}

// planACLs returns the changes that make the local ACLs follow the source's. That includes those that both sides already have, as
// after a failback, so that they can be revoked. If one is invalid here it may be a denial, so the result then has only the
// changes that restrict access, and an error.
func (s *settings) planACLs(img *metadata.Image, source map[acl.ACL]bool, topics []string) (changes []aclChange, err error) {
	wanted, _ := s.selectACLs(img, source, topics)
	for _, a := range slices.SortedFunc(maps.Keys(wanted), acl.Compare) {
		if invalid := controller.CheckNewACL(img, a); invalid != nil {
			err = lastingf("no permissions are copied, because this cluster rejects the ACL %s: %s", a, protocol.Detail(invalid))
		} else if !img.ACLIndex().Contains(a) {
			changes = append(changes, aclChange{ACL: a})
		}
	}
	hasMoved := s.findMoved(img, topics)
	for r := range img.ACLs() {
		switch a := metadata.ACLOf(r); {
		case wanted[a] && !followsAnySource(img, r):
			changes = append(changes, aclChange{ACL: a, current: r.Id})
		case !wanted[a] && !source[a] && !hasMoved(a) && r.Id == aclID(s.Id, a):
			changes = append(changes, aclChange{ACL: a, current: r.Id, isRemoval: true})
		}
	}
	if err != nil {
		changes = slices.DeleteFunc(changes, func(c aclChange) bool { return c.rank() > 0 })
	}
	slices.SortStableFunc(changes, func(a, b aclChange) int { return a.rank() - b.rank() })
	return changes, err
}

// findMoved returns a test for the ACLs that stay when the source is cleaned up after a promotion: those only on promoted topics,
// and those of the same principals on groups and transactional IDs.
func (s *settings) findMoved(img *metadata.Image, topics []string) func(acl.ACL) bool {
	isPromoted := func(a acl.ACL) bool {
		return a.Type == auth.Topic && coversAny(a, s.PromotedTopics) && !coversAny(a, topics)
	}
	principals := make(map[string]bool)
	for r := range img.ACLs() {
		if isPromoted(metadata.ACLOf(r)) {
			principals[r.Principal] = true
		}
	}
	return func(a acl.ACL) bool { return isPromoted(a) || a.Type != auth.Topic && principals[a.Principal] }
}

// aclsPerUpdate bounds one entry of the metadata log.
const aclsPerUpdate = 1000

func (s *syncer) syncACLs(ctx context.Context, set *settings, view *sourceView, copies []*topicCopy) error {
	source, err := readACLs(ctx, set, view)
	if source == nil {
		return err
	}
	img := s.Store.Image()
	changes, planErr := set.planACLs(img, source, set.listCopied(img, copies))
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

// decideACLs skips an ACL that a client has created or deleted since the plan.
func (s *settings) decideACLs(img *metadata.Image, changes []aclChange) (records []metadata.Record) {
	for _, c := range changes {
		existed := c.current != protocol.UUID{}
		if existed != img.ACLIndex().Contains(c.ACL) {
			continue
		}
		if existed {
			records = append(records, &protocol.RemoveAccessControlEntryRecord{Id: c.current})
		}
		if !c.isRemoval {
			records = append(records, &protocol.AccessControlEntryRecord{
				Id: aclID(s.Id, c.ACL), ResourceType: int8(c.Type), ResourceName: c.Name, PatternType: int8(c.Pattern),
				Principal: c.Principal, Host: c.Host, Operation: int8(c.Operation), PermissionType: int8(c.Permission),
			})
		}
	}
	return records
}
