package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
)

// The functions of this file predict the outcome of requests that have no validate-only mode. They send only requests that
// change nothing, and return the error code that the real request would. A condition that the client may not read is
// assumed to hold.

// ResultPlanned is the result of a change that a dry run expects to succeed.
const ResultPlanned = "planned"

// BrokerConfigIs reports whether a broker has the given value for a config. It is false if the client cannot read it.
func BrokerConfigIs(ctx context.Context, adm Client, key, value string) bool {
	id, err := findAdminBroker(ctx, adm)
	if err != nil || id < 0 {
		return false
	}
	broker := ConfigResource{kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(id))}
	return configValue(ctx, adm, broker, key) == value
}

// configValue returns the value of a config, or "" if it cannot be read.
func configValue(ctx context.Context, adm Client, r ConfigResource, key string) string {
	return configValues(ctx, adm, []ConfigResource{r}, key)[r.Name]
}

// configValues returns a config of resources of one type, by their names. It omits those that cannot be read.
func configValues(ctx context.Context, adm Client, resources []ConfigResource, key string) map[string]string {
	if len(resources) == 0 {
		return nil
	}
	values := make(map[string]string, len(resources))
	found, _ := DescribeConfigs(ctx, adm, resources, []string{key}, false)
	for i := range found {
		if len(found[i].Configs) > 0 {
			values[resources[i].Name] = found[i].Configs[0].ValueText()
		}
	}
	return values
}

// CleanupPolicy returns a topic's cleanup.policy, such as "compact,delete", or "" if the client cannot read it.
func CleanupPolicy(ctx context.Context, adm Client, topic string) string {
	return cleanupPolicies(ctx, adm, []string{topic})[topic]
}

// cleanupPolicies is CleanupPolicy for several topics, with one request.
func cleanupPolicies(ctx context.Context, adm Client, topics []string) map[string]string {
	var resources []ConfigResource
	for _, topic := range topics {
		resources = append(resources, ConfigResource{kmsg.ConfigResourceTypeTopic, topic})
	}
	return configValues(ctx, adm, resources, "cleanup.policy")
}

// CheckTopicDeletions is the dry run of DeleteTopics, and returns what that would return as failed.
func CheckTopicDeletions(ctx context.Context, adm Client, topics []string) (map[string]error, error) {
	if err := CheckController(ctx, adm); err != nil {
		return nil, err
	}
	onCluster, err := clusterOperations(ctx, adm)
	if err != nil {
		return nil, err
	}
	// DELETE on the cluster covers all topics. Brokers do not report that operation, but ALL includes it.
	mayDeleteAll := onCluster == allClusterOperations
	op := kmsg.ACLOperationDelete
	if mayDeleteAll {
		op = kmsg.ACLOperationDescribe
	}
	disabled := BrokerConfigIs(ctx, adm, config.DeleteTopicEnable.Name, "false")
	failed := CheckTopics(ctx, adm, topics, op)
	for topic, err := range failed {
		switch {
		case disabled:
			err = kerr.TopicDeletionDisabled
		case mayDeleteAll && errors.Is(err, kerr.TopicAuthorizationFailed):
			err = nil // The topic is hidden, so its existence is unknown.
		}
		failed[topic] = err
	}
	return failed, nil
}

// CheckCreateACLs returns the error with which CreateACLs would fail for any of the ACLs.
func CheckCreateACLs(ctx context.Context, adm Client, acls []acl.ACL) error {
	if err := CheckAlterCluster(ctx, adm); err != nil {
		return err
	}
	// Any filter reveals whether the cluster has an authorizer. This one has few matches.
	filter := acl.Filter{Type: auth.Cluster, Pattern: acl.Any, Operation: acl.Any, Permission: acl.Any}
	if _, err := DescribeACLs(ctx, adm, filter); err != nil {
		return err
	}
	var errs []error
	for _, a := range acls {
		if err := a.Validate(); err != nil {
			errs = append(errs, fmt.Errorf("%v: %w", a, WithMessage(kerr.InvalidRequest, err.Error())))
		}
	}
	return errors.Join(errs...)
}

