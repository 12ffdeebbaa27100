package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
)

const (
	// quietTime is how long the source must be unchanged. No API shows whether a producer is connected.
	quietTime = 3 * time.Second
	// settleTime is how long a promotion waits for the last batches to be copied or replicated.
	settleTime = 8 * time.Second
	// lastContactTime is how long a forced promotion waits for a source that is probably dead.
	lastContactTime = 5 * time.Second
)

// A promotion makes mirrored topics ordinary ones. It marks them as being promoted, which fixes their log end offsets, then checks
// or aborts what is incomplete, copies the offsets, and removes them from the mirror. If it stops earlier for any reason, the
// next round removes the marks, and the copy continues.
type promotion struct {
	*syncer
	req    *request
	set    *settings
	topics []*metadata.Topic
	theirs sourceState
	local  *inspection
	response
}

// sourceState is what must not change during a promotion.
type sourceState struct {
	bounds   map[protocol.TopicPartition]bounds
	groups   sourceGroups
	failures []string // why some of it is missing
}

func (m *Manager) promote(ctx context.Context, req *request) (*response, error) {
	r, err := findMirror(m.Store.Image(), req)
	if err != nil {
		return nil, err
	}
	l := m.findLink(r)
	if l == nil {
		return nil, protocol.ErrNotController // the node is starting, and the sender retries
	}
	p := &promotion{syncer: l.syncer, req: req}
	if interrupt := p.interrupt.Load(); interrupt != nil {
		(*interrupt)()
	}
	unblock := time.AfterFunc(time.Second, p.source.disconnect) // see within
	if !req.Force {
		unblock.Stop()
	}
	err = p.acquire(ctx)
	unblock.Stop()
	if err != nil {
		return nil, err
	}
	defer p.due.Notify()
	defer p.release()
	if err := p.selectTopics(); err != nil {
		return nil, err
	}
	if req.Force {
		err = p.force(ctx)
	} else {
		err = p.drain(ctx)
	}
	if err != nil || len(p.Blockers) > 0 {
		return &response{Blockers: p.Blockers}, err
	}
	err = p.finish(ctx)
	return &p.response, err
}

func (p *promotion) selectTopics() error {
	img := p.Store.Image()
	r, err := findMirror(img, p.req)
	if err != nil {
		return err
	}
	if p.set, err = compileSettings(r); err != nil {
		return err
	}
	p.topics, err = p.set.resolveTopics(img, p.req.Topics)
	return err
}

// drain fixes the topics' ends at those of the source, or sets blockers.
func (p *promotion) drain(ctx context.Context) error {
	if p.set.Paused {
		p.Blockers = []string{"the mirror is paused: run `jocko mirror resume " + p.name + "`"}
		return nil
	}
	if err := p.cancelPromotions(ctx); err != nil {
		return err
	}
	view, err := p.sync(ctx)
	if err != nil {
		p.Blockers = []string{err.Error() + "; if the source is lost, use --force"}
		return nil
	}
	if err := p.selectTopics(); err != nil { // there may be new topics and partitions
		return err
	}
	before := p.readSource(ctx)
	p.Blockers = p.checkCopied(before)
	if len(p.Blockers) > 0 {
		return nil
	}
	p.noteOtherConsumers(ctx, view, before.groups)
	timing.Sleep(ctx, quietTime)
	p.Blockers = p.compareSource(ctx, before)
	if len(p.Blockers) == 0 {
		p.Blockers = p.awaitCopy(ctx, p.checkCaughtUp)
	}
	if len(p.Blockers) > 0 || p.req.DryRun {
		return nil
	}
	if err := p.mark(ctx); err != nil {
		return err
	}
	p.Blockers = p.awaitCopy(ctx, p.checkComplete)
	if len(p.Blockers) == 0 {
		p.Blockers = p.compareSource(ctx, before)
	}
	return nil
}

// checkCopied returns the blockers that waiting does not remove.
func (p *promotion) checkCopied(theirs sourceState) []string {
	if uncopied := p.listUncopied(); len(uncopied) > 0 {
		return uncopied
	}
	if len(theirs.failures) > 0 {
		return theirs.failures
	}
	return describeAhead(slices.DeleteFunc(slices.Clone(p.state.Load().groupsAhead), func(id string) bool { return theirs.groups[id].offsets == nil }))
}

