package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/base/redact"
)

// ConfigKinds maps command-line names to config resource types. "cluster" is a broker resource with an empty name.
var ConfigKinds = map[string]kmsg.ConfigResourceType{
	"topic":          kmsg.ConfigResourceTypeTopic,
	"broker":         kmsg.ConfigResourceTypeBroker,
	"cluster":        kmsg.ConfigResourceTypeBroker,
	"broker-logger":  kmsg.ConfigResourceTypeBrokerLogger,
	"group":          kmsg.ConfigResourceTypeGroupConfig,
	"client-metrics": kmsg.ConfigResourceTypeClientMetrics,
}

// ConfigResource identifies a resource that has configs.
type ConfigResource struct {
	Kind kmsg.ConfigResourceType
	Name string
}

// TypeName returns the command-line name of the resource's type.
func (r ConfigResource) TypeName() string {
	if r.Kind == kmsg.ConfigResourceTypeBroker && r.Name == "" {
		return "cluster"
	}
	for name, kind := range ConfigKinds {
		if kind == r.Kind && name != "cluster" {
			return name
		}
	}
	return r.Kind.String()
}

func (r ConfigResource) String() string { return strings.TrimSpace(r.TypeName() + " " + r.Name) }

// ConfigChange is one operation on one key.
type ConfigChange struct {
	Op         kmsg.IncrementalAlterConfigOp
	Key, Value string
}

// AlterConfigs applies the same changes to each resource. It returns per-resource errors keyed by resource name.
func AlterConfigs(ctx context.Context, adm Client, resources []ConfigResource,
	changes []ConfigChange, validate bool,
) (map[string]error, error) {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.ValidateOnly = validate
	for _, r := range resources {
		rr := kmsg.NewIncrementalAlterConfigsRequestResource()
		rr.ResourceType, rr.ResourceName = r.Kind, r.Name
		for _, c := range changes {
			rc := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
			rc.Name, rc.Op = c.Key, c.Op
			if c.Op != kmsg.IncrementalAlterConfigOpDelete {
				rc.Value = kmsg.StringPtr(c.Value)
			}
			rr.Configs = append(rr.Configs, rc)
		}
		req.Resources = append(req.Resources, rr)
	}
	resp, err := req.RequestWith(ctx, adm.Wire)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", resources[0], err)
	}
	failed := map[string]error{}
	for _, r := range resp.Resources {
		if err := CodeError(r.ErrorCode, r.ErrorMessage); err != nil {
			failed[r.ResourceName] = err
		}
	}
	return failed, nil
}

// DescribeConfigs returns the configs of each resource, in request order. If keys is nil, it returns all keys. It fails
// if the request does, or with the joined errors of the resources that could not be described.
func DescribeConfigs(ctx context.Context, adm Client, resources []ConfigResource,
	keys []string, docs bool,
) ([]Configs, error) {
	to := adm.AnyBroker()
	if slices.ContainsFunc(resources, func(r ConfigResource) bool { return r.Kind != kmsg.ConfigResourceTypeTopic }) {
		to = adm.Wire // it finds the broker that a resource names
	}
	return describeConfigsAt(ctx, to, resources, keys, docs)
}

// DescribeBrokerConfigs returns all configs of every broker, in the order of their IDs. It returns an *Incomplete if
// brokers are unavailable, and fails if one rejects the request.
func DescribeBrokerConfigs(ctx context.Context, adm Client) ([]Configs, error) {
	brokers, err := ListRegisteredBrokers(ctx, adm)
	if err != nil {
		return nil, err
	}
	return QueryBrokers(ctx, adm, "configs", brokers, func(ctx context.Context, b Broker) ([]Configs, error) {
		resource := ConfigResource{kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(b.ID))}
		return describeConfigsAt(ctx, adm.ToBroker(b), []ConfigResource{resource}, nil, false)
	})
}

