// Package declared makes a Kafka cluster have the topics, schemas, users, ACLs and quotas that a YAML file declares, and
// writes that file from a cluster. It uses only the Kafka protocol and the REST API of a schema registry.
//
// Parse turns a file into Resources, NewPlan compares those with a cluster, and Plan.Apply makes the changes. What the file
// omits is left as it is, down to a single config of a topic. FindUndeclared lists that, and Plan.AddRemovals prunes some of it.
package declared

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.yaml.in/yaml/v3"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/config/provider"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
	"github.com/travisjeffery/jocko/internal/security/quota"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// File is the format of the file.
type File struct {
	Scope  `yaml:",inline"`
	Topics []Topic `yaml:"topics,omitempty"`
	// Compatibility is the schema registry's global level.
	Compatibility string   `yaml:"schema_compatibility,omitempty"`
	Schemas       []Schema `yaml:"schemas,omitempty"`
	Users         []User   `yaml:"users,omitempty"`
	ACLs          []ACL    `yaml:"acls,omitempty"`
	Quotas        []Quota  `yaml:"quotas,omitempty"`
}

// Topic declares a topic. A nil count is the cluster's default for a new topic, and matches any existing one.
type Topic struct {
	Name       string            `yaml:"name"`
	Partitions *int32            `yaml:"partitions,omitempty"`
	Replicas   *int16            `yaml:"replicas,omitempty"`
	Configs    map[string]string `yaml:"configs,omitempty"` // in a File, sizes and durations may have units

	createOnly bool
}

// User declares a SCRAM user. One without a password must already exist.
type User struct {
	Name     string `yaml:"name"`
	Password string `yaml:"password,omitempty"` // in a File, a reference to a config provider
}

// ACL declares an ACL for each combination of its resources and operations.
type ACL struct {
	Principal       string   `yaml:"principal"`            // a user name, TYPE:NAME, or *
	Permission      string   `yaml:"permission,omitempty"` // allow, the default, or deny
	Operations      []string `yaml:"operations,flow"`      // besides Kafka's, producer and consumer
	Topic           string   `yaml:"topic,omitempty"`
	Group           string   `yaml:"group,omitempty"`
	TransactionalID string   `yaml:"transactional_id,omitempty"`
	DelegationToken string   `yaml:"delegation_token,omitempty"`
	UserPrincipal   string   `yaml:"user_principal,omitempty"`
	Cluster         bool     `yaml:"cluster,omitempty"`
	Prefixed        bool     `yaml:"prefixed,omitempty"`
	Host            string   `yaml:"host,omitempty"` // the default is *
}

// resourceNames returns the fields that name resources.
func (a *ACL) resourceNames() map[auth.ResourceType]*string {
	return map[auth.ResourceType]*string{
		auth.Topic: &a.Topic, auth.Group: &a.Group, auth.TransactionalID: &a.TransactionalID,
		auth.DelegationToken: &a.DelegationToken, auth.User: &a.UserPrincipal,
	}
}

// Quota declares the quotas of a user, a client ID, both, or an IP address.
type Quota struct {
	User     string            `yaml:"user,omitempty"`
	ClientID string            `yaml:"client_id,omitempty"`
	IP       string            `yaml:"ip,omitempty"`
	Limits   map[string]string `yaml:"limits"`
}

// defaultEntity is the name of the default user, client ID or IP address in a Quota, as in Kafka's tools.
const defaultEntity = "<default>"

// entityNames returns the fields that name the entity, by entity type.
func (q *Quota) entityNames() map[string]*string {
	return map[string]*string{quota.UserType: &q.User, quota.ClientIDType: &q.ClientID, quota.IPType: &q.IP}
}

// Resources is a valid file, with its units converted and its passwords resolved.
type Resources struct {
	Topics        []Topic
	Compatibility string // the registry's global level, or "" to leave it
	Schemas       []Schema
	Users         []User
	ACLs          []acl.ACL // without duplicates
	Quotas        []kadm.AlterClientQuotaEntry
	Scope         Scope

	hasACLSection, hasQuotaSection bool // even an empty list
}

// Parse reads a file. dir is the directory of the schema files that it names, and environ holds NAME=value for its passwords.
// The error joins all mistakes, names their lines or entries, and contains no resolved password.
func Parse(text []byte, dir string, environ []string) (*Resources, error) {
	return parse(text, dir, resolveIn(environ))
}

