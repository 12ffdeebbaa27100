package mirror

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/base/redact"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/partition/topiccopy"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// maxListed is the number of names in a note that an operator has to act on.
const maxListed = 100

// A planner finds out what a new mirror would copy. It changes nothing.
type planner struct {
	*link
	set    *settings
	view   *sourceView
	img    *metadata.Image
	topics []string
	response
}

func (l *link) plan(ctx context.Context, set *settings, view *sourceView) *response {
	p := &planner{link: l, set: set, view: view, img: l.Store.Image()}
	p.topics = set.selectTopics(p.img, view)
	p.Plan.SourceClusterId = view.clusterID
	p.checkSelection()
	copies := p.planTopics(ctx, set, view)
	p.checkTopics(ctx, copies)
	p.measureTopics(ctx, copies)
	p.checkSpace(ctx)
	p.checkGroups(ctx)
	p.checkACLs(ctx, set.listCopied(p.img, copies))
	p.checkUsers(ctx)
	p.checkQuotas(ctx)
	p.checkTiered(copies)
	return &p.response
}

func (p *planner) note(format string, args ...any) {
	p.Notes = append(p.Notes, fmt.Sprintf(format, args...))
}

// noteList does nothing for an empty list.
func (p *planner) noteList(text string, names []string) {
	if len(names) > 0 {
		p.note("%s: %s", text, health.Abbreviate(names, maxListed))
	}
}

func (p *planner) block(err error) {
	if err != nil {
		p.Blockers = append(p.Blockers, err.Error())
	}
}

func (p *planner) checkSelection() {
	all := sortedKeys(p.view.topics)
	for _, re := range slices.Concat(p.set.topics.include, p.set.topics.exclude) {
		if !slices.ContainsFunc(all, func(name string) bool { return matchesWhole(re, name) }) {
			p.note("%q matches no topic; a pattern is a regular expression for the whole name, such as 'orders.*'", re)
		}
	}
	reserved := slices.DeleteFunc(all, func(name string) bool {
		return metadata.IsInternal(name) || !p.set.topics.selects(name) || !p.set.isReserved(name)
	})
	p.noteList("these topics begin with __, and are copied only if an --include pattern that also begins with __ matches them", reserved)
	if p.set.omitsSchemas(p.img, p.view) {
		p.note("the source's schemas are not copied, so consumers need the source's registry for any record that has a schema; "+
			"--include %s copies them", schemasTopic)
	}
	if p.set.ConfigFile != "" || len(p.topics) == 0 {
		p.note("the source hides the topics on which the mirror's user lacks DESCRIBE, so check that no topic is missing from the list")
	}
	if len(p.set.Bootstrap) == 1 && len(p.view.brokers) > 1 {
		p.note("give --from the addresses of several brokers; otherwise a Jocko node that "+
			"restarts cannot connect to the source while %s is down", p.set.Bootstrap[0])
	}
}

func (p *planner) checkTopics(ctx context.Context, copies []*topicCopy) {
	blockers := health.Findings{}
	notes := health.Findings{}
	for chunk := range slices.Chunk(copies, maxConcurrency) {
		rejections := make([]error, len(chunk))
		err := p.Controller.UpdateMirrors(ctx, func(img *metadata.Image) ([]metadata.Record, error) {
			for i, c := range chunk {
				rejections[i] = c.err
				if c.err == nil {
					_, rejections[i] = p.decideTopic(img, c)
				}
			}
			return nil, nil
		})
		if err != nil {
			p.block(err)
			return
		}
		for i, c := range chunk {
			if rejections[i] != nil {
				blockers.Add(c.name, rejections[i].Error())
			} else if c.local != nil {
				notes.Add(c.name, "the existing local topic becomes the copy, and is then read-only")
			}
			for _, name := range c.dropped {
				notes.Add(c.name, "the config "+name+" is not copied")
			}
		}
	}
	for _, name := range p.listUnreadable(ctx) {
		blockers.Add(name, errReadDenied.Error())
	}
	p.Blockers = append(p.Blockers, blockers.Lines()...)
	p.Notes = append(p.Notes, notes.Lines()...)
}

