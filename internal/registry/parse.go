package registry

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	brokerconfig "github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/registry/schema"
	"github.com/travisjeffery/jocko/internal/security/auth"
)

const (
	// parseTimeout bounds the parsing and comparing of schemas for one request.
	parseTimeout = 10 * time.Second
	// A request takes one of parserSlots, and another for each bytesPerSlot of its body, because parsing can need 200
	// times as much memory. It leaves one for the others.
	parserSlots  = 4
	bytesPerSlot = 256 << 10
)

// withParser runs work, which parses or compares schemas, in some of the parserSlots and within parseTimeout.
func (c *call) withParser(work func(context.Context) error) error {
	slots := min(1+int64(len(c.request.Body))/bytesPerSlot, parserSlots-1)
	if c.registry.parsers.Acquire(c.ctx, slots) != nil {
		return unavailable.errorf("The schema registry is busy with other schemas. Retry the request.")
	}
	defer c.registry.parsers.Release(slots)
	ctx, cancel := context.WithTimeout(c.ctx, parseTimeout)
	defer cancel()
	err := work(ctx)
	if err != nil && ctx.Err() != nil && c.ctx.Err() == nil && !errors.Is(err, errVersionsNotParsed) {
		return invalidSchema.errorf("The schema is too complex: checking it takes more than %v.", parseTimeout)
	}
	return err
}

// parse parses a definition with its references. It fails with invalidSchema, or with the coordinator's error.
func (c *call) parse(ctx context.Context, d *definition) (sizedSchema, error) {
	var sources []schema.Source
	if len(d.References) > 0 {
		var err error
		sources, err = view(c, func(s *state) ([]schema.Source, error) { return s.resolve(d.References) })
		if err != nil {
			return sizedSchema{}, err
		}
	}
	parsed, err := schema.Parse(ctx, d.Type, d.Text, sources)
	if err != nil {
		return sizedSchema{}, newInvalidSchema(d.Type, err)
	}
	size := len(d.Text)
	for _, s := range sources {
		size += len(s.Text)
	}
	return sizedSchema{parsed, size}, nil
}

func newInvalidSchema(t schema.Type, cause error) error {
	return invalidSchema.errorf("Invalid schema of type %s: %v", t, cause)
}

// applyFormat converts a definition's text to the query's format, if it has one.
func (c *call) applyFormat(d *definition) error {
	format := c.query.Get("format")
	if format == "" {
		return nil
	}
	return c.withParser(func(ctx context.Context) error {
		parsed, err := c.parse(ctx, d)
		if err != nil {
			return err
		}
		if d.Text, err = parsed.Format(format); err != nil {
			return newInvalidSchema(d.Type, err)
		}
		return nil
	})
}

// schemaMetadata is what a client may attach to a schema. It is part of the schema's identity.
type schemaMetadata struct {
	Tags       map[string][]string `json:"tags,omitempty"`
	Properties map[string]string   `json:"properties,omitempty"`
	Sensitive  []string            `json:"sensitive,omitempty"`
}

// A candidate is the schema in a request.
type candidate struct {
	definition
	ID           int32           `json:"id"`      // requested, if positive
	Version      int32           `json:"version"` // likewise
	TagsToAdd    json.RawMessage `json:"schemaTagsToAdd"`
	TagsToRemove json.RawMessage `json:"schemaTagsToRemove"`
	parsed       *schema.Schema  // nil until it is needed
	isLookup     bool            // the request cannot add a version
}

// decodeCandidate reads the request's body, without parsing the schema in it.
func (c *call) decodeCandidate() (*candidate, error) {
	n := new(candidate)
	if err := c.decodeBody(n); err != nil {
		return nil, err
	}
	n.Type = cmp.Or(n.Type, schema.Avro)
	switch {
	case n.Type != schema.Avro && n.Type != schema.Protobuf && n.Type != schema.JSON:
		return nil, invalidSchema.errorf("Invalid schema type '%s'. Use AVRO, PROTOBUF or JSON.", n.Type)
	case strings.TrimSpace(n.Text) == "":
		return nil, invalidSchema.errorf(`Empty schema. The body must be {"schema": TEXT}, with the schema as a JSON string.`)
	case len(n.Text) > int(brokerconfig.MaxMessageBytes.In(c.registry.topicConfigs())):
		return nil, errSchemaTooLarge
	case !isEmpty(n.RuleSet):
		return nil, invalidRuleSet.errorf("Rule sets (ruleSet) are not supported.")
	case !isEmpty(n.TagsToAdd) || !isEmpty(n.TagsToRemove):
		return nil, notPermitted.errorf("Editing tags (schemaTagsToAdd, schemaTagsToRemove) is not supported.")
	case len(n.References) > schema.MaxReferences:
		return nil, errTooManyReferences
	}
	n.RuleSet = nil
	var err error
	if n.Metadata, err = canonicalizeMetadata(n.Metadata); err != nil {
		return nil, invalidSchema.errorf("Invalid metadata: %v", err)
	}
	if len(n.References) == 0 {
		return n, nil
	}
	n.References, err = view(c, func(s *state) ([]schema.Reference, error) { return c.bindReferences(s, n.References) })
	return n, err
}

// canonicalizeMetadata returns the same bytes for equal metadata, and nil for none.
func canonicalizeMetadata(text json.RawMessage) (json.RawMessage, error) {
	if len(text) == 0 {
		return nil, nil
	}
	var m schemaMetadata
	if err := json.Unmarshal(text, &m); err != nil {
		return nil, err
	}
	if len(m.Tags)+len(m.Properties)+len(m.Sensitive) == 0 {
		return nil, nil
	}
	for path, tags := range m.Tags {
		slices.Sort(tags)
		m.Tags[path] = slices.Compact(tags)
	}
	slices.Sort(m.Sensitive)
	m.Sensitive = slices.Compact(m.Sensitive)
	return marshal(m), nil
}

// bindReferences checks that the client may read the versions that references name, and replaces latest with a number.
func (c *call) bindReferences(s *state, references []schema.Reference) ([]schema.Reference, error) {
	bound := slices.Clone(references)
	for i := range bound {
		r := &bound[i]
		var err error
		if r.Subject, err = parseSubject(r.Subject); err != nil {
			return nil, err
		}
		v := s.find(r.Subject, r.Version)
		if r.Version == latest {
			v, _ = s.lookUp(r.Subject, latest, liveOnly) // nil is handled next
		}
		if v == nil || !c.mayRead(s, v) {
			return nil, cmp.Or(c.authorize(auth.Describe, r.Subject), newUnknownReference(*r))
		}
		r.Version = v.number
	}
	return bound, nil
}

// parseCandidate sets n.parsed.
func (c *call) parseCandidate(ctx context.Context, n *candidate) error {
	if n.parsed != nil {
		return nil
	}
	parsed, err := c.parse(ctx, &n.definition)
	n.parsed = parsed.Schema
	return err
}
