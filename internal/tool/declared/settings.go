package declared

import (
	"context"
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/travisjeffery/jocko/internal/security/auth/acl"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

// A setting is the smallest part of a file that can change by itself, such as one config of a topic. Clusters store the keys
// and digests of settings. If a version computed them differently, its first start would apply the whole file again.
type setting struct {
	kind, name string // as in a Change
	field      string
}

// The fields other than the keys of configs and quotas, and the digests of schemas.
const (
	existenceField     = ""
	listEntryField     = "list entry" // all of an entry of KAFKA_CREATE_TOPICS
	partitionsField    = "partitions"
	passwordField      = "password"
	compatibilityField = "compatibility"
)

func (s setting) key() string { return digest(s.kind, s.name, s.field) }

const digestBytes = 16

func digest(parts ...string) string {
	hash := sha256.New()
	for _, part := range parts {
		fmt.Fprintf(hash, "%d:%s", len(part), part)
	}
	return base64.RawStdEncoding.EncodeToString(hash.Sum(nil)[:digestBytes])
}

// settings maps settings to their values.
type settings map[setting]string

func (t Topic) setting(field string) setting { return setting{"topic", t.Name, field} }

func (t Topic) settings() settings {
	all := settings{t.setting(existenceField): ""}
	if t.Partitions != nil {
		all[t.setting(partitionsField)] = fmt.Sprint(*t.Partitions)
	}
	for key, value := range t.Configs {
		all[t.setting(key)] = canonicalValue(value)
	}
	if t.createOnly {
		return settings{t.setting(listEntryField): all[t.setting(partitionsField)] + " " + strings.Join(joinSettings(t.Configs), " ")}
	}
	return all
}

func (u User) setting() setting { return setting{"user", u.Name, passwordField} }

func aclSetting(a acl.ACL) setting { return setting{"acl", a.String(), existenceField} }

func quotaSetting(e kadm.AlterClientQuotaEntry, key string) setting {
	return setting{"quota", describeEntity(e.Entity), key}
}

func (s *Schema) setting(field string) setting { return setting{"schema", s.Subject, field} }

func (r *Resources) settings() settings {
	all := make(settings)
	for _, t := range r.Topics {
		maps.Copy(all, t.settings())
	}
	if r.Compatibility != "" {
		all[globalLevelSetting] = r.Compatibility
	}
	for _, s := range r.Schemas {
		all[s.setting(s.digest)] = ""
		if s.Compatibility != "" {
			all[s.setting(compatibilityField)] = s.Compatibility
		}
	}
	for _, u := range r.Users {
		all[u.setting()] = u.Password
	}
	for _, a := range r.ACLs {
		all[aclSetting(a)] = ""
	}
	for _, e := range r.Quotas {
		for _, op := range e.Ops {
			all[quotaSetting(e, op.Key)] = formatFloat(op.Value)
		}
	}
	return all
}

// HasFile reports whether r has an entry that is not from AddTopicList.
func (r *Resources) HasFile() bool {
	hasTopic := slices.ContainsFunc(r.Topics, func(t Topic) bool { return !t.createOnly })
	return hasTopic || r.UsesRegistry() || len(r.Users)+len(r.ACLs)+len(r.Quotas) > 0
}

// passwordIterations makes a guess against a digest cost as much as one against the user's SCRAM credential.
const passwordIterations = 4096

// Digests returns a key for each setting, with a digest of its value. Both have 22 characters. The digest of a password is
// salted with the cluster ID and the user, and takes about a millisecond. It fails only if FIPS 140-only mode rejects that.
func (r *Resources) Digests(clusterID string) (map[string]string, error) {
	digests := make(map[string]string)
	for s, value := range r.settings() {
		if s.field == passwordField {
			derived, err := pbkdf2.Key(sha256.New, value, []byte(digest(clusterID, s.name)), passwordIterations, digestBytes)
			if err != nil {
				return nil, fmt.Errorf("user %s: %w", s.name, err)
			}
			value = string(derived)
		}
		digests[s.key()] = digest(value)
	}
	return digests, nil
}

// Outcome is the result of ApplySettings.
type Outcome struct {
	Changes  []Change // those that were made
	Notes    []string // see Plan.Notes
	Withheld []string // see Plan.Withheld
	// Done holds the keys that need no further attempt. They include conflicts and withheld changes. They also include what a
	// mirror owns, because the file would otherwise undo the source's values after a promotion.
	Done map[string]bool
}

// StartingBroker knows what its client cannot find out, because that client reaches no other node.
type StartingBroker interface {
	// LastAppliedDigest returns the digest of the value that a broker last applied for the setting with a key, or "" if none has.
	LastAppliedDigest(key string) string
	// TopicsWithRecords returns those of the topics that are not known to be empty.
	TopicsWithRecords(ctx context.Context, topics []string) map[string]bool
}

// ApplySettings gives the cluster the settings with the given keys, for a starting broker. It changes no other setting, except
// that it creates a missing topic with all of its configs. It leaves the changes that need a confirmation to `jocko apply`;
// see Plan.Withheld. copies is as for NewPlan.
//
// The error joins the reasons for the keys that are not done.
func (r *Resources) ApplySettings(ctx context.Context, adm client.Client, keys map[string]bool, broker StartingBroker,
	compare ComparePassword, copies Copies,
) (Outcome, error) {
	out := Outcome{Done: make(map[string]bool)}
	var errs []error
	// Each kind has its own plan, because a failed request ends a plan. Access is first, because the broker may have to serve
	// clients before it has created thousands of partitions. The registry may need brokers that have not started yet.
	for _, part := range []Resources{
		{ACLs: r.ACLs}, {Quotas: r.Quotas}, {Users: r.Users}, {Topics: r.Topics}, {Compatibility: r.Compatibility, Schemas: r.Schemas},
	} {
		selected := part.settings()
		maps.DeleteFunc(selected, func(s setting, _ string) bool { return !keys[s.key()] })
		if len(selected) == 0 {
			continue
		}
		p := &Plan{adm: adm, copies: copies, only: selected, broker: broker}
		if err := p.add(ctx, schemaregistry.ForCluster(adm), &part, compare); err != nil {
			errs = append(errs, err)
			continue
		}
		changes, err := p.Apply(ctx)
		out.Changes = append(out.Changes, changes...)
		out.Notes = append(out.Notes, p.Notes...)
		out.Withheld = append(out.Withheld, p.Withheld...)
		errs = append(errs, err)
		for s := range selected {
			out.Done[s.key()] = true
		}
		markSettings(out.Done, p.Changes(), false)
		markSettings(out.Done, changes, true)
	}
	return out, errors.Join(errs...)
}

func markSettings(done map[string]bool, changes []Change, isDone bool) {
	for _, c := range changes {
		for _, field := range c.fields {
			done[setting{c.Kind, c.Name, field}.key()] = isDone
		}
	}
}

// Differences describes where the cluster differs from the file. It omits the values of configs, which need other ACLs than
// a health report does.
func (p *Plan) Differences() (texts []string) {
	for _, c := range p.Changes() {
		if c.Action == Create {
			texts = append(texts, fmt.Sprintf("%s %s is missing", c.Kind, c.Name))
			continue
		}
		text := fmt.Sprintf("%s %s differs in %s", c.Kind, c.Name, strings.Join(c.fields, ", "))
		switch {
		case c.Warning == "":
		case c.AddsPartitions():
			text += " (`jocko apply` would move the keys of a compacted topic)"
		default:
			text += " (`jocko apply` would delete records)"
		}
		texts = append(texts, text)
	}
	for _, conflict := range p.Conflicts {
		texts = append(texts, conflict.Error())
	}
	return texts
}