// listUnreadable returns the selected topics whose authorized operations (KIP-430) are known, and lack READ.
func (p *planner) listUnreadable(ctx context.Context) (names []string) {
	req := kmsg.NewPtrMetadataRequest()
	req.IncludeTopicAuthorizedOperations = true
	resp, err := req.RequestWith(ctx, p.view.client)
	if err != nil {
		p.block(explainConnection(p.set.MirrorRecord, err))
		return nil
	}
	for _, t := range resp.Topics {
		if t.Topic != nil && t.AuthorizedOperations > 0 && t.AuthorizedOperations&(1<<kmsg.ACLOperationRead) == 0 && p.set.selectsTopic(p.img, *t.Topic) {
			names = append(names, *t.Topic)
		}
	}
	return names
}

func (p *planner) measureTopics(ctx context.Context, copies []*topicCopy) {
	sizes := make(map[protocol.TopicPartition]int64)
	dirs, _ := kadm.NewClient(p.view.client).DescribeAllLogDirs(ctx, nil) // other brokers have replicas too
	dirs.Each(func(d kadm.DescribedLogDir) {
		d.Topics.Each(func(replica kadm.DescribedLogDirPartition) {
			tp := protocol.TopicPartition{Topic: replica.Topic, Partition: replica.Partition}
			sizes[tp] = max(sizes[tp], replica.Size)
		})
	})
	source := listBounds(ctx, p.view.client, p.view.listPartitions(p.topics))
	factor := int64(config.ReplicationFactor(p.Config(p.img), p.img.RemainingBrokerCount()))
	evicting := make(map[string]bool)
	for _, c := range copies {
		c.willEvict = config.WantsTier(config.Inherited{Overrides: c.configs, Broker: p.Config(p.img)})
		if c.willEvict {
			evicting[c.name] = true
		}
	}
	p.noteList("these topics use tiered storage in this cluster, so they need not fit on the disks", sortedKeys(evicting))
	var weaker []string
	for _, name := range p.topics {
		t := protocol.MirrorPlanTopic{Name: name, PartitionCount: int32(len(p.view.topics[name].Partitions))}
		for _, tp := range p.view.listPartitions([]string{name}) {
			t.Records += source[tp].countMissing(0)
			t.Bytes += sizes[tp]
		}
		if (p.img.Topic(name) == nil || !p.set.Adopt) && !evicting[name] {
			p.Plan.RequiredBytes += t.Bytes * factor
		}
		if len(sizes) == 0 {
			t.Bytes = -1
		}
		if t.PartitionCount > 0 && len(p.view.topics[name].Partitions[0].Replicas) > int(factor) {
			weaker = append(weaker, name)
		}
		p.Plan.Topics = append(p.Plan.Topics, t)
	}
	if len(weaker) > 0 {
		p.note("%s: the copy gets this cluster's default replication factor, %d, which is lower than the source's", health.Abbreviate(weaker, 8), factor)
	}
	if len(sizes) == 0 && len(p.topics) > 0 {
		p.Plan.RequiredBytes = -1
		p.note("the source does not report the sizes of its topics; for that, the mirror's user needs DESCRIBE on the source cluster")
	}
}

func (p *planner) checkSpace(ctx context.Context) {
	var err error
	if p.Plan.AvailableBytes, err = topiccopy.MeasureSpace(ctx, p.img, p.Nodes, topiccopy.WholeLimit); err != nil {
		p.note("%v", err)
		return
	}
	if p.Plan.RequiredBytes > p.Plan.AvailableBytes {
		p.block(fmt.Errorf("the copy does not fit: its replicas need %s, and the brokers can accept %s",
			config.HumanBytes(p.Plan.RequiredBytes), config.HumanBytes(p.Plan.AvailableBytes)))
	}
}

// checkTiered marks the sizes of tiered topics as unknown, because Kafka reports only their local part. The total stays if that
// part alone does not fit.
func (p *planner) checkTiered(copies []*topicCopy) {
	tiered := make(map[string]bool)
	var local []string
	for _, c := range copies {
		tiered[c.name] = c.isTiered
		if c.isTiered && !c.willEvict {
			local = append(local, c.name)
		}
	}
	for i, t := range p.Plan.Topics {
		if tiered[t.Name] {
			p.Plan.Topics[i].Bytes = -1
		}
	}
	if len(local) > 0 && (p.Plan.AvailableBytes < 0 || p.Plan.RequiredBytes <= p.Plan.AvailableBytes) {
		p.Plan.RequiredBytes = -1
	}
	p.noteList("these topics use tiered storage in the source, which does not report their full size; "+
		"all of their records are copied to this cluster's disks", slices.Sorted(slices.Values(local)))
}