func describeConfigsAt(ctx context.Context, to kmsg.Requestor, resources []ConfigResource, keys []string, docs bool,
) ([]Configs, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.IncludeSynonyms, req.IncludeDocumentation = true, docs
	for _, r := range resources {
		rr := kmsg.NewDescribeConfigsRequestResource()
		rr.ResourceType, rr.ResourceName, rr.ConfigNames = r.Kind, r.Name, keys
		req.Resources = append(req.Resources, rr)
	}
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", resources[0], err)
	}
	byResource := map[ConfigResource]Configs{}
	var errs []error
	for i := range resp.Resources {
		r := &resp.Resources[i]
		id := ConfigResource{r.ResourceType, r.ResourceName}
		if err := CodeError(r.ErrorCode, r.ErrorMessage); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", id, err))
		}
		byResource[id] = newConfigDescription(id, r.Configs)
	}
	found := make([]Configs, len(resources))
	for i, r := range resources {
		found[i] = byResource[r]
	}
	return found, errors.Join(errs...)
}

// derivedKeys are topic sizes that Jocko brokers compute from other configs and return only when requested by name.
// Their config source is derivedSource.
var derivedKeys = []string{"effective.retention.bytes", "effective.segment.bytes"}

const derivedSource = 100

// DescribeDerived returns the sizes derived from a topic's configs. Apache Kafka returns none. It fails like
// DescribeConfigs.
func DescribeDerived(ctx context.Context, adm Client, topic ConfigResource) ([]ConfigEntry, error) {
	found, err := DescribeConfigs(ctx, adm, []ConfigResource{topic}, derivedKeys, true)
	if err != nil {
		return nil, err
	}
	return found[0].Configs, nil
}

// Configs is the output of `config describe --format json`.
type Configs struct {
	Type    string        `json:"type"`
	Name    string        `json:"name"`
	Configs []ConfigEntry `json:"configs"`
}

// ConfigEntry is one config of a resource, with its value and source.
type ConfigEntry struct {
	Key       string          `json:"key"`
	Value     *string         `json:"value"` // null if unset or sensitive
	Type      string          `json:"type"`
	Source    string          `json:"source"`
	ReadOnly  bool            `json:"read_only"`
	Sensitive bool            `json:"sensitive"`
	Synonyms  []ConfigSynonym `json:"synonyms"`
	Doc       string          `json:"doc,omitempty"`
}

// ConfigSynonym is one of the configs from which a value can be inherited.
type ConfigSynonym struct {
	Key    string  `json:"key"`
	Value  *string `json:"value"`
	Source string  `json:"source"`
}

// IsDefault reports whether the value is the built-in default.
func (e *ConfigEntry) IsDefault() bool {
	return e.Source == kmsg.ConfigSourceDefaultConfig.String()
}

// ValueText returns the value, or "(hidden)" if it is sensitive.
func (e *ConfigEntry) ValueText() string {
	switch {
	case e.Sensitive:
		return "(hidden)"
	case e.Value == nil:
		return ""
	}
	return *e.Value
}

func newConfigDescription(r ConfigResource,
	configs []kmsg.DescribeConfigsResponseResourceConfig,
) Configs {
	d := Configs{Type: r.TypeName(), Name: r.Name, Configs: []ConfigEntry{}}
	for _, c := range configs {
		e := ConfigEntry{
			Key: c.Name, Value: redactValue(c.Value), Type: c.ConfigType.String(), Source: c.Source.String(),
			ReadOnly: c.ReadOnly, Sensitive: c.IsSensitive, Synonyms: []ConfigSynonym{},
		}
		if c.Source == derivedSource {
			e.Source = "DERIVED"
		}
		if c.Documentation != nil {
			e.Doc = *c.Documentation
		}
		for _, s := range c.ConfigSynonyms {
			e.Synonyms = append(e.Synonyms, ConfigSynonym{s.Name, redactValue(s.Value), s.Source.String()})
		}
		d.Configs = append(d.Configs, e)
	}
	slices.SortFunc(d.Configs, func(a, b ConfigEntry) int { return cmp.Compare(a.Key, b.Key) })
	return d
}

// redactValue hides the secrets within a value, which Kafka returns.
func redactValue(value *string) *string {
	if value == nil {
		return nil
	}
	return new(redact.Text(*value))
}