// PlanACLDeletions is the dry run of DeleteACLs. If the client may only describe the ACLs, it returns them with the error.
func PlanACLDeletions(ctx context.Context, adm Client, filters ...acl.Filter) ([]acl.ACL, error) {
	acls, err := DescribeACLs(ctx, adm, filters...)
	if err != nil {
		return nil, err
	}
	return acls, CheckAlterCluster(ctx, adm)
}

// CheckUserChange returns the error with which SetUserPassword would be rejected. It does not check
// whether the user exists; see CheckUser.
func CheckUserChange(ctx context.Context, adm Client, user string) error {
	if user == "" {
		return WithMessage(kerr.UnacceptableCredential, "the user name is empty")
	}
	return CheckAlterCluster(ctx, adm)
}

// CheckUserDeletion returns the error with which DeleteUser would fail.
func CheckUserDeletion(ctx context.Context, adm Client, user string) error {
	if _, err := describeExistingUser(ctx, adm, user); err != nil {
		return err
	}
	return CheckAlterCluster(ctx, adm)
}

// CheckTokenCreation returns the error with which the creation of a delegation token would fail. Brokers do not report
// whether the client may create one for another owner.
func CheckTokenCreation(ctx context.Context, adm Client, token kadm.CreateDelegationToken) error {
	// Describing tokens has the same requirements on the brokers' configuration and on the client's login.
	if _, err := adm.DescribeDelegationTokens(ctx); err != nil {
		return err
	}
	if slices.ContainsFunc(token.Renewers, func(p kadm.Principal) bool { return p.Type != "User" }) {
		return kerr.InvalidPrincipalType
	}
	return CheckController(ctx, adm)
}

// PlanGroupDeletions is the dry run of DeleteGroups, and has the same results with ResultPlanned for "deleted".
func PlanGroupDeletions(ctx context.Context, adm Client, names []string, ifExists bool) (changes []GroupChange, failed, err error) {
	found, errs, err := LookupGroups(ctx, adm, names)
	if err != nil {
		return nil, nil, err
	}
	for _, g := range found {
		if len(g.Members) > 0 {
			errs[g.Group] = fmt.Errorf("group %s: %w", g.Group, kerr.NonEmptyGroup)
		}
	}
	changes = []GroupChange{}
	denials := CheckGroups(ctx, adm, names, kmsg.ACLOperationDelete)
	for _, name := range names {
		// As in the broker, a missing permission takes precedence.
		err := cmp.Or(denials[name], errors.Unwrap(errs[name]))
		change, err := newGroupChange(name, ResultPlanned, err, ifExists)
		changes = append(changes, change)
		failed = errors.Join(failed, err)
	}
	return changes, failed, nil
}

// PlanOffsetDeletions is the dry run of DeleteOffsets, and has the same results with ResultPlanned for "deleted".
func PlanOffsetDeletions(ctx context.Context, adm Client, group string, scopes []TopicScope) ([]OffsetDeletion, error) {
	set, err := expandScopes(ctx, adm, scopes)
	if err != nil {
		return nil, err
	}
	if err := CheckGroup(ctx, adm, group, kmsg.ACLOperationDelete); err != nil {
		return nil, fmt.Errorf("group %s: %w", group, err)
	}
	found, errs, err := LookupGroups(ctx, adm, []string{group})
	if err := cmp.Or(err, errs[group]); err != nil {
		return nil, err
	}
	g := &found[0]
	if err := g.checkOffsetsDeletable(scopes); err != nil {
		return nil, fmt.Errorf("group %s: %w", group, err)
	}
	results := kadm.DeleteOffsetsResponses{}
	topicErrs := CheckTopics(ctx, adm, set.Topics(), kmsg.ACLOperationRead)
	meta, _ := requestMetadata(ctx, adm, set.Topics()) // topicErrs has its error
	for topic, partitions := range set {
		topicErr := topicErrs[topic]
		if topicErr == nil && g.subscribesTo(topic) {
			topicErr = kerr.GroupSubscribedToTopic
		}
		results[topic] = make(map[int32]error)
		for p := range partitions {
			results[topic][p] = topicErr
			if _, exists := meta.Topics[topic].Partitions[p]; topicErr == nil && !exists {
				results[topic][p] = kerr.UnknownTopicOrPartition
			}
		}
	}
	return newOffsetDeletions(group, ResultPlanned, results), nil
}

