// Package config declares every configuration key that Jocko knows: its name, type, default, valid values and
// support status.
//
// The main type is Key. The declarations provide the typed getters used by the rest of the program, and drive the
// parsing of server.properties, DescribeConfigs, the validation of AlterConfigs, and the generated configuration
// reference. An accepted value is always valid for its key. A key that is set either takes effect or is reported
// with a reason; none is silently ignored.
package config

//go:generate go run ./gen ../../docs/reference/config.md

import (
	"iter"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/base/preview"
	"github.com/travisjeffery/jocko/internal/base/redact"
)

// Resource is a config resource type, numbered as in the Kafka protocol.
type Resource int8

// The resources that have configs.
const (
	TopicResource         Resource = 2
	BrokerResource        Resource = 4
	BrokerLoggerResource  Resource = 8
	ClientMetricsResource Resource = 16
	GroupResource         Resource = 32
)

// Importance is Kafka's rating of how important a key is to operators.
type Importance int8

// Importance levels, in increasing order.
const (
	Low Importance = iota
	Medium
	High
)

func (i Importance) String() string { return [...]string{"low", "medium", "high"}[i] }

// Mode is the update mode of a broker key.
type Mode int8

// Update modes, named as in Kafka's documentation.
const (
	ReadOnly    Mode = iota // requires a restart
	PerBroker               // dynamic, per broker
	ClusterWide             // dynamic, per broker or as a cluster-wide default
)

func (m Mode) String() string { return [...]string{"read-only", "per-broker", "cluster-wide"}[m] }

// Status describes how Jocko handles a key that is set.
type Status int8

// The statuses. Only Supported keys have an effect.
const (
	Supported   Status = iota
	Unsupported        // stored and described, but has no effect; logged at startup
	NotNeeded          // has no equivalent in Jocko, and no functionality is missing
	Rejected           // unsafe or meaningless to ignore, so the broker does not start
)

// Key is the declaration of one config.
type Key struct {
	Name        string
	Type        Type
	Default     string
	Null        bool // the default is null, and Default is empty
	Rule        Rule // validation in addition to the type
	Importance  Importance
	Mode        Mode
	Status      Status
	Reason      string // sentence that explains a Status other than Supported
	Doc         string
	DefaultNote string    // how the default differs from Kafka's
	JockoOnly   bool      // Kafka has no such key
	Internal    bool      // Kafka hides it from DescribeConfigs unless it is set
	Synonyms    []Synonym // fallback keys; the first that is set applies
	// Preview is the preview that the key belongs to, or "" for a stable key. declare appends its notice to Doc.
	Preview preview.Feature

	tenantsMaySet bool // it is a key of topics or groups
}

// Synonym is a broker key that a key falls back to.
type Synonym struct {
	Name string
	// Factor converts the synonym's unit to the key's, for example 3,600,000 for hours to milliseconds. 0 means the
	// units are the same.
	Factor int64
}

// Sensitive reports whether the key's value must be hidden.
func (k *Key) Sensitive() bool { return k.Type == TypePassword }

// Redact returns a value of the key as it may be shown or logged. It hides all of it if the key is sensitive or nil,
// because an unknown key may hold a secret, and otherwise the secrets within it.
func (k *Key) Redact(value string) string {
	if k == nil || k.Sensitive() {
		return redact.Hidden
	}
	if k.tenantsMaySet { // the controller must not spend microseconds on each byte of a tenant's request
		return redact.Whole(value)
	}
	return redact.Text(value)
}

// Set holds the keys of one resource type.
type Set struct {
	resource Resource
	keys     map[string]*Key
	sorted   []*Key
}

// The keys of each kind of resource. Broker loggers have no fixed keys.
var (
	Brokers = newSet(BrokerResource)
	Topics  = newSet(TopicResource)
	Groups  = newSet(GroupResource)
	Clients = newSet(ClientMetricsResource)
)

func newSet(r Resource) *Set { return &Set{resource: r, keys: make(map[string]*Key)} }

// Get returns the named key, or nil if there is none.
func (s *Set) Get(name string) *Key { return s.keys[name] }

// All yields the keys sorted by name.
func (s *Set) All() iter.Seq[*Key] { return slices.Values(s.sorted) }

// declare adds a key to s. It panics if the declaration is inconsistent.
func declare(s *Set, k Key) *Key {
	switch {
	case k.Name == "" || s.keys[k.Name] != nil:
		panic("BUG: config key declared twice or without a name: " + k.Name)
	case (k.Status != Supported) != (k.Reason != ""):
		panic("BUG: config key " + k.Name + " needs a reason exactly when it isn't supported")
	}
	if !k.Null {
		if err := k.Check(k.Default); err != nil {
			panic("BUG: invalid default for config key: " + err.Error())
		}
	}
	if k.Preview != "" {
		k.Doc += " " + k.Preview.Notice()
	}
	k.tenantsMaySet = s == Topics || s == Groups
	p := &k
	s.keys[k.Name] = p
	at, _ := slices.BinarySearchFunc(s.sorted, k.Name, func(k *Key, name string) int {
		return strings.Compare(k.Name, name)
	})
	s.sorted = slices.Insert(s.sorted, at, p)
	return p
}
