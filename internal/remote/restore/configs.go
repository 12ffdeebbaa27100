package restore

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"strings"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/partition/topiccopy"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
)

// This file chooses the configs and the replication factor of each restored topic.

// readDefaults returns a broker's defaults of topic configs. A dedicated controller need not have those, so it requests them. The result
// is empty if no broker responds, and chooseConfigs then sets every default of the old cluster on the topics.
func (r *Restorer) readDefaults(ctx context.Context, img *metadata.Image) config.Map {
	if !img.IsDedicatedController(r.opts.Store.Self()) {
		return topiccopy.ListDefaults(r.opts.Config(img))
	}
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	defaults := make(config.Map)
	for b := range img.DataBrokers() {
		if b.Fenced {
			continue
		}
		resp, err := r.opts.Nodes.Call(ctx, b.ID, &protocol.InspectRestoreRequest{MetadataOffset: int64(img.Index()), IncludeDefaults: true})
		if err != nil {
			continue
		}
		for _, d := range resp.Message.(*protocol.InspectRestoreResponse).TopicDefaults {
			defaults[d.Name] = d.Value
		}
		if len(defaults) > 0 { // A broker of version 1.0.0 returns none.
			break
		}
	}
	return defaults
}

// chooseConfigs gives the topic the configs that it had, including the old cluster's defaults where this cluster has other
// ones. It lifts the retention limits unless the request has --original-retention, because old records would otherwise
// expire before the operator has seen them.
func (p *plan) chooseConfigs(t *target) {
	saved := t.version
	t.configs = make(config.Map)
	for name, value := range saved.Checkpoint.TopicDefaults {
		if value != p.defaults[name] {
			t.configs[name] = value
		}
	}
	maps.Copy(t.configs, saved.Topic.Configs)
	delete(t.configs, config.LeaderReplicationThrottledReplicas.Name) // Both throttles name the old cluster's brokers.
	delete(t.configs, config.FollowerReplicationThrottledReplicas.Name)
	maps.Copy(t.configs, p.listLocalConfigs(t))

	cleanupPolicy := cmp.Or(t.configs[config.CleanupPolicy.Name], p.defaults[config.CleanupPolicy.Name], "delete")
	if p.req.OriginalRetention || !strings.Contains(cleanupPolicy, "delete") {
		return
	}
	for _, name := range []string{config.RetentionMs.Name, config.RetentionBytes.Name, config.RetentionTopicBytes.Name, config.RetentionPercent.Name} {
		limit := cmp.Or(t.configs[name], p.defaults[name], "-1")
		if isUnlimited := strings.HasPrefix(limit, "-"); !isUnlimited {
			t.Retention = append(t.Retention, name+"="+limit)
		}
		t.configs[name] = "-1" // The plan knows the defaults of only one broker, and another broker may have a limit.
	}
}

// chooseTiering adapts the configs of a tiered topic, so that the topic can evict while it is restored, and need not fit on
// the disks.
func (p *plan) chooseTiering(t *target) {
	if config.RemoteStorageEnable.In(t.configs) && p.opts.Buckets.URL() == "" {
		delete(t.configs, config.RemoteStorageEnable.Name)
		p.notes.Add(t.Name, "the topic was tiered, but this cluster has no "+config.RemoteStorageURL.Name+
			", so all of the topic's records are restored to the brokers' disks")
	}
	configs := config.Inherited{Overrides: t.configs, Broker: p.opts.Config(p.img)}
	t.isTiered = config.WantsTier(configs)
	if !t.isTiered {
		return
	}
	p.notes.Add(t.Name, "the topic is tiered, so its restored records are uploaded to this cluster's bucket, and need not all fit on the disks")
	if config.RemoteLogCopyDisable.In(configs) {
		delete(t.configs, config.RemoteLogCopyDisable.Name)
		p.notes.Add(t.Name, config.RemoteLogCopyDisable.Name+" is not restored")
	}
	config.ResetIneffectiveLocalRetention(configs)
}

// listLocalConfigs returns the overrides that an operator has given the existing topic, which take precedence over the
// backup's. The overrides of a topic that was restored before do not count, because that restore chose them.
func (p *plan) listLocalConfigs(t *target) config.Map {
	if t.local == nil || t.mayReplace || p.img.LastBegunRestore(t.local.ID) != nil {
		return nil
	}
	return p.img.Config(remotemeta.TopicResource(t.Name))
}

// chooseReplicas keeps the topic's replication factor, as far as this cluster has enough brokers. A topic from another
// cluster gets at least this cluster's default, because its factor may have been low only for lack of brokers. An existing
// topic keeps its replicas.
func (p *plan) chooseReplicas(t *target) {
	original := t.version.Topic.ReplicationFactor
	t.replicas = original
	if !p.isOwnBackup() {
		t.replicas = max(original, p.defaultReplicas())
	}
	t.replicas = min(t.replicas, p.img.RemainingBrokerCount())
	if t.local != nil && !t.mayReplace {
		t.replicas = t.local.Partitions[0].EstablishedReplicas()
	}
	if t.replicas < original {
		p.notes.Add(t.Name, fmt.Sprintf("the topic is restored with replication factor %d instead of its original %d", t.replicas, original))
	}
}

func (p *plan) defaultReplicas() int {
	return config.ReplicationFactor(p.opts.Config(p.img), p.img.RemainingBrokerCount())
}