// checkOffsetsDeletable returns the error with which the group would reject a deletion of offsets as a whole.
func (g *Group) checkOffsetsDeletable(scopes []TopicScope) error {
	// Only in these groups does the coordinator know which topics the members use (KIP-496).
	knowsSubscriptions := g.Type == GroupStreams || g.ProtocolType == "consumer"
	switch {
	case len(g.Members) > 0 && !knowsSubscriptions:
		return kerr.NonEmptyGroup
	case g.Type == GroupShare:
		return checkWholeTopics(scopes)
	}
	return nil
}

// HasLeft reports whether the group is stable, and none of its members consumes the topic.
func (g *Group) HasLeft(topic string) bool {
	return g.State == "Stable" && g.checkOffsetsDeletable(nil) == nil && !g.subscribesTo(topic)
}

// subscribesTo reports whether a member names the topic in its subscription, or has a partition of it.
func (g *Group) subscribesTo(topic string) bool {
	return slices.ContainsFunc(g.Members, func(m GroupMember) bool {
		return slices.Contains(m.Topics, topic) ||
			slices.ContainsFunc(m.Assignment, func(t TopicPartitions) bool { return t.Topic == topic })
	})
}

// CheckTrims is the dry run of ExecuteTrims. It marks the entries of plan that would be rejected as failed, and joins their
// errors in failed. It fails if the end offsets cannot be listed.
func CheckTrims(ctx context.Context, adm Client, plan []Trim) (failed, err error) {
	var topics []string
	for _, line := range plan {
		topics = append(topics, line.Topic)
	}
	rejections := checkTrimmable(ctx, adm, slices.Compact(slices.Sorted(slices.Values(topics))))
	ends, err := ListOffsets(ctx, adm.Wire, listTrimmed(plan), AtLatest, 0)
	if err != nil {
		return nil, err
	}
	for i := range plan {
		line := &plan[i]
		err := rejections[line.Topic]
		if end := ends[line.id()]; err == nil && line.Before > end {
			err = WithMessage(kerr.OffsetOutOfRange, fmt.Sprintf("the partition ends at offset %d", end))
		}
		if err != nil {
			failed = errors.Join(failed, line.fail(err))
		}
	}
	return failed, nil
}

// checkTrimmable returns, for each topic, the error with which DeleteRecords would fail for every partition of it.
func checkTrimmable(ctx context.Context, adm Client, topics []string) map[string]error {
	mirrored, _ := ListMirroredTopics(ctx, adm) // the trim itself needs no permission on the cluster
	policies := cleanupPolicies(ctx, adm, topics)
	rejections := CheckTopics(ctx, adm, topics, kmsg.ACLOperationDelete)
	for topic, denial := range rejections {
		var internal, policy error
		if IsInternalTopic(topic) {
			internal = kerr.InvalidTopicException
		}
		if policies[topic] != "" && !strings.Contains(policies[topic], "delete") {
			policy = WithMessage(kerr.PolicyViolation, noDeletePolicy)
		}
		rejections[topic] = cmp.Or(denial, internal, mirrored.CheckWritable(topic), policy)
	}
	return rejections
}

