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

// narrow returns an ACL like a for each of the topics that its pattern matches.
func narrow(a acl.ACL, topics []string) (literals []acl.ACL) {
	for i, name := range topics {
		if coversAny(a, topics[i:i+1]) {
			literal := a
			literal.Name, literal.Pattern = name, acl.Literal
			literals = append(literals, literal)
		}
	}
	return literals
}

// An aclPlan makes the local ACLs follow the source's, without changing who may use a topic that the source no longer governs.
type aclPlan struct {
	set *settings
	img *metadata.Image
	// The sorted topics that are being copied, that were promoted or have lost their source, and that never came from the mirror.
	governed, detached, own []string
	// detachedUsers are the principals with a permission on a detached topic. They also need their groups and transactional IDs.
	detachedUsers map[string]bool
	// Some copies have lost their source, or all have.
	hasOrphans, isSourceLost bool

	changes []aclChange
	// The principals whose patterns are replaced to protect own topics, and those whose restrictions are not followed in full.
	narrowed, withheld []string
}

// planACLs returns the plan for the sorted topics that the mirror copies. It takes over the ACLs that both sides already have, as
// after a failback, so that they can be revoked. If one is invalid here it may be a denial, so the plan then has only the
// changes that grant nothing, and comes with an error.
func (s *settings) planACLs(img *metadata.Image, view *sourceView, source map[acl.ACL]bool, topics []string) (p *aclPlan, err error) {
	p = &aclPlan{set: s, img: img, detachedUsers: make(map[string]bool)}
	p.classifyTopics(view, topics)
	wanted := make(map[acl.ACL]bool)
	for a := range source {
		for _, selected := range p.selectACL(a) {
			wanted[selected] = true
		}
	}
	for _, a := range slices.SortedFunc(maps.Keys(wanted), acl.Compare) {
		if invalid := controller.CheckNewACL(img, a); invalid != nil {
			err = lastingf("no permissions are copied, because this cluster rejects the ACL %s: %s", a, protocol.Detail(invalid))
		} else if !img.ACLIndex().Contains(a) {
			p.changes = append(p.changes, aclChange{ACL: a, next: aclID(s.Id, a)})
		}
	}
	for r := range img.ACLs() {
		switch a := metadata.ACLOf(r); {
		case wanted[a] && !followsAnySource(img, r):
			p.changes = append(p.changes, aclChange{ACL: a, current: r.Id, next: aclID(s.Id, a)})
		case !wanted[a] && !source[a] && (r.Id == aclID(s.Id, a) || r.Id == survivorID(s.Id, a)):
			p.planRemoval(a, r.Id)
		}
	}
	if err != nil {
		p.changes = slices.DeleteFunc(p.changes, func(c aclChange) bool { return c.rank() > 0 })
	}
	slices.SortStableFunc(p.changes, func(a, b aclChange) int { return a.rank() - b.rank() })
	return p, err
}

func (p *aclPlan) classifyTopics(view *sourceView, copied []string) {
	var orphans []string
	hasIntact := false
	for t := range p.img.Topics() {
		_, isCopied := slices.BinarySearch(copied, t.Name)
		switch mirrored := p.set.findMirrored(p.img, t.Name); {
		case view.isIntact(t.Name, mirrored):
			hasIntact = true
		case mirrored != nil:
			orphans = append(orphans, t.Name)
		case !isCopied && !metadata.IsInternal(t.Name) && !p.set.hasPromoted(t.Name):
			p.own = append(p.own, t.Name)
		}
	}
	p.hasOrphans = len(orphans) > 0
	p.isSourceLost = p.hasOrphans && !hasIntact
	p.detached = slices.Sorted(slices.Values(append(orphans, p.set.PromotedTopics...)))
	p.governed = slices.DeleteFunc(slices.Clone(copied), func(name string) bool {
		_, isDetached := slices.BinarySearch(p.detached, name)
		return isDetached
	})
	for r := range p.img.ACLs() {
		if a := metadata.ACLOf(r); a.Type == auth.Topic && a.Permission == acl.Allow && coversAny(a, p.detached) {
			p.detachedUsers[a.Principal] = true
		}
	}
}

const everyone = "User:" + acl.Wildcard

// affectsDetached reports whether an ACL covers a detached topic, or may be needed to use one.
func (p *aclPlan) affectsDetached(a acl.ACL) bool {
	if a.Type == auth.Topic {
		return coversAny(a, p.detached)
	}
	return p.detachedUsers[a.Principal] || p.detachedUsers[everyone] || a.Principal == everyone && len(p.detached) > 0
}

// selectACL returns the local ACLs for one of the source. A new pattern that would open an own topic, or affect a detached one,
// is replaced by an ACL for each governed topic.
func (p *aclPlan) selectACL(a acl.ACL) []acl.ACL {
	namesOne := a.Pattern == acl.Literal && a.Name != acl.Wildcard
	isNew := !p.img.ACLIndex().Contains(a)
	switch {
	case !isPortable(a.Type):
		return nil
	case a.Permission == acl.Deny && isNew && p.affectsDetached(a):
		p.withheld = append(p.withheld, a.Principal)
		if a.Type != auth.Topic {
			return nil
		}
		return narrow(a, p.governed)
	case a.Permission == acl.Deny: // whatever the selection, because a copied pattern may cover its resource
	case a.Type == auth.Group && namesOne && !p.set.groups.selects(a.Name):
		return nil
	case a.Type != auth.Topic:
	case namesOne && (!p.set.selectsTopic(p.img, a.Name) || coversAny(a, p.own)):
		return nil
	case !namesOne && len(p.set.IncludeTopics) > 0 && !coversAny(a, p.governed):
		return nil
	case isNew && (coversAny(a, p.own) || coversAny(a, p.detached)):
		p.narrowed = append(p.narrowed, a.Principal)
		return narrow(a, p.governed)
	}
	return []acl.ACL{a}
}

