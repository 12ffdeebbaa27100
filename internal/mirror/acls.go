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

	"github.com/travisjeffery/jocko/internal/base/redact"
	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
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
		return nil, lastingf("the mirror's user needs DESCRIBE on the source cluster to copy the ACLs: grant that permission, or use --skip-acls")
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
		if a.Type == auth.Topic && coversAny(a, topics[i:i+1]) {
			literal := a
			literal.Name, literal.Pattern = name, acl.Literal
			literals = append(literals, literal)
		}
	}
	return literals
}

// An aclPlan makes the local ACLs follow the source's, except for the detached topics: the promoted ones, and the orphans, whose
// source is gone or has diverged.
type aclPlan struct {
	set *settings
	img *metadata.Image
	// The sorted topics that are being copied, that are detached, and that never came from the mirror.
	governed, detached, own []string
	// moved are the detached topics whose applications run here or soon will, so that a denial in the source is probably a fence.
	// They include the orphans only after the source has lost everything.
	moved []string
	// The principals that use moved topics, and other orphans. They also need their groups and transactional IDs.
	movedUsers, orphanUsers map[string]bool
	isSourceLost            bool // all copies are orphans

	changes  []aclChange
	narrowed []string  // the principals whose patterns are replaced to protect own topics
	withheld []acl.ACL // those whose addition or removal is not followed in full
}