// checkElections marks the elections that have no eligible candidate as failed. partitions has the state of each election's
// partition. It fails if the client may not elect leaders, or if a request fails.
func checkElections(ctx context.Context, adm Client, elections []Election, partitions []PartitionState, unclean bool) error {
	if err := CheckAlterCluster(ctx, adm); err != nil {
		return err
	}
	cluster, err := describeBrokers(ctx, adm)
	if err != nil {
		return err
	}
	isLive := func(id int32) bool {
		return slices.ContainsFunc(cluster.Brokers, func(b Broker) bool { return b.ID == id && !b.Fenced })
	}
	maintenance := describeOperations(ctx, adm, cluster).Maintenance
	for i, p := range partitions {
		var rejection error
		switch preferred := p.Replicas[0]; {
		case unclean && !slices.ContainsFunc(p.Replicas, isLive):
			rejection = kerr.EligibleLeadersNotAvailable
		case unclean:
		case !isLive(preferred), !slices.Contains(p.ISR, preferred), slices.Contains(maintenance, preferred):
			rejection = kerr.PreferredLeaderNotAvailable
		}
		if rejection != nil {
			elections[i].Result, elections[i].Error = "failed", ErrorText(rejection)
		}
	}
	return nil
}

// CheckPlan completes the dry run of an operation, whose result from the controller is plan. It fails if the operation
// could not reach its goal, or if the client may not start it. subject names the operation in the error.
func CheckPlan(ctx context.Context, adm Client, subject string, op balance.Operation, plan *balance.Status) error {
	isPartial := op.Kind == balance.Rebalance || op.Kind == balance.Maintenance // these do what they can
	switch {
	case op.Action == balance.Cancel:
	case plan.State == balance.StateBlocked:
		return fmt.Errorf("%s is blocked. It continues when the cause is fixed, unless you add --cancel", subject)
	case isPartial, plan.State != balance.StatePlanned:
	case plan.BlockedMoves > 0:
		err := fmt.Errorf("%s is not possible: %s blocked", subject, Plural(int64(plan.BlockedMoves), "move"))
		if len(plan.Blocked) > 0 {
			return fmt.Errorf("%w (first cause: %s)", err, plan.Blocked[0].Cause)
		}
		return err
	case len(plan.Losses) > 0 && !op.ShortenRetention:
		return fmt.Errorf("%s would shorten retention: add --shorten-retention to accept this", subject)
	}
	return CheckAlterCluster(ctx, adm) // a plan needs only DESCRIBE
}

// CheckController returns ErrNoController if the cluster cannot change its metadata. It also fails if the request does.
func CheckController(ctx context.Context, adm Client) error {
	meta, err := requestBrokerMetadata(ctx, adm)
	if err == nil && meta.ControllerID < 0 {
		return ErrNoController
	}
	return err
}

// maxVoters is the largest metadata quorum that a Jocko cluster forms.
const maxVoters = 5

// PlanAddVoter is the dry run of AddVoter.
func PlanAddVoter(ctx context.Context, adm Client, node int32) (*VoteChange, error) {
	isVoter, voters, nodes, err := checkVoteChange(ctx, adm, node)
	if err != nil {
		return nil, err
	}
	cluster, err := describeRegistrations(ctx, adm)
	if err != nil {
		return nil, err
	}
	nodes -= len(cluster.brokersOnly)
	// The quorum keeps an odd size, because an even one tolerates no more failures than the one below.
	wanted := min(nodes-1+nodes%2, maxVoters)
	switch {
	case slices.Contains(cluster.brokersOnly, node):
		return nil, WithMessage(kerr.InvalidRequest, fmt.Sprintf("node %d has process.roles=broker, so it cannot vote", node))
	case isVoter:
		return nil, WithMessage(kerr.DuplicateVoter, fmt.Sprintf("node %d is already a voter", node))
	case voters >= wanted:
		return nil, WithMessage(kerr.InvalidRequest,
			fmt.Sprintf("%d of %d nodes are voters, and another would not improve fault tolerance", voters, nodes))
	}
	return &VoteChange{node, ResultPlanned}, nil
}