func (p *planner) checkGroups(ctx context.Context) {
	groups, err := readGroups(ctx, p.set, p.view, p.topics, nil)
	p.block(err)
	p.Plan.GroupCount = int32(len(groups))
	shareGroups := slices.DeleteFunc(sortedKeys(groups), func(id string) bool { return !groups[id].isShare })
	p.noteList("the start offsets of these share groups are copied, but not their configs, such as share.isolation.level", shareGroups)
	if p.Plan.RequiredBytes < 0 {
		p.note("if the mirror's user lacks DESCRIBE on the source cluster, " +
			"the source also hides the groups that this user may not describe, and their offsets are not copied")
	}
}

func (p *planner) checkACLs(ctx context.Context, topics []string) {
	source, err := readACLs(ctx, p.set, p.view)
	p.block(err)
	plan, err := p.set.planACLs(p.img, p.view, source, topics)
	p.block(err)
	p.Plan.AclCount = int32(len(plan.changes))
	var principals []string
	for a := range source {
		if !isPortable(a.Type) {
			principals = append(principals, a.Principal)
		}
	}
	p.noteList("ACLs on the cluster, on users and on tokens are not copied; create the ones that these principals need in this cluster", principals)
	p.noteList("wildcard or prefixed ACLs of these principals also match topics that are not "+
		"mirrored, so each is copied as one ACL per mirrored topic", plan.narrowed)
	if local := p.inspectAuthorizer(ctx); local.HasAuthorizer {
		p.checkDefaultAccess(ctx, local.DeniesByDefault)
	} else if source != nil {
		p.note("this cluster has no authorizer, so anyone can read the copies: ACLs take effect once %s is set", config.AuthorizerClassName.Name)
	}
}

// checkDefaultAccess compares how the clusters treat a resource without ACLs.
func (p *planner) checkDefaultAccess(ctx context.Context, denies bool) {
	effect := "anyone can use the topics and groups that have no ACLs"
	if denies {
		effect = "clients are denied the topics and groups that have no ACLs"
	}
	ours := fmt.Sprintf("%s is %t here, so %s", config.AllowEveryoneIfNoACLFound.Name, !denies, effect)
	theirs, isHidden, err := p.readAuthorizerConfigs(ctx)
	switch {
	case err != nil:
		p.note("%s; check that the source has the same value, because the mirror cannot read the source's configs: %v", ours, redact.Error(err))
	case !config.HasAuthorizer(theirs):
		if denies {
			p.note("%s, but the source has no authorizer", ours)
		}
	case isHidden:
		p.note("%s; check that the source has the same value, because the source sets the config but hides its value", ours)
	case config.AllowEveryoneIfNoACLFound.In(theirs) == denies:
		p.note("%s, but the config is %t in the source", ours, denies)
	}
}

// readAuthorizerConfigs reads them from one broker. Apache Kafka shows only whether allow.everyone.if.no.acl.found is set.
func (p *planner) readAuthorizerConfigs(ctx context.Context) (configs config.Map, isHidden bool, err error) {
	if len(p.view.brokers) == 0 {
		return nil, false, kerr.BrokerNotAvailable
	}
	described, err := kadm.NewClient(p.view.client).DescribeBrokerConfigs(ctx, p.view.brokers[0].NodeID)
	configs = make(config.Map)
	for _, broker := range described {
		err = cmp.Or(err, broker.Err)
		for _, e := range broker.Configs {
			isHidden = isHidden || e.Key == config.AllowEveryoneIfNoACLFound.Name && e.Sensitive
			if e.Value != nil {
				configs[e.Key] = *e.Value
			}
		}
	}
	return configs, isHidden, err
}

func (p *planner) checkUsers(ctx context.Context) {
	users, err := kadm.NewClient(p.view.client).DescribeUserSCRAMs(ctx)
	if err != nil {
		p.note("SCRAM users are not copied, and the source does not list them: %v", redact.Error(err))
		return
	}
	for c := range p.img.SCRAMCredentials() {
		delete(users, c.Name)
	}
	p.noteList("SCRAM users cannot be copied; run `jocko user create` for these users before the promotion", sortedKeys(users))
}

func (p *planner) checkQuotas(ctx context.Context) {
	quotas, err := kadm.NewClient(p.view.client).DescribeClientQuotas(ctx, false, nil)
	if err != nil {
		p.note("quotas are not copied, and the source does not list them; for that, the mirror's user needs DESCRIBE_CONFIGS on the source cluster")
	}
	var entities []string
	for _, q := range quotas {
		entities = append(entities, strings.Trim(q.Entity.String(), "{}"))
	}
	p.noteList("quotas are not copied", entities)
}
