package control

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/registry"
	"github.com/travisjeffery/jocko/internal/testing/localcluster"
	"github.com/travisjeffery/jocko/internal/testing/presence"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

// A baseline is the state to which Reset returns a cluster. It has no records and no groups.
type baseline struct {
	image   *metadata.Image
	schemas schemaregistry.Snapshot
}

// SetBaseline makes the current topics, configs, schemas, users, ACLs and quotas the state to which Reset returns. It fails if no
// broker is available, or when ctx ends.
func (a *API) SetBaseline(ctx context.Context) error {
	a.changeMu.Lock()
	defer a.changeMu.Unlock()
	img, err := a.latestImage()
	if err != nil {
		return err
	}
	next := baseline{image: img}
	if img.Topic(registry.Topic) != nil {
		err = a.pollBrokers(ctx, func(ctx context.Context, adm client.Client) error {
			configured, err := a.listConfiguredSubjects(ctx, adm)
			if err == nil {
				next.schemas, err = schemaregistry.ForCluster(adm).TakeSnapshot(ctx, configured)
			}
			return ignoreNoRegistry(err)
		})
	}
	if err == nil {
		a.baseline = next
	}
	return err
}

func ignoreNoRegistry(err error) error {
	if errors.Is(err, client.ErrNoRegistry) {
		return nil
	}
	return err
}

// DeleteTopic deletes a topic, and waits until the available brokers have noticed. It fails if the topic does not exist, if the
// brokers reject the deletion, or without a majority of the brokers.
func (a *API) DeleteTopic(ctx context.Context, name string) error {
	_, err := a.lookupTopic(name)
	if err := cmp.Or(err, a.checkMajority()); err != nil {
		return err
	}
	adm, err := a.connect(ctx)
	if err != nil {
		return err
	}
	defer adm.Close()
	if result, err := adm.DeleteTopic(ctx, name); err != nil {
		return fmt.Errorf("deleting topic %s: %w", name, client.WithMessage(err, result.ErrMessage))
	}
	return a.awaitMetadata(ctx)
}

// Reset returns the cluster to its baseline: it removes the fault rules, makes all brokers available, aborts open transactions,
// deletes all records and groups, and restores the topics, configs, schemas, users, ACLs and quotas.
//
// The clients that are still running must keep working, because tests share a cluster mostly in order to share an application. Such
// clients remember offsets, sequence numbers, leader epochs and schema IDs. Their topics are therefore emptied instead of being deleted
// or recreated, and their groups and the subjects of their topics are kept.
//
// Reset fails if the cluster has a mirror, if a broker cannot start, or when ctx ends. It may then be called again.
func (a *API) Reset(ctx context.Context) error {
	a.changeMu.Lock()
	defer a.changeMu.Unlock()
	a.opt.Faults.RemoveAll()
	if err := a.reviveBrokers(ctx); err != nil {
		return err
	}
	before, err := a.latestImage()
	if err != nil {
		return err
	}
	for mirror := range before.Mirrors() {
		return fmt.Errorf("a cluster with a mirror cannot be reset: delete the mirror %s first", mirror.Name)
	}
	clients := a.opt.Presence.AwaitRunning(ctx)
	r := reset{api: a, before: before, clients: clients, topicsInUse: findTopicsInUse(before, clients), groupsInUse: make(map[string]bool)}
	// Each step skips what is already done, so a later attempt continues where an earlier one has failed.
	err = a.pollBrokers(ctx, func(ctx context.Context, adm client.Client) error {
		for _, step := range []func(context.Context, client.Client) error{
			r.abortTransactions, r.deleteGroups, r.deleteTopics, r.createTopics, r.emptyTopicsInUse, r.restoreSettings, r.restoreSchemas,
		} {
			if err := step(ctx, adm); err != nil {
				return err
			}
		}
		return r.checkTopics()
	})
	if err != nil {
		return fmt.Errorf("resetting the cluster: %w", err)
	}
	inUse := slices.DeleteFunc(slices.Sorted(maps.Keys(r.topicsInUse)), func(name string) bool { return before.Topic(name) == nil })
	a.opt.Logger.Info("cluster was reset", "topics_of_running_clients", strings.Join(inUse, ","))
	return nil
}

// reviveBrokers starts, resumes and rejoins the brokers, and waits until all have caught up.
func (a *API) reviveBrokers(ctx context.Context) error {
	for _, b := range a.opt.Cluster.Brokers {
		// A broker can be in several of these states, and State returns the first.
		for _, remedy := range []struct {
			state  localcluster.State
			action string
		}{{localcluster.Stopped, "start"}, {localcluster.Paused, "resume"}, {localcluster.Isolated, "rejoin"}} {
			if b.State() != remedy.state {
				continue
			}
			if err := a.act(b, remedy.action); err != nil {
				return fmt.Errorf("broker %d: %w", b.ID, err)
			}
		}
	}
	return a.awaitStarting(ctx)
}