// PlanRemoveVoter is the dry run of RemoveVoter. It rejects every observer, although the real request is a no-op for one
// that an operator has demoted: the protocol does not tell the two apart.
func PlanRemoveVoter(ctx context.Context, adm Client, node int32) (*VoteChange, error) {
	isVoter, voters, _, err := checkVoteChange(ctx, adm, node)
	switch {
	case err != nil:
		return nil, err
	case !isVoter:
		return nil, WithMessage(kerr.VoterNotFound, fmt.Sprintf("node %d is not a voter", node))
	case voters == 1:
		return nil, WithMessage(kerr.InvalidRequest, fmt.Sprintf("node %d is the last voter", node))
	}
	return &VoteChange{node, ResultPlanned}, nil
}

// checkVoteChange returns whether node votes, and the numbers of voters and of all nodes in the metadata quorum. It fails
// if the node is not among them, or if the client may not change the quorum.
func checkVoteChange(ctx context.Context, adm Client, node int32) (isVoter bool, voters, nodes int, err error) {
	quorum, err := DescribeVoters(ctx, adm)
	if err != nil {
		return false, 0, 0, err
	}
	at := slices.IndexFunc(quorum, func(n QuorumNode) bool { return n.Node == node })
	if at < 0 {
		return false, 0, 0, notQuorumMemberError(node)
	}
	for _, n := range quorum {
		if n.Role != RoleObserver {
			voters++
		}
	}
	return quorum[at].Role != RoleObserver, voters, len(quorum), CheckAlterCluster(ctx, adm)
}

// PlanNodeRemoval is the dry run of RemoveNode.
func PlanNodeRemoval(ctx context.Context, adm Client, node int32, force bool) (*NodeRemoval, error) {
	removal, err := describeRemoval(ctx, adm, node, force)
	if err != nil {
		return nil, err
	}
	removal.Result = ResultPlanned
	if err := CheckAlterCluster(ctx, adm); err != nil {
		return nil, err
	}
	cluster, err := DescribeCluster(ctx, adm)
	if err != nil {
		return nil, err
	}
	isBroker := slices.ContainsFunc(cluster.Brokers, func(b Broker) bool { return b.ID == node })
	inQuorum := cluster.Quorum != nil && slices.Contains(slices.Concat(cluster.Quorum.Voters, cluster.Quorum.Observers), node)
	if !isBroker && !inQuorum {
		return nil, WithMessage(kerr.BrokerIDNotRegistered, fmt.Sprintf("the cluster has no node %d", node))
	}
	return removal, cluster.checkStopped(node)
}

// CheckAbort is the dry run of Abort. It fails if the client may not write markers, or if the partition has seen a later
// epoch of the producer or of its coordinator.
func (t *Aborted) CheckAbort(ctx context.Context, adm Client) error {
	name := PartitionName(t.Topic, t.Partition)
	allowed, err := clusterOperations(ctx, adm)
	if err == nil && !allowed.allows(kmsg.ACLOperationClusterAction) {
		err = allowed.check(kmsg.ACLOperationAlter, kerr.ClusterAuthorizationFailed)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	responses, err := DescribeProducers(ctx, adm, map[string][]int32{t.Topic: {t.Partition}}, -1)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	for _, r := range responses {
		if r.Err != nil && !errors.Is(r.Err, kerr.TopicAuthorizationFailed) { // the marker does not need READ
			return r.Failure()
		}
		for _, p := range r.Producers {
			switch {
			case p.ProducerID != t.ProducerID:
			case p.ProducerEpoch > int32(t.ProducerEpoch):
				return fmt.Errorf("%s: %w", name, kerr.InvalidProducerEpoch)
			case p.CoordinatorEpoch > t.CoordinatorEpoch:
				return fmt.Errorf("%s: %w", name, kerr.TransactionCoordinatorFenced)
			}
		}
	}
	return nil
}