// planRemoval handles a copied ACL that the source no longer has.
func (p *aclPlan) planRemoval(a acl.ACL, id protocol.UUID) {
	removal := aclChange{ACL: a, current: id}
	survivor := survivorID(p.set.Id, a)
	isGoverned := a.Type == auth.Topic && coversAny(a, p.governed)
	hasSurvived := p.isSourceLost || p.hasOrphans && id == survivor
	isNeeded := p.affectsDetached(a) && (a.Type == auth.Topic || a.Permission == acl.Allow)
	if !isNeeded && (isGoverned || !hasSurvived) {
		p.changes = append(p.changes, removal)
		return
	}
	p.withheld = append(p.withheld, a.Principal)
	switch {
	case hasSurvived && id != survivor:
		p.changes = append(p.changes, aclChange{ACL: a, current: id, next: survivor, isNeutral: true})
	case !hasSurvived && isGoverned:
		for _, literal := range narrow(a, p.detached) {
			p.changes = append(p.changes, aclChange{ACL: literal, next: aclID(p.set.Id, literal), isNeutral: true})
		}
		p.changes = append(p.changes, removal)
	}
}

func describeWithheld(principals []string) []string {
	if len(principals) == 0 {
		return nil
	}
	return []string{"the source no longer governs topics that are promoted or that it has lost, so some of its changes to the ACLs " +
		"of these principals are not copied: " + abbreviate(principals, 20)}
}

// aclID returns the ID of an ACL that follows a mirror's source. That tells it from local ones, without any other state.
func aclID(mirror protocol.UUID, a acl.ACL) protocol.UUID {
	key := fmt.Appendf(nil, "%x %d %q %d %q %q %d %d", mirror[:], a.Type, a.Name, a.Pattern, a.Principal, a.Host, a.Operation, a.Permission)
	return xxh3.Hash128(key).Bytes()
}

// survivorID returns the ID of an ACL that the source lost together with all topics. Without that mark, its absence would look like
// a revocation as soon as the source had a new topic.
func survivorID(mirror protocol.UUID, a acl.ACL) protocol.UUID { return aclID(aclID(mirror, a), a) }

// followsAnySource reports whether an ACL belongs to a mirror that is not promoted.
func followsAnySource(img *metadata.Image, r *protocol.AccessControlEntryRecord) bool {
	for mirror := range img.Mirrors() {
		if !mirror.Promoted && r.Id == aclID(mirror.Id, metadata.ACLOf(r)) {
			return true
		}
	}
	return false
}

// An aclChange creates an ACL, removes it, or gives it another ID.
type aclChange struct {
	acl.ACL
	current, next protocol.UUID // zero if it does not exist
	isNeutral     bool          // it only preserves what is in effect
}

func (c aclChange) isRemoval() bool { return c.next == protocol.UUID{} }

// rank orders changes so that no prefix of them allows more than the old or the new ACLs, or loses what both have.
func (c aclChange) rank() int {
	switch {
	case c.isNeutral:
		return -1
	case c.isRemoval() == (c.Permission == acl.Allow):
		return 0
	}
	return 1
}

// aclsPerUpdate bounds one entry of the metadata log.
const aclsPerUpdate = 1000

// syncACLs returns the principals of aclPlan.withheld.
func (s *syncer) syncACLs(ctx context.Context, set *settings, view *sourceView, copies []*topicCopy) ([]string, error) {
	source, err := readACLs(ctx, set, view)
	if source == nil {
		return nil, err
	}
	img := s.Store.Image()
	topics := set.listCopied(img, copies)
	plan, planErr := set.planACLs(img, view, source, topics)
	if len(plan.changes) > 0 { // the source may have lost its topics between the two requests
		if view, err = s.source.describe(ctx, set.MirrorRecord, nil); err != nil {
			return nil, err
		}
		plan, planErr = set.planACLs(img, view, source, topics)
	}
	for chunk := range slices.Chunk(plan.changes, aclsPerUpdate) {
		err := s.update(ctx, func(img *metadata.Image) ([]metadata.Record, error) { return decideACLs(img, chunk), nil })
		if err != nil {
			return nil, fmt.Errorf("cannot store the source's ACLs: %w", err)
		}
		for _, c := range chunk {
			s.Changes.Info("mirrored ACL updated", "mirror", s.name, "acl", c.String(), "deleted", c.isRemoval())
		}
	}
	return plan.withheld, planErr
}

// decideACLs skips an ACL that has been created or deleted since the plan, or that two patterns have in common.
func decideACLs(img *metadata.Image, changes []aclChange) (records []metadata.Record) {
	decided := make(map[acl.ACL]bool)
	for _, c := range changes {
		existed := c.current != protocol.UUID{}
		if decided[c.ACL] || existed != img.ACLIndex().Contains(c.ACL) {
			continue
		}
		decided[c.ACL] = true
		if existed {
			records = append(records, &protocol.RemoveAccessControlEntryRecord{Id: c.current})
		}
		if !c.isRemoval() {
			records = append(records, &protocol.AccessControlEntryRecord{
				Id: c.next, ResourceType: int8(c.Type), ResourceName: c.Name, PatternType: int8(c.Pattern),
				Principal: c.Principal, Host: c.Host, Operation: int8(c.Operation), PermissionType: int8(c.Permission),
			})
		}
	}
	return records
}
