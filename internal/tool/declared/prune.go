package declared

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// AddRemovals plans the removal of undeclared configs, ACLs and quotas, and takes those out of u. It removes no topic and no user, and none
// of a kind for which r has no section. It fails if it cannot tell what to remove, or who the operator is.
func (p *Plan) AddRemovals(ctx context.Context, r *Resources, u *Undeclared) error {
	// The removals follow the other changes, so that no client lacks both its old and its new ACL. Passwords stay last; see Plan.add.
	firstUser := slices.IndexFunc(p.batches, func(b batch) bool { return b.changes[0].Kind == "user" })
	if firstUser >= 0 {
		users := slices.Clone(p.batches[firstUser:])
		p.batches = p.batches[:firstUser]
		defer func() { p.batches = append(p.batches, users...) }()
	}
	for kind, isPruned := range map[string]bool{"topic": true, "acl": r.hasACLSection, "quota": r.hasQuotaSection} {
		if err := u.Unread[kind]; isPruned && err != nil {
			return fmt.Errorf("cannot list what to prune: %w", err)
		}
	}
	p.removeConfigs(ctx, r, u)
	if r.hasQuotaSection {
		p.removeQuotas(u)
	} else if len(u.quotas) > 0 {
		p.Notes = append(p.Notes, "no quota is pruned, because no file has a quota: to remove all, write quotas: []")
	}
	if r.hasACLSection {
		return p.removeACLs(ctx, u)
	}
	if len(u.acls) > 0 {
		p.Notes = append(p.Notes, "no ACL is pruned, because no file has an ACL: to remove all, write acls: []")
	}
	return nil
}

func (p *Plan) removeConfigs(ctx context.Context, r *Resources, u *Undeclared) {
	// A removal is judged together with the file's values, because a new cleanup policy can make the default retention apply.
	declared := make(map[string]map[string]string)
	for _, t := range r.Topics {
		declared[t.Name] = t.Configs
	}
	changes := make(map[string][]client.ConfigChange)
	for _, t := range u.configs {
		changes[t.Name] = client.ConfigChanges(declared[t.Name], slices.Sorted(maps.Keys(t.Configs)))
	}
	warnings := client.PredictDeletions(ctx, p.adm, changes)
	addBatches(p, u.configs, batchSize, func(t Topic) Change {
		c := describeExtraConfigs(Remove, t)
		c.Warning = warnings[t.Name]
		return c
	}, func(ctx context.Context, topics []Topic, validateOnly bool) (map[string]error, error) {
		return p.alterTopicConfigs(ctx, topics, kmsg.IncrementalAlterConfigOpDelete, validateOnly)
	})
	u.configs = nil
}

func (p *Plan) removeQuotas(u *Undeclared) {
	describe := func(q kadm.DescribedClientQuota) Change { return describeExtraQuotas(Remove, q) }
	addBatches(p, u.quotas, batchSize, describe, func(ctx context.Context, quotas []kadm.DescribedClientQuota, validateOnly bool) (map[string]error, error) {
		entries := make([]kadm.AlterClientQuotaEntry, len(quotas))
		for i, q := range quotas {
			entries[i].Entity = q.Entity
			for _, v := range q.Values {
				entries[i].Ops = append(entries[i].Ops, kadm.AlterClientQuotaOp{Key: v.Key, Remove: true})
			}
		}
		return p.setQuotas(ctx, entries, validateOnly)
	})
	u.quotas = nil
}