// reset holds the state of one call of Reset.
type reset struct {
	api         *API
	before      *metadata.Image // the metadata at the start of the call
	clients     presence.Clients
	topicsInUse map[string]bool // the names of the topics that a running client depends on
	groupsInUse map[string]bool // the IDs of the groups that have a running member
}

// findTopicsInUse returns the topics whose recreation could break a client.
func findTopicsInUse(img *metadata.Image, clients presence.Clients) map[string]bool {
	inUse := make(map[string]bool)
	for _, uses := range []map[presence.Use]bool{clients.Connected, clients.Missing} {
		for use := range uses {
			// librdkafka ignores a leader whose epoch is below the last one that it has seen, and a recreated topic starts at epoch 0.
			remembersEpoch := use.Kind == presence.ProducingUnsequenced && hasChangedLeader(img.Topic(use.Name))
			if use.Kind == presence.Consuming || use.Kind == presence.ProducingInSequence || remembersEpoch {
				inUse[use.Name] = true
			}
		}
	}
	return inUse
}

func hasChangedLeader(t *metadata.Topic) bool {
	return t != nil && slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return p.LeaderEpoch > 0 })
}

func (r *reset) abortTransactions(ctx context.Context, adm client.Client) error {
	if !r.api.hasTopic(metadata.TransactionTopic) {
		return nil
	}
	open, err := client.ListTransactions(ctx, adm, client.TransactionFilter{States: []string{"Ongoing"}, LongerThan: -1})
	if err != nil {
		return err
	}
	for _, t := range open {
		if err := (&client.Terminated{TransactionalID: t.TransactionalID}).Terminate(ctx, adm); err != nil {
			return err
		}
	}
	return r.api.awaitEndingTransactions(ctx) // a later marker would remain in a topic that is emptied
}

// deleteGroups deletes the groups that have no running member, and adds the topics of the other groups to topicsInUse.
func (r *reset) deleteGroups(ctx context.Context, adm client.Client) error {
	if !r.api.hasTopic("__consumer_offsets") {
		return nil
	}
	listed, err := client.ListGroups(ctx, adm, nil, nil)
	if err != nil || len(listed) == 0 {
		return err
	}
	var names, unused []string
	for _, g := range listed {
		names = append(names, g.Group)
	}
	groups, failed, err := client.LookupGroups(ctx, adm, names)
	if err := cmp.Or(err, client.JoinGroupErrors(names, failed)); err != nil {
		return err
	}
	for _, g := range groups {
		isInUse, err := r.removeAbsentMembers(ctx, adm, g)
		if err != nil {
			return err
		}
		if isInUse {
			r.groupsInUse[g.Group] = true
		}
		if !r.groupsInUse[g.Group] {
			unused = append(unused, g.Group)
		}
	}
	if len(unused) == 0 {
		return nil
	}
	const ifExists = true
	_, rejected := client.DeleteGroups(ctx, adm, unused, ifExists)
	return rejected
}

// removeAbsentMembers removes the members that are not connected, and reports whether any member may still be running. A missing
// member that is still running can join again, because its group and its committed offsets are kept.
func (r *reset) removeAbsentMembers(ctx context.Context, adm client.Client, g client.Group) (isInUse bool, _ error) {
	for _, m := range g.Members {
		membership := presence.Use{Kind: presence.Membership, Name: m.Member}
		isConnected, isMissing := r.clients.Connected[membership], r.clients.Missing[membership]
		if isConnected || isMissing {
			isInUse = true
			r.keepTopicsOf(m)
		}
		if isConnected {
			continue
		}
		if err := removeMember(ctx, adm, g.Group, m); err != nil {
			return false, fmt.Errorf("removing the member %s from the group %s: %w", m.Member, g.Group, err)
		}
	}
	return isInUse, nil
}

func (r *reset) keepTopicsOf(m client.GroupMember) {
	for _, topic := range m.Topics {
		r.topicsInUse[topic] = true
	}
	for _, assigned := range m.Assignment {
		r.topicsInUse[assigned.Topic] = true
	}
}