// resolveIn returns a function that resolves a password's reference to a config provider.
func resolveIn(environ []string) func(string) (string, error) {
	return func(reference string) (string, error) { return provider.ResolveReference(reference, environ) }
}

// ParseForTest is like Parse in the working directory, except that a password may also be literal.
func ParseForTest(text []byte, environ []string) (*Resources, error) {
	return parse(text, ".", func(password string) (string, error) {
		if config.Reference.FindString(password) != password {
			return password, nil
		}
		return provider.ResolveReference(password, environ)
	})
}

func parse(text []byte, dir string, resolvePassword func(string) (string, error)) (*Resources, error) {
	f, err := decode(text)
	if err != nil {
		return nil, err
	}
	return f.resolve(dir, resolvePassword)
}

// decode checks the syntax of a file.
func decode(text []byte) (*File, error) {
	var tree yaml.Node
	if err := yaml.Unmarshal(text, &tree); err != nil && bytes.Contains(text, []byte("${")) {
		return nil, fmt.Errorf("%w (within braces, ${...} needs quotes)", err)
	}
	if err := checkValues(&tree, ""); err != nil {
		return nil, err
	}
	var f File
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	if err := decoder.Decode(&f); err != nil && !errors.Is(err, io.EOF) {
		return nil, rewordYAMLError(err)
	}
	for {
		var next any
		err := decoder.Decode(&next)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil || next != nil {
			return nil, errors.New("it has several YAML documents: remove the --- lines and merge the lists")
		}
	}
	return &f, nil
}

// resolve checks the entries of a file.
func (f *File) resolve(dir string, resolvePassword func(string) (string, error)) (*Resources, error) {
	r := &Resources{Scope: f.Scope, hasACLSection: f.ACLs != nil, hasQuotaSection: f.Quotas != nil}
	err := errors.Join(
		f.Scope.Check(),
		addAll("topic", f.Topics, func(t Topic) string { return t.Name }, r.addTopic),
		r.setGlobalLevel(f.Compatibility),
		r.addSchemas(f.Schemas, dir),
		addAll("user", f.Users, func(u User) string { return u.Name }, func(u User) error { return r.addUser(u, resolvePassword) }),
		addAll("ACL", f.ACLs, nil, r.addACL),
		addAll("quota", f.Quotas, func(q Quota) string { return describeEntity(q.entity()) }, r.addQuota),
	)
	if err != nil {
		return nil, err
	}
	// If only some ACLs are created, those must not allow more than all of them do.
	slices.SortFunc(r.ACLs, func(a, b acl.ACL) int { return cmp.Or(cmp.Compare(a.Permission, b.Permission), acl.Compare(a, b)) })
	r.ACLs = slices.Compact(r.ACLs)
	return r, nil
}

// checkValues rejects the values that would silently mean something else: a missing or empty one would select the default, such
// as any host, and a reference would be taken literally. A section of the file may be empty, and so may a config. parent is the
// key whose value contains n, or "" at the top.
func checkValues(n *yaml.Node, parent string) error {
	var errs []error
	for i, child := range n.Content {
		if n.Kind != yaml.MappingNode || i%2 == 0 {
			errs = append(errs, checkValues(child, parent))
			continue
		}
		key := n.Content[i-1]
		value := cmp.Or(child.Alias, child)
		isEmpty := value.ShortTag() == "!!str" && value.Value == ""
		switch {
		case parent == "" && key.Value == "only_topics" && len(value.Content) == 0:
			errs = append(errs, fmt.Errorf("line %d: only_topics needs a list of patterns: to cover the whole cluster, remove the line", key.Line))
		case parent == "":
		case value.ShortTag() == "!!null" && key.Value != "configs", isEmpty && parent != "configs":
			errs = append(errs, fmt.Errorf("line %d: %s has no value", key.Line, key.Value))
		case key.Value != "password" && key.Value != "schema" && config.Reference.MatchString(value.Value):
			errs = append(errs, fmt.Errorf("line %d: %s: only a password can refer to a config provider", child.Line, key.Value))
		}
		errs = append(errs, checkValues(child, key.Value))
	}
	return errors.Join(errs...)
}