// planACLs returns the plan for the sorted topics that the mirror copies. It takes over the ACLs that both sides already have, as
// after a failback, so that they can be revoked. If one is invalid here it may be a denial, so the plan then has only the
// changes that grant nothing, and comes with an error.
func (s *settings) planACLs(img *metadata.Image, view *sourceView, source map[acl.ACL]bool, topics []string) (p *aclPlan, err error) {
	p = &aclPlan{set: s, img: img}
	p.classifyTopics(view, topics)
	p.classifyUsers(source)
	wanted := make(map[acl.ACL]bool)
	for _, permission := range []acl.Permission{acl.Deny, acl.Allow} { // a grant depends on the withheld denials
		for a := range source {
			if a.Permission != permission {
				continue
			}
			for _, selected := range p.selectACL(a) {
				wanted[selected] = true
			}
		}
	}
	for _, a := range slices.SortedFunc(maps.Keys(wanted), acl.Compare) {
		if invalid := controller.CheckNewACL(img, a); invalid != nil {
			err = lastingf("no ACL that allows access is copied, because this cluster rejects the ACL %s: %s", a, protocol.Detail(invalid))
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
	for t := range p.img.Visible().Topics() {
		_, isCopied := slices.BinarySearch(copied, t.Name)
		switch mirrored := p.set.findMirrored(p.img, t.Name); {
		case view.isIntact(t.Name, mirrored) && !slices.ContainsFunc(mirrored.Incidents, isDivergence):
			hasIntact = true
		case mirrored != nil:
			orphans = append(orphans, t.Name)
		case !isCopied && !metadata.IsInternal(t.Name) && !p.set.hasPromoted(t.Name):
			p.own = append(p.own, t.Name)
		}
	}
	p.isSourceLost = len(orphans) > 0 && !hasIntact
	p.detached = slices.Sorted(slices.Values(append(orphans, p.set.PromotedTopics...)))
	p.governed = slices.DeleteFunc(slices.Clone(copied), func(name string) bool {
		_, isDetached := slices.BinarySearch(p.detached, name)
		return isDetached
	})
	p.moved = p.set.PromotedTopics
	if p.isSourceLost || len(orphans) > 0 && p.hasSurvivors() {
		p.moved = p.detached
	}
}

func isDivergence(i protocol.MirroredTopicRecordIncident) bool {
	return i.Kind == protocol.MirrorDiverged
}

func (p *aclPlan) hasSurvivors() bool {
	for r := range p.img.ACLs() {
		if r.Id == survivorID(p.set.Id, metadata.ACLOf(r)) {
			return true
		}
	}
	return false
}

const everyone = "User:" + acl.Wildcard

func (p *aclPlan) classifyUsers(source map[acl.ACL]bool) {
	p.movedUsers = make(map[string]bool)
	p.orphanUsers = make(map[string]bool)
	for r := range p.img.ACLs() {
		switch a := metadata.ACLOf(r); {
		case a.Type != auth.Topic, a.Permission != acl.Allow, !slices.Contains([]auth.Operation{auth.Read, auth.Write, auth.All}, a.Operation):
		case coversAny(a, p.moved):
			p.movedUsers[a.Principal] = true
		case coversAny(a, p.detached) && !coversAny(a, p.governed):
			p.orphanUsers[a.Principal] = true
		}
	}
	for a := range source { // with allow.everyone.if.no.acl.found, only the fence names the user
		if a.Type == auth.Topic && a.Permission == acl.Deny && a.Principal != everyone && coversAny(a, p.moved) && !coversAny(a, p.governed) {
			p.movedUsers[a.Principal] = true
		}
	}
}

// affectsMoved reports whether an ACL covers a moved topic, or may decide whether its applications can run.
func (p *aclPlan) affectsMoved(a acl.ACL) bool {
	if a.Type == auth.Topic {
		return coversAny(a, p.moved)
	}
	return p.movedUsers[a.Principal] || p.movedUsers[everyone] || a.Principal == everyone && len(p.moved) > 0
}

// affectsDetached is affectsMoved for all detached topics.
func (p *aclPlan) affectsDetached(a acl.ACL) bool {
	if a.Type == auth.Topic {
		return coversAny(a, p.detached)
	}
	return p.affectsMoved(a) || p.orphanUsers[a.Principal] || a.Principal == everyone && a.Permission == acl.Deny && len(p.orphanUsers) > 0
}

func namesOne(a acl.ACL) bool { return a.Pattern == acl.Literal && a.Name != acl.Wildcard }

// isWithheld reports whether a new ACL must not be copied as it is.
func (p *aclPlan) isWithheld(a acl.ACL) bool {
	switch {
	case p.img.ACLIndex().Contains(a):
		return false
	case a.Permission == acl.Deny:
		mayHide := a.Operation == auth.Describe || a.Operation == auth.All // the topic then only seems to be gone
		return p.affectsMoved(a) || a.Type == auth.Topic && namesOne(a) && !mayHide && coversAny(a, p.detached)
	case a.Type == auth.Topic:
		return coversAny(a, p.detached)
	}
	return slices.ContainsFunc(p.withheld, func(denial acl.ACL) bool { return denial.Permission == acl.Deny && mayOverlap(a, denial) })
}

// mayOverlap reports whether two ACLs have a principal and a resource in common.
func mayOverlap(a, b acl.ACL) bool {
	sharesPrincipal := a.Principal == b.Principal || a.Principal == everyone || b.Principal == everyone
	return a.Type == b.Type && sharesPrincipal && (coversAny(a, []string{b.Name}) || coversAny(b, []string{a.Name}))
}

// isSelected reports whether the mirror's patterns select the resources of an ACL.
func (p *aclPlan) isSelected(a acl.ACL) bool {
	switch {
	case !isPortable(a.Type):
		return false
	case a.Permission == acl.Deny, a.Type == auth.TransactionalID: // a copied pattern may cover the resource of any denial
		return true
	case a.Type == auth.Group:
		return !namesOne(a) || p.set.groups.selects(a.Name)
	case namesOne(a):
		return p.set.selectsTopic(p.img, a.Name) && !coversAny(a, p.own)
	}
	return len(p.set.IncludeTopics) == 0 || coversAny(a, p.governed)
}

// selectACL returns the local ACLs for one of the source. A new pattern that would open an own topic, or is withheld, is replaced by
// an ACL for each governed topic.
func (p *aclPlan) selectACL(a acl.ACL) []acl.ACL {
	switch {
	case !p.isSelected(a):
		return nil
	case p.isWithheld(a):
		p.withheld = append(p.withheld, a)
	case a.Type == auth.Topic && a.Permission == acl.Allow && coversAny(a, p.own) && !p.img.ACLIndex().Contains(a):
		p.narrowed = append(p.narrowed, a.Principal)
	default:
		return []acl.ACL{a}
	}
	return narrow(a, p.governed)
}

// planRemoval handles a copied ACL that the source no longer has.
func (p *aclPlan) planRemoval(a acl.ACL, id protocol.UUID) {
	removal := aclChange{ACL: a, current: id}
	survivor := survivorID(p.set.Id, a)
	isGoverned := a.Type == auth.Topic && coversAny(a, p.governed)
	hasSurvived := p.isSourceLost || len(p.detached) > 0 && id == survivor
	if !p.affectsDetached(a) && (isGoverned || !hasSurvived) {
		p.changes = append(p.changes, removal)
		return
	}
	p.withheld = append(p.withheld, a)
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

func describeWithheld(withheld []acl.ACL) []string {
	if len(withheld) == 0 {
		return nil
	}
	var texts []string
	for _, a := range withheld {
		texts = append(texts, "["+a.String()+"]")
	}
	return []string{"the source has added or removed these ACLs, but the mirror does not copy the change, " +
		"because it affects topics that are promoted or that the source has lost; make the change in this cluster if you need it: " +
		health.Abbreviate(texts, 20)}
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

// syncACLs returns aclPlan.withheld.
func (s *syncer) syncACLs(ctx context.Context, set *settings, view *sourceView, copies []*topicCopy) ([]acl.ACL, error) {
	source, err := readACLs(ctx, set, view)
	if source == nil {
		return nil, err
	}
	img := s.Store.Image()
	topics := set.listCopied(img, copies)
	plan, planErr := set.planACLs(img, view, source, topics)
	if len(plan.changes) > 0 { // the cause may be a disaster that is not known yet
		s.awaitVerification(ctx, set, view)
		if view, err = s.source.describe(ctx, set.MirrorRecord, nil); err != nil {
			return nil, err
		}
		plan, planErr = set.planACLs(s.Store.Image(), view, source, topics)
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

// awaitVerification gives the leaders up to settleTime to notice that a source which has just restarted has lost records.
func (s *syncer) awaitVerification(ctx context.Context, set *settings, view *sourceView) {
	poll(ctx, settleTime, func() bool {
		local := s.inspect(ctx, set.listMirrored(s.Store.Image()), false)
		for tp, p := range local.partitions {
			r := local.img.MirroredTopic(p.TopicId)
			if !p.IsVerified && p.End > 0 && p.Problem == "" && view.isIntact(tp.Topic, r) && !hasDiverged(r, tp.Partition) {
				return false
			}
		}
		return true
	})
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
			records = append(records, metadata.NewACLRecord(c.next, c.ACL))
		}
	}
	return records
}