// removeMember removes a member that has ended without leaving its group, as Kafka Streams and static members do. Otherwise the
// next test's consumer would wait for that member's session to time out.
func removeMember(ctx context.Context, adm client.Client, group string, m client.GroupMember) error {
	const leaveEpoch = -1
	switch m.Protocol {
	case client.GroupConsumer:
		req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		req.Group, req.MemberID, req.InstanceID, req.MemberEpoch = group, m.Member, m.Instance, leaveEpoch
		resp, err := req.RequestWith(ctx, adm.Wire)
		if err != nil {
			return err
		}
		return client.CodeError(resp.ErrorCode, resp.ErrorMessage)
	case client.GroupShare:
		req := kmsg.NewPtrShareGroupHeartbeatRequest()
		req.GroupID, req.MemberID, req.MemberEpoch = group, m.Member, leaveEpoch
		resp, err := req.RequestWith(ctx, adm.Wire)
		if err != nil {
			return err
		}
		return client.CodeError(resp.ErrorCode, resp.ErrorMessage)
	case client.GroupStreams:
		req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
		req.Group, req.MemberID, req.InstanceID, req.MemberEpoch = group, m.Member, m.Instance, leaveEpoch
		resp, err := req.RequestWith(ctx, adm.Wire)
		if err != nil {
			return err
		}
		return client.CodeError(resp.ErrorCode, resp.ErrorMessage)
	}
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group, req.Members = group, []kmsg.LeaveGroupRequestMember{{MemberID: m.Member, InstanceID: m.Instance}}
	resp, err := req.RequestWith(ctx, adm.Wire)
	if err != nil {
		return err
	}
	return client.CodeError(resp.ErrorCode, nil) // if the member stays, the deletion of its group reports that
}

// isSystemTopic reports whether a topic holds the state of a coordinator or of the registry, which other steps reset.
func isSystemTopic(name string) bool { return metadata.IsInternal(name) || name == registry.Topic }

// deleteTopics deletes every topic, except for those that are in use and those for which isAtBaseline holds. It writes the metadata
// records itself, so that delete.topic.enable does not apply.
func (r *reset) deleteTopics(ctx context.Context, _ client.Client) error {
	img, err := r.api.latestImage()
	if err != nil {
		return err
	}
	var unwanted []metadata.TopicID
	for t := range img.Topics() {
		if !isSystemTopic(t.Name) && !r.topicsInUse[t.Name] && !r.isAtBaseline(t) {
			unwanted = append(unwanted, t.ID)
		}
	}
	return r.api.updateMetadata(ctx, func(img *metadata.Image) (records []metadata.Record) {
		for _, id := range unwanted {
			if img.TopicByID(id) != nil {
				records = append(records, &protocol.RemoveTopicRecord{TopicId: id})
			}
		}
		return records
	})
}

// isAtBaseline reports whether a topic has the partitions and replicas of the baseline, and has never had a record.
func (r *reset) isAtBaseline(t *metadata.Topic) bool {
	wanted := r.api.baseline.image.Topic(t.Name)
	if wanted == nil || len(wanted.Partitions) != len(t.Partitions) {
		return false
	}
	for i, p := range t.Partitions {
		hasMoved := !slices.Equal(p.Replicas, wanted.Partitions[i].Replicas) || p.Leader != p.Replicas[0]
		if end, err := r.api.findLogEnd(t, int32(i)); hasMoved || err != nil || end > 0 {
			return false
		}
	}
	return true
}

// createTopics creates the missing topics of the baseline.
func (r *reset) createTopics(ctx context.Context, adm client.Client) error {
	base := r.api.baseline.image
	req := kmsg.NewPtrCreateTopicsRequest()
	var names []string
	for t := range base.Topics() {
		if !isSystemTopic(t.Name) && !r.api.hasTopic(t.Name) {
			names = append(names, t.Name)
			req.Topics = append(req.Topics, newTopicCreation(base, t))
		}
	}
	if len(names) == 0 {
		return nil
	}
	resp, err := req.RequestWith(ctx, adm.Wire)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		if err := client.CodeError(t.ErrorCode, t.ErrorMessage); err != nil {
			return fmt.Errorf("creating topic %s: %w", t.Topic, err)
		}
	}
	return r.api.awaitMetadata(ctx, names...)
}

func newTopicCreation(img *metadata.Image, t *metadata.Topic) kmsg.CreateTopicsRequestTopic {
	topic := kmsg.CreateTopicsRequestTopic{Topic: t.Name, NumPartitions: -1, ReplicationFactor: -1}
	for i, p := range t.Partitions {
		assignment := kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i)}
		for _, id := range p.Replicas {
			assignment.Replicas = append(assignment.Replicas, int32(id))
		}
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, assignment)
	}
	for key, value := range img.Config(metadata.Resource{Type: metadata.TopicResource, Name: t.Name}) {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	return topic
}

