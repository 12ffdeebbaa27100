package restore

import (
	"context"
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/registry"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/failure"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
)

// planSettings chooses the ACLs, quotas and group configs to restore, and notes what is left to the operator.
func (p *plan) planSettings() {
	isOwn := p.isOwnBackup()
	c := p.checkpoint
	if !p.restoresAll() {
		// A topic that returns to its own cluster under its old name is still covered by that cluster's ACLs.
		mayLackACLs := !isOwn || slices.ContainsFunc(p.targets, func(t *target) bool { return t.Name != t.SourceName })
		if len(c.ACLs) > 0 && mayLackACLs {
			p.note("ACLs are restored only with --all, so check that this cluster's ACLs give the right users access to the restored topics")
		}
		hasSchemas := slices.ContainsFunc(c.Topics, func(t *archive.Topic) bool { return t.Name == registry.Topic })
		if hasSchemas && !isOwn && !slices.Contains(p.req.Topics, registry.Topic) {
			p.note("records that use a schema can be decoded only with the original schema IDs, "+
				"which are in the backup's topic %s; this command does not restore that topic", registry.Topic)
		}
		return
	}

	// Deleting a topic deletes no ACL or quota. If this cluster has had those of the backup, an operator has removed the missing ones
	// on purpose.
	if isOwn || p.hasRestoredSettings() {
		p.note("this cluster's ACLs and quotas are not changed; %s prints the ACLs and quotas of the checkpoint", p.formatExportCommand())
		return
	}

	p.planACLs()
	for _, q := range c.Quotas {
		p.planSetting(q.Record())
	}
	for _, id := range slices.Sorted(maps.Keys(c.GroupConfigs)) {
		p.planGroupConfigs(id)
	}

	users := slices.DeleteFunc(slices.Clone(c.Users), func(name string) bool {
		const scramSHA256, scramSHA512 = 1, 2 // These are the codes of the mechanisms in KIP-554.
		return p.img.SCRAMCredential(name, scramSHA256) != nil || p.img.SCRAMCredential(name, scramSHA512) != nil
	})
	p.noteList("passwords are not in the backup; run `jocko user create` for these users", users)
	var configs []string
	for name, value := range c.ClusterConfigs {
		if p.img.Config(metadata.Resource{Type: metadata.BrokerResource})[name] != value {
			configs = append(configs, name+"="+value)
		}
	}
	p.noteList("these dynamic broker configs are not restored, because they may not suit this cluster", configs)
}

// noteList adds a note that ends with a list of names, unless that list is empty.
func (p *plan) noteList(text string, names []string) {
	if len(names) > 0 {
		p.note("%s: %s", text, health.Abbreviate(names, failure.MaxNames))
	}
}

// planACLs plans the ACLs on topics, groups and transactional IDs. The other ACLs grant administrative rights, and are only named in
// a note: restoring them could lock the operator out, or let another cluster's administrators manage this cluster.
func (p *plan) planACLs() {
	var denials, grants []acl.ACL
	for _, saved := range p.checkpoint.ACLs {
		switch a, err := saved.Parse(); {
		case err != nil:
			p.blockers.Add("ACL for "+saved.Principal, err.Error())
		case a.Permission == acl.Deny:
			denials = append(denials, a)
		default:
			grants = append(grants, a)
		}
	}

	slices.SortFunc(denials, acl.Compare) // The plan lists the ACLs in this order, for the operator to review.
	slices.SortFunc(grants, acl.Compare)

	// The denials are committed first, so that a restore that is interrupted never allows more than the checkpoint did.
	var administrators []string
	for _, a := range slices.Concat(denials, grants) {
		if p.img.ACLIndex().Contains(a) {
			continue
		}
		isAdministrative := a.Type != auth.Topic && a.Type != auth.Group && a.Type != auth.TransactionalID
		switch err := controller.CheckNewACL(p.img, a); {
		case isAdministrative:
			administrators = append(administrators, a.Principal)
		case err != nil:
			p.blockers.Add("ACL "+a.String(), protocol.Detail(err))
		default:
			p.planSetting(metadata.NewACLRecord(p.opts.NewID(), a))
		}
	}
	p.noteList("ACLs on the cluster, on users and on tokens are not restored (see "+p.formatExportCommand()+
		"); the backup has such ACLs for these principals", administrators)
}

func (p *plan) planGroupConfigs(id string) {
	configs := p.checkpoint.GroupConfigs[id]
	if err := config.CheckGroup(configs, p.opts.Config(p.img)); err != nil {
		p.notes.Add("group "+id, "the group's configs are not restored: "+err.Error())
		return
	}
	for name, value := range configs {
		p.planSetting(&protocol.ConfigRecord{ResourceType: metadata.GroupResource, ResourceName: id, Name: name, Value: &value})
	}
}

// planSetting adds a record to the plan, unless the cluster already has that setting.
func (p *plan) planSetting(r metadata.Record) {
	if hasSetting(p.img, r) {
		return
	}
	p.settings = append(p.settings, r)
	switch r := r.(type) {
	case *protocol.AccessControlEntryRecord:
		p.response.AclCount++
		p.response.Acls = append(p.response.Acls, metadata.ACLOf(r).String())
	case *protocol.ClientQuotaRecord:
		p.response.QuotaCount++
	}
}

// hasRestoredSettings reports whether an earlier request has restored the settings of the chosen backup. A request commits its settings
// before it begins its first topic, so any of its topics is evidence.
func (p *plan) hasRestoredSettings() bool {
	for t := range p.img.Topics() {
		if earlier := p.img.LastBegunRestore(t.ID); earlier != nil && earlier.BackupId == p.backupID && earlier.HasSettings {
			return true
		}
	}
	return false
}

// hasSetting reports whether a record would repeat or overwrite something.
func hasSetting(img *metadata.Image, r metadata.Record) (exists bool) {
	switch r := r.(type) {
	case *protocol.AccessControlEntryRecord:
		exists = img.ACLIndex().Contains(metadata.ACLOf(r))
	case *protocol.ClientQuotaRecord:
		_, exists = img.Quota(r.Entity, r.Key)
	case *protocol.ConfigRecord:
		_, exists = img.Config(metadata.Resource{Type: r.ResourceType, Name: r.ResourceName})[r.Name]
	}
	return exists
}

// restoreSettings commits the planned settings that the cluster still lacks. It logs the ACLs that exist afterwards, even
// after an error.
func (p *plan) restoreSettings(ctx context.Context) error {
	err := remotemeta.CommitEach(ctx, p.opts.Controller, p.settings, func(img *metadata.Image, r metadata.Record) []metadata.Record {
		if hasSetting(img, r) {
			return nil
		}
		return []metadata.Record{r}
	})
	img := p.opts.Store.Image()
	for _, r := range p.settings {
		if r, ok := r.(*protocol.AccessControlEntryRecord); ok && hasSetting(img, r) {
			p.opts.Changes.Info("ACL restored", "backup", p.backupID, "acl", metadata.ACLOf(r).String())
		}
	}
	return err
}