// awaitCopy is awaitPartitions, and also objects if a group would lose records that it can read in the source.
func (p *promotion) awaitCopy(ctx context.Context, check partitionCheck) []string {
	objections := p.awaitPartitions(ctx, false, check)
	return append(objections, findStranded(p.theirs.groups, p.local, true).lines()...)
}

// noteOtherConsumers reports the active groups that may read the topics, but have no offsets to copy.
func (p *promotion) noteOtherConsumers(ctx context.Context, view *sourceView, copied sourceGroups) {
	listed, _ := kadm.NewClient(view.client).ListGroups(ctx) // readSource reports an error
	var active []string
	for id, g := range listed {
		if hasMembers(g) && copied[id].offsets == nil && p.set.groups.selects(id) {
			active = append(active, id)
		}
	}
	if len(active) > 0 {
		p.Notes = append(p.Notes, "these groups are still active in the source, "+
			"and the mirror has copied no offsets of theirs for these topics: "+health.Abbreviate(active, 20))
	}
}

// listUncopied returns the problems of the last round, and the incidents that put the copy in doubt.
func (p *promotion) listUncopied() []string {
	state := p.state.Load()
	found := health.Findings{}
	for name, problem := range state.topicProblems {
		if len(p.req.Topics) == 0 || slices.Contains(p.req.Topics, name) {
			found.Add(name, problem.err.Error())
		}
	}
	for _, t := range p.topics {
		if r := p.Store.Image().MirroredTopic(t.ID); r != nil {
			addIncidents(found, health.Findings{}, t.Name, r)
		}
	}
	if err := state.aclProblem.err; err != nil {
		return append(found.Lines(), err.Error())
	}
	return found.Lines()
}

// readSource returns what the source has now.
func (p *promotion) readSource(ctx context.Context) (state sourceState) {
	state.groups = p.state.Load().groups
	view, err := p.source.describe(ctx, p.set.MirrorRecord, namesOf(p.topics))
	if err != nil {
		state.failures = []string{err.Error()}
		return state
	}
	intact := p.listIntact(view, p.topics)
	state.bounds = listBounds(ctx, view.client, view.listPartitions(intact))
	found := health.Findings{}
	for _, t := range p.topics {
		if r := p.Store.Image().MirroredTopic(t.ID); r != nil {
			if original, err := view.findTopic(t.Name, r.SourceTopicId); err != nil {
				found.Add(t.Name, err.Error())
			} else if len(original.Partitions) > len(t.Partitions) {
				found.Add(t.Name, "the source has partitions that are not copied")
			}
		}
	}
	for _, tp := range view.listPartitions(intact) {
		if _, ok := state.bounds[tp]; !ok {
			found.Add(partitionName(tp.Topic, tp.Partition), errNoBounds.Error())
		}
	}
	if !p.req.Force {
		ctx = kadm.RequireStable(ctx) // a transaction's offsets may become visible after its records
	}
	state.failures = found.Lines()
	if !p.req.Force && len(state.failures) == 0 {
		// This comes first, so that readGroups sees the offsets of a transaction that is committed in between.
		if state.failures = p.checkPendingCommits(ctx, view, intact); len(state.failures) > 0 {
			return state
		}
	}
	if state.groups, err = readGroups(ctx, p.set, view, intact, state.groups); err != nil {
		state.failures = append(state.failures, err.Error())
		return state // some offsets are older than the bounds
	}
	state.groups.skipDrained(state.bounds)
	return state
}

// checkPendingCommits returns a blocker for each group that has committed offsets for the topics in an open transaction.
func (p *promotion) checkPendingCommits(ctx context.Context, view *sourceView, topics []string) (blockers []string) {
	pending, err := findPendingCommits(ctx, p.set, view, topics)
	if errors.Is(err, errTooManyPairs) {
		if !slices.Contains(p.Notes, err.Error()) {
			p.Notes = append(p.Notes, err.Error())
		}
		return nil
	}
	if err != nil {
		return []string{err.Error()}
	}
	found := health.Findings{}
	for _, id := range pending {
		found.Add("group "+id, "the group has committed offsets in a transaction that is "+
			"still open in the source: end the transaction, or wait for its timeout")
	}
	return found.Lines()
}