var (
	unknownField = regexp.MustCompile(`field (\S+) not found in type declared\.(\w+)`)
	wrongType    = regexp.MustCompile(`cannot unmarshal .* into (\S+)`)

	fieldsByType = map[string]string{
		"File":  "topics, schema_compatibility, schemas, users, acls, quotas, only_topics or ignored_topics",
		"Topic": "name, partitions, replicas or configs",
		"User":  "name or password",
		"ACL": "principal, permission, operations, topic, group, transactional_id, delegation_token, user_principal, " +
			"cluster, prefixed or host",
		"Quota": "user, client_id, ip or limits",

		"Schema":          "subject, file, schema, type, references or compatibility",
		"SchemaReference": "name, subject or version",
	}
)

// rewordYAMLError replaces the names of Go types in an error of the decoder. It also removes the quoted input.
func rewordYAMLError(err error) error {
	typeErr, ok := errors.AsType[*yaml.TypeError](err)
	if !ok {
		return err
	}
	var errs []error
	for _, text := range typeErr.Errors {
		line, _, _ := strings.Cut(text, ":")
		if m := unknownField.FindStringSubmatch(text); m != nil {
			text = fmt.Sprintf("%s: unknown field %s: want %s", line, m[1], fieldsByType[m[2]])
		} else if m := wrongType.FindStringSubmatch(text); m != nil {
			text = line + ": want " + describeType(m[1])
		}
		errs = append(errs, errors.New(text))
	}
	return errors.Join(errs...)
}

func describeType(goType string) string {
	switch {
	case strings.HasPrefix(goType, "[]"):
		return "a list"
	case strings.HasPrefix(goType, "int"):
		return "a whole number"
	case goType == "bool":
		return "true or false"
	case goType == "string":
		return "a single value; write a config's list as a,b"
	}
	return "lines of the form key: value"
}

// addAll calls add for each entry, and returns the errors with the entries' names. If name is not nil, each entry
// must have a unique one.
func addAll[T any](kind string, entries []T, name func(T) string, add func(T) error) error {
	var errs []error
	seen := make(map[string]bool)
	for i, entry := range entries {
		label := fmt.Sprintf("%s number %d", kind, i+1)
		if name != nil && name(entry) == "" {
			errs = append(errs, fmt.Errorf("%s has no name", label))
			continue
		}
		if name != nil {
			label = kind + " " + name(entry)
		}
		if seen[label] {
			errs = append(errs, fmt.Errorf("%s is declared twice", label))
		} else if err := add(entry); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", label, err))
		}
		seen[label] = true
	}
	return errors.Join(errs...)
}

func (r *Resources) addTopic(t Topic) (err error) {
	switch {
	case client.IsInternalTopic(t.Name):
		return errors.New("the brokers create it: use their configs instead")
	case t.Partitions != nil && *t.Partitions < 1:
		return errors.New("partitions must be at least 1; omit it for the cluster's default")
	case t.Replicas != nil && *t.Replicas < 1:
		return errors.New("replicas must be at least 1; omit it for the cluster's default")
	}
	if t.Configs, err = client.ParseSettings(joinSettings(t.Configs)); err != nil {
		return err
	}
	r.Topics = append(r.Topics, t)
	return nil
}

// joinSettings returns key=value for each entry, sorted by key.
func joinSettings(values map[string]string) (settings []string) {
	for _, key := range slices.Sorted(maps.Keys(values)) {
		settings = append(settings, key+"="+values[key])
	}
	return settings
}

func (r *Resources) addUser(u User, resolvePassword func(string) (string, error)) (err error) {
	if strings.HasPrefix(u.Name, "User:") {
		return errors.New("give the name without the principal type")
	}
	if err := client.CheckNewUserName(u.Name); err != nil && u.Password != "" { // without a password, the user exists already
		return err
	}
	if u.Password != "" {
		if u.Password, err = resolvePassword(u.Password); err != nil {
			return fmt.Errorf("password: %w", err)
		}
		if u.Password == "" {
			return errors.New("password: the value that it refers to is empty")
		}
	}
	r.Users = append(r.Users, u)
	return nil
}

