package declared

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// Undeclared is what a cluster has within the scope of a file, and the file omits. It excludes what the cluster or a mirror has created.
type Undeclared struct {
	// Unread has the reason for each kind of resource that could not be listed, by Change.Kind.
	Unread map[string]error
	// ClusterDefaults has the topics' defaults that were changed for the whole cluster, as key=value. No file can declare those.
	ClusterDefaults []string

	topics, users []string
	configs       []Topic // of declared topics
	acls          []acl.ACL
	quotas        []kadm.DescribedClientQuota
	allACLs       []acl.ACL // including the declared ones
}

// FindUndeclared compares r with a cluster, and changes nothing. It sends one request for each kind of resource.
func FindUndeclared(ctx context.Context, adm client.Client, r *Resources, copies Copies) *Undeclared {
	u := &Undeclared{Unread: make(map[string]error)}
	u.Unread["topic"] = u.findTopics(ctx, adm, r, copies)
	u.Unread["acl"] = u.findACLs(ctx, adm, r, copies)
	if r.Scope.isWholeCluster() {
		u.Unread["user"] = u.findUsers(ctx, adm, r)
		u.Unread["quota"] = u.findQuotas(ctx, adm, r)
	}
	u.findClusterDefaults(ctx, adm)
	maps.DeleteFunc(u.Unread, func(_ string, err error) bool { return err == nil })
	return u
}

func (u *Undeclared) findClusterDefaults(ctx context.Context, adm client.Client) {
	cluster := []client.ConfigResource{{Kind: kmsg.ConfigResourceTypeBroker}}
	described, _ := client.DescribeConfigs(ctx, adm, cluster, nil, false) // they only add a note, so they need no permission
	for _, resource := range described {
		for _, c := range resource.Configs {
			if strings.HasPrefix(c.Key, "log.") && c.Value != nil {
				u.ClusterDefaults = append(u.ClusterDefaults, c.Key+"="+*c.Value)
			}
		}
	}
}

func (u *Undeclared) findTopics(ctx context.Context, adm client.Client, r *Resources, copies Copies) error {
	existing, err := client.ListTopics(ctx, adm, "*", false)
	if err != nil {
		return err
	}
	byName := make(map[string]Topic)
	for _, t := range r.Topics {
		byName[t.Name] = t
	}
	var declared []string
	for _, t := range existing {
		_, isDeclared := byName[t.Topic]
		switch {
		case copies.Restoring[t.Topic]:
		case isDeclared:
			declared = append(declared, t.Topic)
		case t.Topic == registryTopic, copies.Mirrored[t.Topic] != "":
		case r.Scope.hasTopic(t.Topic) && !matchesAny(r.Scope.IgnoredTopics, t.Topic):
			u.topics = append(u.topics, t.Topic)
		}
	}
	overrides, err := readOverrides(ctx, adm, declared, nil)
	for _, name := range declared {
		configs := overrides[name]
		maps.DeleteFunc(configs, func(key, _ string) bool {
			_, isDeclared := byName[name].Configs[key]
			isOfMove := strings.HasSuffix(key, ".throttled.replicas")
			return isDeclared || isOfMove || copies.Mirrored[name] != "" && config.FollowsSource(key)
		})
		if len(configs) > 0 {
			u.configs = append(u.configs, Topic{Name: name, Configs: configs})
		}
	}
	return err
}

func (u *Undeclared) findACLs(ctx context.Context, adm client.Client, r *Resources, copies Copies) (err error) {
	if u.allACLs, err = client.DescribeACLs(ctx, adm, anyACL); errors.Is(err, kerr.SecurityDisabled) {
		return nil
	}
	isDeclared := make(map[acl.ACL]bool)
	for _, a := range r.ACLs {
		isDeclared[a] = true
	}
	for _, a := range u.allACLs {
		mayBeCopy := a.Type == auth.Topic && a.Pattern == acl.Literal && copies.Mirrored[a.Name] != ""
		if !isDeclared[a] && !mayBeCopy && r.Scope.hasACL(a) {
			u.acls = append(u.acls, a)
		}
	}
	return err
}

func (u *Undeclared) findUsers(ctx context.Context, adm client.Client, r *Resources) error {
	isDeclared := make(map[string]bool)
	for _, user := range r.Users {
		isDeclared[user.Name] = true
	}
	existing, err := client.ListUsers(ctx, adm)
	for _, user := range existing {
		if !isDeclared[user.User] {
			u.users = append(u.users, user.User)
		}
	}
	return err
}

func (u *Undeclared) findQuotas(ctx context.Context, adm client.Client, r *Resources) error {
	declared := r.settings()
	existing, err := adm.DescribeClientQuotas(ctx, false, nil)
	for _, q := range existing {
		q.Values = slices.DeleteFunc(q.Values, func(v kadm.ClientQuotaValue) bool {
			_, isDeclared := declared[quotaSetting(kadm.AlterClientQuotaEntry{Entity: q.Entity}, v.Key)]
			return isDeclared
		})
		if len(q.Values) > 0 {
			u.quotas = append(u.quotas, q)
		}
	}
	slices.SortFunc(u.quotas, func(a, b kadm.DescribedClientQuota) int {
		return strings.Compare(describeEntity(a.Entity), describeEntity(b.Entity))
	})
	return err
}

// List returns the resources, with the action Leave. The result is not nil.
func (u *Undeclared) List() []Change {
	all := []Change{}
	for _, name := range u.topics {
		all = append(all, Change{Action: Leave, Kind: "topic", Name: name})
	}
	for _, t := range u.configs {
		all = append(all, describeExtraConfigs(Leave, t))
	}
	for _, name := range u.users {
		all = append(all, Change{Action: Leave, Kind: "user", Name: name})
	}
	for _, a := range u.acls {
		all = append(all, Change{Action: Leave, Kind: "acl", Name: a.String()})
	}
	for _, q := range u.quotas {
		all = append(all, describeExtraQuotas(Leave, q))
	}
	return all
}

// DescribeUnread returns a sentence for each kind of resource that could not be listed.
func (u *Undeclared) DescribeUnread() (texts []string) {
	plurals := map[string]string{"topic": "topics and configs", "acl": "ACLs", "user": "users", "quota": "quotas"}
	for _, kind := range slices.Sorted(maps.Keys(u.Unread)) {
		texts = append(texts, fmt.Sprintf("undeclared %s could not be listed: %s", plurals[kind], client.ErrorText(u.Unread[kind])))
	}
	return texts
}

func describeExtraConfigs(action string, t Topic) Change {
	return Change{Action: action, Kind: "config", Name: t.Name, Detail: describeValues(nil, t.Configs)}
}

func describeExtraQuotas(action string, q kadm.DescribedClientQuota) Change {
	return Change{Action: action, Kind: "quota", Name: describeEntity(q.Entity), Detail: describeValues(nil, formatLimits(q.Values))}
}