// compareSource reads the source again, and returns the signs that it is still in use.
func (p *promotion) compareSource(ctx context.Context, before sourceState) (blockers []string) {
	if p.theirs = p.readSource(ctx); len(p.theirs.failures) > 0 {
		return p.theirs.failures
	}
	found := health.Findings{}
	for tp, b := range p.theirs.bounds {
		if b.end != before.bounds[tp].end {
			found.Add(tp.Topic, "the source still receives records: stop its producers")
		}
	}
	for id, g := range p.theirs.groups {
		if g.hasMembers {
			found.Add("group "+id, "the group still has members in the source: stop them, and wait for their sessions to expire")
		} else if !maps.Equal(g.offsets, before.groups[id].offsets) {
			found.Add("group "+id, "the group still commits offsets in the source: stop its consumers")
		}
	}
	return append(found.Lines(), p.listUncopied()...)
}

type partitionCheck func(protocol.TopicPartition, *protocol.InspectMirrorResponsePartition) (objection string)

// awaitPartitions inspects the topics until check accepts every partition or settleTime has passed, and returns the objections.
func (p *promotion) awaitPartitions(ctx context.Context, abort bool, check partitionCheck) []string {
	var found health.Findings
	poll(ctx, settleTime, func() bool {
		found = health.Findings{}
		p.local = p.inspect(ctx, p.topics, abort)
		for _, tp := range listLocalPartitions(p.topics) {
			objection := errNoLocalLeader.Error()
			if state := p.local.partitions[tp]; state != nil {
				objection = check(tp, state)
			}
			found.Add(partitionName(tp.Topic, tp.Partition), objection)
		}
		return len(found) == 0
	})
	return found.Lines()
}

func listLocalPartitions(topics []*metadata.Topic) (partitions []protocol.TopicPartition) {
	for _, t := range topics {
		for _, p := range t.Partitions {
			partitions = append(partitions, protocol.TopicPartition{Topic: t.Name, Partition: p.ID})
		}
	}
	return partitions
}

const notCaughtUp = "the copy has not caught up with the source: see `jocko mirror status`"

func (p *promotion) checkCaughtUp(tp protocol.TopicPartition, state *protocol.InspectMirrorResponsePartition) string {
	switch {
	case state.Problem != "":
		return state.Problem
	case !state.IsVerified, state.Start < p.theirs.bounds[tp].start:
		return notCaughtUp
	}
	return p.checkComplete(tp, state)
}

func (p *promotion) checkComplete(tp protocol.TopicPartition, state *protocol.InspectMirrorResponsePartition) string {
	switch {
	case state.End != p.theirs.bounds[tp].end:
		return notCaughtUp
	case len(state.OpenTransactions) > 0:
		return "a transaction is open in the source: end it, or wait for its timeout"
	}
	return checkReplicated(tp, state)
}

// checkReplicated objects while an election could still change the log end offset.
func checkReplicated(_ protocol.TopicPartition, state *protocol.InspectMirrorResponsePartition) string {
	if state.HighWatermark < state.End {
		return errUnreplicated.Error() + ": see `jocko cluster health`"
	}
	return ""
}

// force fixes the topics' ends where they are, and aborts their open transactions. Only local failures are blockers.
func (p *promotion) force(ctx context.Context) error {
	check := checkReplicated
	if p.req.DryRun { // the copy continues
		check = func(protocol.TopicPartition, *protocol.InspectMirrorResponsePartition) string { return "" }
	} else if err := p.mark(ctx); err != nil {
		return err
	}
	p.Blockers = p.awaitPartitions(ctx, false, check)
	if len(p.Blockers) > 0 {
		return nil
	}
	inspectedAt := time.Now()
	lastKnown := sourceState{groups: p.state.Load().groups, failures: []string{"the source does not respond"}}
	p.theirs = within(ctx, lastContactTime, lastKnown, p.readSource)
	p.Notes = slices.Compact(slices.Sorted(slices.Values(append(p.listUncopied(), p.theirs.failures...))))
	p.Notes = append(p.Notes, findStranded(p.theirs.groups, p.local, true).lines()...)
	if len(p.theirs.bounds) == 0 {
		p.Notes = append(p.Notes, describeOffsetsAge(p.state.Load().offsetsAt))
	}
	for _, tp := range listLocalPartitions(p.topics) {
		state := p.local.partitions[tp]
		cut := protocol.MirrorCut{
			Topic: tp.Topic, Partition: tp.Partition, End: state.End, SourceEnd: state.SourceEnd, SourceAgeMs: state.SourceAgeMs,
			AbortedOffsets: state.OpenTransactions,
		}
		switch b, isCurrent := p.theirs.bounds[tp]; {
		case isCurrent:
			cut.SourceEnd = b.end
			cut.SourceAgeMs = 0
		case errors.Is(p.state.Load().topicProblems[tp.Topic].err, errSourceRecreated): // the last known end is another topic's
			cut.SourceEnd = -1
		case cut.SourceAgeMs > 0:
			cut.SourceAgeMs += time.Since(inspectedAt).Milliseconds()
		}
		p.Cuts = append(p.Cuts, cut)
		if !p.req.DryRun && (cut.End != cut.SourceEnd || len(cut.AbortedOffsets) > 0) { // the response may be lost
			p.logger.Warn("forcing promotion of incomplete partition", "topic", tp.Topic, "partition", tp.Partition,
				"end", cut.End, "source_end", cut.SourceEnd, "aborted_offsets", cut.AbortedOffsets)
		}
	}
	return nil
}