// emptyTopicsInUse deletes the records of the topics that are in use.
func (r *reset) emptyTopicsInUse(ctx context.Context, adm client.Client) error {
	img, err := r.api.latestImage()
	if err != nil {
		return err
	}
	var names []string
	ends := make(kadm.Offsets)
	for t := range img.Topics() {
		if isSystemTopic(t.Name) || !r.topicsInUse[t.Name] {
			continue
		}
		names = append(names, t.Name)
		for partition := range int32(len(t.Partitions)) {
			// Deleting only up to the high watermark would leave the records that are not replicated yet. With the log's end,
			// DeleteRecords fails until those are replicated, and the reset tries again.
			end, err := r.api.findLogEnd(t, partition)
			if err != nil {
				return fmt.Errorf("%s: %w", client.PartitionName(t.Name, partition), err)
			}
			ends.AddOffset(t.Name, partition, end, -1)
		}
	}
	if len(names) == 0 {
		return nil
	}
	// DeleteRecords rejects a topic that is only compacted. The step restoreSettings undoes this change.
	err = r.api.updateMetadata(ctx, func(img *metadata.Image) []metadata.Record { return allowDeletion(img, names) })
	if err := cmp.Or(err, r.api.awaitMetadata(ctx, names...)); err != nil {
		return err
	}
	deleted, err := adm.DeleteRecords(ctx, ends)
	if err := cmp.Or(err, deleted.Error()); err != nil {
		return fmt.Errorf("deleting the records of %s: %w", strings.Join(names, ", "), err)
	}
	return nil
}

func (r *reset) restoreSettings(ctx context.Context, _ client.Client) error {
	return r.api.updateMetadata(ctx, func(img *metadata.Image) []metadata.Record {
		base := r.api.baseline.image
		return slices.Concat(restoreConfigs(img, base, r.before), restoreSecurity(img, base))
	})
}

func (r *reset) restoreSchemas(ctx context.Context, adm client.Client) error {
	wanted := r.api.baseline.schemas
	if !r.api.hasTopic(registry.Topic) && wanted.IsZero() {
		return nil
	}
	configured, err := r.api.listConfiguredSubjects(ctx, adm)
	if err != nil {
		return err
	}
	// A running serializer does not register its schema a second time, so Produce would no longer find the topic's schema.
	isInUse := func(subject string) bool { return r.topicsInUse[schemaregistry.TopicOf(subject)] }
	return ignoreNoRegistry(schemaregistry.ForCluster(adm).RestoreSnapshot(ctx, wanted, configured, isInUse))
}

// listConfiguredSubjects returns the subjects that have their own compatibility level or mode. It reads the registry's topic, because
// the registry's API does not list a subject that has no version.
func (a *API) listConfiguredSubjects(ctx context.Context, adm client.Client) (subjects []string, _ error) {
	t, err := a.lookupTopic(registry.Topic)
	if err != nil {
		return nil, nil // the registry was never used
	}
	var reader topicReader
	if err := a.readTopic(ctx, adm, t, &reader); err != nil {
		return nil, err
	}
	type recordKey struct {
		Type    string `json:"keytype"`
		Subject string `json:"subject"`
	}
	isSet := make(map[recordKey]bool)
	for _, record := range reader.mergePartitions() {
		var key recordKey
		if json.Unmarshal(record.Key, &key) == nil && (key.Type == "CONFIG" || key.Type == "MODE") {
			isSet[key] = len(record.Value) > 0
		}
	}
	for key := range isSet {
		if isSet[key] {
			subjects = append(subjects, key.Subject)
		}
	}
	return subjects, nil
}

// checkTopics fails if a client has caused a topic of the baseline to be created automatically, with other partitions, between the
// steps deleteTopics and createTopics.
func (r *reset) checkTopics() error {
	for wanted := range r.api.baseline.image.Topics() {
		if isSystemTopic(wanted.Name) || r.topicsInUse[wanted.Name] {
			continue
		}
		t, err := r.api.lookupTopic(wanted.Name)
		if err != nil {
			return err
		}
		if len(t.Partitions) != len(wanted.Partitions) {
			return fmt.Errorf("a client has created the topic %s during the reset", t.Name)
		}
	}
	return nil
}

// updateMetadata commits the records that decide returns for the controller's latest image, and waits until all available brokers
// have applied them.
func (a *API) updateMetadata(ctx context.Context, decide func(*metadata.Image) []metadata.Record) error {
	nodes, err := a.opt.Cluster.AvailableNodes()
	if err != nil {
		return err
	}
	for _, n := range nodes {
		if !n.IsController() {
			continue
		}
		err := n.UpdateForTest(ctx, func(img *metadata.Image) ([]metadata.Record, error) { return decide(img), nil })
		if err != nil {
			return fmt.Errorf("changing the metadata: %w", err)
		}
		return a.awaitMetadata(ctx)
	}
	return errors.New("the brokers have not elected a controller")
}