func (r *Resources) addACL(entry ACL) error {
	a := acl.ACL{
		Principal: client.ParsePrincipal(entry.Principal).String(), Host: cmp.Or(entry.Host, acl.Wildcard), Permission: acl.Allow,
	}
	resources := entry.resources()
	switch permission := strings.ToLower(entry.Permission); {
	case entry.Principal == "":
		return errors.New("principal is missing")
	case len(resources) == 0:
		return errors.New("the resource is missing: add topic, group, transactional_id or cluster")
	case permission == "deny":
		a.Permission = acl.Deny
	case permission != "allow" && permission != "":
		return fmt.Errorf("permission %s: want allow or deny", entry.Permission)
	}
	for _, resource := range resources {
		a.Type = resource.Type
		a.Name = resource.Name
		a.Pattern = acl.Literal
		if entry.Prefixed && resource.Type != auth.Cluster {
			a.Pattern = acl.Prefixed
		}
		operations, err := parseOperations(entry.Operations, resource)
		if err != nil {
			return err
		}
		for _, a.Operation = range operations {
			if err := cmp.Or(a.Validate(), client.CheckCanMatch(a)); err != nil {
				return err
			}
			r.ACLs = append(r.ACLs, a)
		}
	}
	return nil
}

// resources returns the resources that the entry names, sorted by type.
func (a *ACL) resources() (resources []auth.Resource) {
	names := a.resourceNames()
	for _, kind := range slices.Sorted(maps.Keys(names)) {
		switch name := *names[kind]; {
		case name == "":
		case kind == auth.User && name != acl.Wildcard:
			resources = append(resources, auth.Resource{Type: kind, Name: client.ParsePrincipal(name).String()})
		default:
			resources = append(resources, auth.Resource{Type: kind, Name: name})
		}
	}
	if a.Cluster {
		resources = append(resources, auth.Resource{Type: auth.Cluster, Name: auth.ClusterName})
	}
	return resources
}

// parseOperations returns the operations that names stand for on a resource. It fails if there are none.
func parseOperations(names []string, r auth.Resource) (operations []auth.Operation, _ error) {
	for _, name := range names {
		switch op, err := kmsg.ParseACLOperation(name); {
		case name == "producer":
			operations = append(operations, client.ProducerOperations[r.Type]...)
		case name == "consumer":
			operations = append(operations, client.ConsumerOperations[r.Type]...)
		case err != nil || op == kmsg.ACLOperationAny:
			return nil, fmt.Errorf("unknown operation %s: want producer, consumer, or one such as read, write or all", name)
		default:
			operations = append(operations, auth.Operation(op))
		}
	}
	if len(operations) == 0 {
		return nil, fmt.Errorf("operations has none for %v %s", r.Type, r.Name)
	}
	return operations, nil
}

// entity returns the quota's subject.
func (q *Quota) entity() (entity kadm.ClientQuotaEntity) {
	names := q.entityNames()
	for _, kind := range slices.Sorted(maps.Keys(names)) {
		if name := names[kind]; *name == defaultEntity {
			entity = append(entity, kadm.ClientQuotaEntityComponent{Type: kind})
		} else if *name != "" {
			entity = append(entity, kadm.ClientQuotaEntityComponent{Type: kind, Name: name})
		}
	}
	return entity
}

// describeEntity returns a text that identifies an entity, whatever the order of its components.
func describeEntity(entity kadm.ClientQuotaEntity) string {
	names := make(map[string]string)
	for _, c := range entity {
		names[c.Type] = *cmp.Or(c.Name, new(defaultEntity))
	}
	return strings.Join(joinSettings(names), " ")
}

func (r *Resources) addQuota(q Quota) error {
	if q.User == acl.Wildcard || q.ClientID == acl.Wildcard {
		return errors.New("* is not a wildcard here: write " + defaultEntity)
	}
	if len(q.Limits) == 0 {
		return errors.New("limits is missing")
	}
	entry := kadm.AlterClientQuotaEntry{Entity: q.entity()}
	for _, setting := range joinSettings(q.Limits) {
		op, err := client.ParseQuota(setting)
		if err != nil {
			return fmt.Errorf("%s: %w", op.Key, err)
		}
		entry.Ops = append(entry.Ops, op)
	}
	if err := client.CheckQuotaChange(entry); err != nil {
		return err
	}
	r.Quotas = append(r.Quotas, entry)
	return nil
}