func describeOffsetsAge(at time.Time) string {
	const text = "group offsets were last read from the source %s, so consumers will repeat the records that they have processed since then"
	if at.IsZero() {
		return fmt.Sprintf(text, "before the controller was elected") +
			"; a group that has been tested in this cluster with its real ID keeps the offsets of that test, so move it back with `jocko group seek`"
	}
	return fmt.Sprintf(text, config.HumanDuration(time.Since(at))+" ago")
}

// finish copies the offsets and makes the topics writable.
func (p *promotion) finish(ctx context.Context) error {
	p.Topics = namesOf(p.topics)
	p.noteMissingRecords()
	p.noteMissingStarts()
	p.noteDeniedWrites()
	p.Notes = append(p.Notes, describeWithheld(p.state.Load().withheldACLs)...)
	if p.req.DryRun {
		_, planned := planOffsets(p.theirs.groups, p.local)
		p.CappedOffsets = planned.capped
		if p.req.Force { // otherwise they are blockers
			p.Notes = append(p.Notes, describeRewound(p.state.Load().groupsAhead)...)
		}
		if err := p.state.Load().groupProblem.err; err != nil && !slices.Contains(p.Notes, err.Error()) {
			p.Notes = append(p.Notes, err.Error())
		}
		return nil
	}
	copied, err := p.copyOffsets(ctx, p.theirs.groups, p.local, false)
	if len(copied.ahead) > 0 && !p.req.Force { // The group's last member has left since checkCopied.
		p.response = response{Blockers: describeAhead(copied.ahead)}
		return nil
	}
	if ahead := copied.ahead; len(ahead) > 0 {
		copied, err = p.copyOffsets(ctx, p.theirs.groups, p.local, true)
		// A coordinator of version 1.0 rewinds no group.
		p.Notes = append(p.Notes, describeRewound(slices.DeleteFunc(ahead, func(id string) bool { return slices.Contains(copied.ahead, id) }))...)
	}
	if err != nil && p.req.Force { // one group must not prevent a failover
		p.Notes = append(p.Notes, err.Error())
		err = nil
	}
	if err == nil {
		err = p.raiseOffsets(ctx, p.local, p.req.Force)
	}
	if err != nil {
		p.response = response{Blockers: []string{err.Error()}}
		return nil
	}
	p.CappedOffsets = copied.capped
	p.Notes = append(p.Notes, describeMoved(append(copied.moved, copied.ahead...))...)
	if p.req.Force { // last, because a copy with its own markers cannot continue
		if failed := p.awaitPartitions(ctx, true, checkReplicated); len(failed) > 0 {
			p.response = response{Blockers: failed}
			return nil
		}
	}
	if err := p.Controller.UpdateMirrors(completingWith(ctx, &p.response), p.decideRelease); err != nil {
		return err
	}
	p.inspect(ctx, p.topics, false) // a leader that had not applied the change would reject the first writes permanently
	return nil
}

