package declared

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"go.yaml.in/yaml/v3"

	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

// Export returns the file that declares a cluster's resources, without internal topics and passwords. The file is valid
// despite an error, which names what it lacks: managed services often hide some kinds of resources.
//
// With patterns for topics, the file has only those topics, their subjects and their ACLs, and says so.
func Export(ctx context.Context, adm client.Client, registry *schemaregistry.Client, topicPatterns []string) (File, error) {
	f := File{Scope: Scope{OnlyTopics: topicPatterns}}
	var errs []error
	readSchemas := func(ctx context.Context, _ client.Client) error { return f.readSchemas(ctx, registry) }
	for _, section := range []struct {
		name string
		read func(context.Context, client.Client) error
	}{{"topics", f.readTopics}, {"schemas", readSchemas}, {"users", f.readUsers}, {"ACLs", f.readACLs}, {"quotas", f.readQuotas}} {
		if err := section.read(ctx, adm); err != nil {
			errs = append(errs, fmt.Errorf("not all %s were exported: %w", section.name, err))
		}
	}
	return f, errors.Join(errs...)
}

// ExportCheckpoint is like Export for a backup. It omits schemas, which a restore brings back as records, and replication factors,
// because the cluster may now be smaller. It fails only for ACLs that are ineffective, or unknown to this version.
func ExportCheckpoint(c *archive.Checkpoint) (File, error) {
	var f File
	for _, t := range c.Topics {
		if t.Name != registryTopic {
			f.Topics = append(f.Topics, Topic{Name: t.Name, Partitions: new(int32(len(t.Partitions))), Configs: t.Configs})
		}
	}
	for _, name := range c.Users {
		f.Users = append(f.Users, User{Name: name})
	}

	quotas := make(map[string]kadm.DescribedClientQuota)
	for _, r := range c.Quotas {
		var entity kadm.ClientQuotaEntity
		for _, e := range r.Entity {
			entity = append(entity, kadm.ClientQuotaEntityComponent{Type: e.Type, Name: e.Name})
		}
		values := append(quotas[entity.String()].Values, kadm.ClientQuotaValue{Key: r.Key, Value: r.Value})
		quotas[entity.String()] = kadm.DescribedClientQuota{Entity: entity, Values: values}
	}
	f.addQuotas(slices.Collect(maps.Values(quotas)))

	var acls []acl.ACL
	for _, saved := range c.ACLs {
		a, err := saved.Parse()
		if err != nil {
			return f, fmt.Errorf("ACL for %s: %w", saved.Principal, err)
		}
		acls = append(acls, a)
	}
	err := f.addACLs(acls)
	return f, err
}

func (f *File) readTopics(ctx context.Context, adm client.Client) error {
	topics, err := client.ListTopics(ctx, adm, "*", false)
	if err != nil {
		return err
	}
	topics = slices.DeleteFunc(topics, func(t client.TopicSummary) bool { return !f.hasTopic(t.Topic) })
	var names []string
	for _, t := range topics {
		names = append(names, t.Topic)
	}
	overrides, err := readOverrides(ctx, adm, names, nil)
	if err != nil {
		return err
	}
	for _, t := range topics {
		f.Topics = append(f.Topics, Topic{
			Name: t.Topic, Partitions: new(int32(t.Partitions)), Replicas: new(int16(t.Replicas)), Configs: overrides[t.Topic],
		})
	}
	for _, pattern := range f.OnlyTopics {
		if !slices.ContainsFunc(names, func(name string) bool { return client.MatchName(pattern, name) }) {
			err = errors.Join(err, fmt.Errorf("no topic matches %s", pattern))
		}
	}
	return err
}

func (f *File) readUsers(ctx context.Context, adm client.Client) error {
	if !f.isWholeCluster() {
		return nil
	}
	users, err := client.ListUsers(ctx, adm)
	for _, u := range users {
		f.Users = append(f.Users, User{Name: u.User})
	}
	return err
}

func (f *File) readACLs(ctx context.Context, adm client.Client) error {
	acls, err := client.DescribeACLs(ctx, adm, anyACL)
	if errors.Is(err, kerr.SecurityDisabled) {
		return nil
	}
	return errors.Join(err, f.addACLs(slices.DeleteFunc(acls, func(a acl.ACL) bool { return !f.hasACL(a) })))
}

func (f *File) addACLs(acls []acl.ACL) (err error) {
	entries := make(map[acl.ACL]int) // indexes in f.ACLs, by ACL without its operation
	for _, a := range acls {
		if reason := client.CheckCanMatch(a); reason != nil { // Parse would reject the whole file
			err = errors.Join(err, fmt.Errorf("%v is omitted, because it is ineffective: %w", a, reason))
			continue
		}
		operation := strings.ToLower(a.Operation.String())
		a.Operation = 0
		if _, ok := entries[a]; !ok {
			entries[a] = len(f.ACLs)
			f.ACLs = append(f.ACLs, newACLEntry(a))
		}
		entry := &f.ACLs[entries[a]]
		entry.Operations = append(entry.Operations, operation)
	}
	return err
}

// newACLEntry returns the entry of an ACL, without operations.
func newACLEntry(a acl.ACL) ACL {
	entry := ACL{Principal: a.Principal, Cluster: a.Type == auth.Cluster, Prefixed: a.Pattern == acl.Prefixed}
	if name := entry.resourceNames()[a.Type]; name != nil {
		*name = a.Name
	}
	if a.Permission == acl.Deny {
		entry.Permission = "deny"
	}
	if a.Host != acl.Wildcard {
		entry.Host = a.Host
	}
	return entry
}

func (f *File) readQuotas(ctx context.Context, adm client.Client) error {
	if !f.isWholeCluster() {
		return nil
	}
	described, err := adm.DescribeClientQuotas(ctx, false, nil)
	f.addQuotas(described)
	return err
}

func (f *File) addQuotas(described kadm.DescribedClientQuotas) {
	for _, d := range described {
		q := Quota{Limits: formatLimits(d.Values)}
		for _, c := range d.Entity {
			if name := q.entityNames()[c.Type]; name != nil {
				*name = *cmp.Or(c.Name, new(defaultEntity))
			}
		}
		f.Quotas = append(f.Quotas, q)
	}
	slices.SortFunc(f.Quotas, func(a, b Quota) int { return cmp.Compare(describeEntity(a.entity()), describeEntity(b.entity())) })
}

// Encode returns the file as YAML.
func (f *File) Encode() []byte {
	var text bytes.Buffer
	if len(f.Users) > 0 {
		text.WriteString("# Passwords cannot be exported. To create a user, add a line such as password: ${env:ALICE_PASSWORD}\n")
	}
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	if err := cmp.Or(encoder.Encode(f), encoder.Close()); err != nil {
		panic("BUG: a File cannot be encoded: " + err.Error())
	}
	return text.Bytes()
}