func (p *Plan) removeACLs(ctx context.Context, u *Undeclared) error {
	if len(u.acls) == 0 {
		return nil
	}
	operator, err := client.DescribePrincipal(ctx, p.adm)
	if err != nil {
		return fmt.Errorf("cannot find out which ACLs this command needs: %w", err)
	}
	authorizer, _, err := client.DescribeAuthorizer(ctx, p.adm) // if its settings are hidden, the operator counts as no super user
	if err != nil {
		return fmt.Errorf("cannot find out which ACLs this command needs: %w", err)
	}
	isNeeded := findNeededACLs(u.allACLs, operator, slices.Contains(authorizer.SuperUsers, auth.ParsePrincipal(operator)))
	removed := slices.DeleteFunc(slices.Clone(u.acls), isNeeded)
	u.acls = slices.DeleteFunc(u.acls, func(a acl.ACL) bool { return !isNeeded(a) })
	if len(u.acls) > 0 {
		p.Notes = append(p.Notes, fmt.Sprintf("kept %s that your own access may depend on: declare them, or run `jocko acl delete`",
			client.Plural(int64(len(u.acls)), "undeclared ACL")))
	}
	var warning string
	if authorizer.AllowIfNoACL {
		warning = "allow.everyone.if.no.acl.found opens a resource to every user when its last ACL is removed"
	}
	// If only some ACLs are removed, the rest must not allow more than before or after.
	slices.SortStableFunc(removed, func(a, b acl.ACL) int { return cmp.Compare(b.Permission, a.Permission) })
	describe := func(a acl.ACL) Change { return Change{Action: Remove, Kind: "acl", Name: a.String(), Warning: warning} }
	addBatches(p, removed, batchSize, describe, func(ctx context.Context, acls []acl.ACL, validateOnly bool) (map[string]error, error) {
		if validateOnly {
			return nil, client.CheckAlterCluster(ctx, p.adm)
		}
		filters := make([]acl.Filter, len(acls))
		for i, a := range acls {
			filters[i] = acl.Filter{
				Type: a.Type, Name: &a.Name, Pattern: a.Pattern, Principal: &a.Principal, Host: &a.Host, Operation: a.Operation, Permission: a.Permission,
			}
		}
		_, err := client.DeleteACLs(ctx, p.adm, filters...)
		return nil, err
	})
	return nil
}

// findNeededACLs returns a function that reports whether the operator may be locked out without an ACL. operator is "" if the cluster does
// not say who that is. Every principal that administers the cluster then counts, and so do Kafka's brokers.
//
// No client knows its groups, so every group that administers the cluster counts too. An ACL for all users counts if it administers
// the cluster, and otherwise unless the operator is a super user or has the same permission by name.
func findNeededACLs(all []acl.ACL, operator string, isSuperUser bool) func(acl.ACL) bool {
	administers := func(a acl.ACL) bool {
		isBrokers := operator == "" && a.Operation == auth.ClusterAction
		return a.Permission == acl.Allow && a.Type == auth.Cluster && (a.Operation == auth.Alter || a.Operation == auth.All || isBrokers)
	}
	const allUsers = "User:" + acl.Wildcard
	mayBeOperator := map[string]bool{operator: true}
	for _, a := range all {
		if administers(a) && a.Principal != allUsers && (operator == "" || !strings.HasPrefix(a.Principal, "User:")) {
			mayBeOperator[a.Principal] = true
		}
	}
	own := slices.DeleteFunc(slices.Clone(all), func(a acl.ACL) bool { return a.Permission != acl.Allow || !mayBeOperator[a.Principal] })
	return func(a acl.ACL) bool {
		if a.Principal != allUsers || a.Permission != acl.Allow {
			return a.Permission == acl.Allow && mayBeOperator[a.Principal]
		}
		return administers(a) || !isSuperUser && !slices.ContainsFunc(own, func(other acl.ACL) bool { return includes(other, a) })
	}
}

// includes reports whether an ACL evidently allows all that another does, apart from the principal.
func includes(a, other acl.ACL) bool {
	hasResource := a.Pattern == acl.Literal && a.Name == acl.Wildcard || a.Pattern == other.Pattern && a.Name == other.Name
	hasOperation := a.Operation == auth.All || a.Operation == other.Operation
	return a.Type == other.Type && hasResource && hasOperation && (a.Host == acl.Wildcard || a.Host == other.Host)
}