// noteMissingRecords reports old records that one side has deleted. They block only if a group needs them.
func (p *promotion) noteMissingRecords() {
	notes := health.Findings{}
	for _, t := range p.topics {
		if r := p.local.img.MirroredTopic(t.ID); r != nil {
			addIncidents(health.Findings{}, notes, t.Name, r)
		}
	}
	for tp, b := range p.theirs.bounds {
		if state := p.local.partitions[tp]; state != nil && state.Start > b.start {
			notes.Add(partitionName(tp.Topic, tp.Partition),
				fmt.Sprintf("this cluster has deleted offsets %d-%d, which the source still has", b.start, state.Start-1))
		}
	}
	p.Notes = append(p.Notes, notes.Lines()...)
}

func (p *promotion) noteMissingStarts() {
	notes := health.Findings{}
	for id, g := range p.theirs.groups {
		for tp, o := range g.offsets {
			if state := p.local.partitions[tp]; o.isMissing && state != nil && state.Start < state.End {
				notes.Add(partitionName(tp.Topic, tp.Partition),
					"share group "+id+" has no start offset in the source, and begins at the oldest record unless you run `jocko group reset-offsets`")
			}
		}
	}
	p.Notes = append(p.Notes, notes.Lines()...)
}

// noteDeniedWrites reports what may be a fence that was put up in the source too early.
func (p *promotion) noteDeniedWrites() {
	var denials []string
	for r := range p.local.img.ACLs() {
		a := metadata.ACLOf(r)
		deniesWrites := a.Type == auth.Topic && a.Permission == acl.Deny && (a.Operation == auth.Write || a.Operation == auth.All)
		if deniesWrites && r.Id == aclID(p.id, a) && coversAny(a, p.Topics) {
			denials = append(denials, a.Principal+" on "+a.Name)
		}
	}
	if len(denials) > 0 {
		p.Notes = append(p.Notes, "ACLs that were copied from the source deny these writes in this cluster too; "+
			"if they were only meant to stop writes to the source, delete them here after the promotion: "+
			health.Abbreviate(denials, 20))
	}
}

var errPromotionOvertaken = rejectf("The mirror or one of its topics changed during the promotion. Run the command again.")

func (p *promotion) mark(ctx context.Context) error {
	return p.Controller.UpdateMirrors(ctx, func(img *metadata.Image) (records []metadata.Record, _ error) {
		for _, t := range p.topics {
			if img.MirroredTopic(t.ID) == nil || len(img.TopicByID(t.ID).Partitions) != len(t.Partitions) {
				return nil, errPromotionOvertaken
			}
			r := *img.MirroredTopic(t.ID)
			r.Promoting = true
			records = append(records, &r)
		}
		return records, nil
	})
}

func (p *promotion) decideRelease(img *metadata.Image) (records []metadata.Record, _ error) {
	isWhole := len(p.req.Topics) == 0
	if p.record(img) == nil || isWhole && len(p.set.listMirrored(img)) != len(p.topics) {
		return nil, errPromotionOvertaken
	}
	for _, t := range p.topics {
		if r := img.MirroredTopic(t.ID); r == nil || !r.Promoting {
			return nil, errPromotionOvertaken
		}
		records = append(records, &protocol.MirroredTopicRecord{TopicId: t.ID})
	}
	r := *p.record(img)
	r.Promoted = isWhole
	r.PromotedTopics = slices.Sorted(slices.Values(slices.Concat(r.PromotedTopics, namesOf(p.topics))))
	r.PromotedEnds = slices.Concat(r.PromotedEnds, p.listEnds())
	if isWhole { // nothing contacts the source any more
		r.PromotedEnds = nil
	}
	return append(records, &r), nil
}

// listEnds returns where the topics end, including what a forced promotion has reported as left behind.
func (p *promotion) listEnds() (ends []protocol.MirrorRecordPromotedEnd) {
	sums := make(map[string]int64)
	for tp, state := range p.local.partitions {
		sums[tp.Topic] += max(state.End, p.theirs.bounds[tp].end)
	}
	for _, name := range sortedKeys(sums) {
		ends = append(ends, protocol.MirrorRecordPromotedEnd{Topic: name, End: sums[name]})
	}
	return ends
}

// cancelPromotions removes the marks of a promotion that did not finish. The lock must be held.
func (s *syncer) cancelPromotions(ctx context.Context) error {
	return s.Controller.UpdateMirrors(ctx, func(img *metadata.Image) (records []metadata.Record, _ error) {
		for _, marked := range img.MirroredTopics(s.name) {
			if marked.Promoting {
				r := *marked
				r.Promoting = false
				records = append(records, &r)
			}
		}
		return records, nil
	})
}
