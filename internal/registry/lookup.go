package registry

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/auth"
	"github.com/travisjeffery/jocko/internal/registry/schema"
)

// findVersion returns the version of a subject that has the schema in the request.
func (c *call) findVersion() (any, error) {
	subject, readable, err := c.readSubject(auth.Describe)
	if err != nil {
		return nil, err
	}
	n, err := c.decodeCandidate()
	if err != nil {
		return nil, err
	}
	versions := c.visibility().filter(readable)
	if len(versions) == 0 {
		return nil, cmp.Or(c.authorize(auth.Describe, c.subject), newSubjectNotFound(c.subject))
	}
	v, err := c.findMatch(n, versions, c.normalizes(&subject))
	if err != nil {
		return nil, err
	}
	if v == nil {
		return nil, cmp.Or[error](c.authorize(auth.Describe, c.subject), schemaNotFound.errorf("Schema not found"))
	}
	return c.formatVersion(v)
}

// findMatch returns the version that is closest to the candidate among those with its meaning, or nil.
func (c *call) findMatch(n *candidate, versions []*version, normalize bool) (*version, error) {
	versions = n.rankByAttachments(versions)
	verbatim := n.findText(versions, n.Text)
	if verbatim != nil && !normalize {
		return verbatim, nil
	}
	var found *version
	err := c.withParser(func(ctx context.Context) (err error) {
		found, err = c.findEquivalent(ctx, n, versions, normalize)
		return err
	})
	if e, ok := errors.AsType[*apiError](err); ok && e.Code == invalidSchema && verbatim != nil {
		return verbatim, nil // another registry accepted it
	}
	return found, err
}

// rankByAttachments returns the versions that can be the candidate, judging by everything but the text. Those with
// exactly its attachments come first, and later ones before earlier ones.
//
// A candidate may omit the metadata, which it would inherit, and the references, whose types it may have written out.
func (n *candidate) rankByAttachments(versions []*version) []*version {
	references := sortReferences(n.References)
	var exact, others []*version
	for _, v := range slices.Backward(versions) {
		switch {
		case n.Type != v.Type:
		case n.Metadata != nil && !isSameMetadata(n.Metadata, v.Metadata):
		case len(references) > 0 && !slices.Equal(references, sortReferences(v.References)):
		case slices.Equal(n.References, v.References) && (n.Metadata == nil) == (v.Metadata == nil) && v.RuleSet == nil:
			exact = append(exact, v)
		default:
			others = append(others, v)
		}
	}
	return append(exact, others...)
}

// isSameMetadata compares canonical metadata with stored metadata, which another registry may have spelled differently.
func isSameMetadata(canonical, stored []byte) bool {
	stored, _ = canonicalizeMetadata(stored) // nil if it is invalid
	return bytes.Equal(canonical, stored)
}

func sortReferences(references []schema.Reference) []schema.Reference {
	return slices.SortedFunc(slices.Values(references), func(a, b schema.Reference) int { return strings.Compare(a.Name, b.Name) })
}

// findText returns the first of the ranked versions that has this text and the candidate's references, or nil.
func (n *candidate) findText(versions []*version, text string) *version {
	packed := pack(text)
	for _, v := range versions {
		if v.packed == packed && len(v.References) == len(n.References) {
			return v
		}
	}
	return nil
}

// findEquivalent searches the ranked versions for the text that a registration would store.
func (c *call) findEquivalent(ctx context.Context, n *candidate, versions []*version, normalize bool) (*version, error) {
	if err := c.parseCandidate(ctx, n); err != nil {
		return nil, err
	}
	plain, normalized, err := n.parsed.Identities()
	if err != nil {
		return nil, newInvalidSchema(n.Type, err)
	}
	find := func(text string, want schema.Identity) (*version, error) {
		if v := n.findText(versions, text); v != nil { // saves parsing the versions
			return v, nil
		}
		return c.findIdentity(ctx, versions, want)
	}
	if !normalize {
		return find(n.parsed.Text(), plain)
	}
	// Normalization can renumber Protobuf messages. Only Java's serializer follows that, if it has requested it. A client
	// that sends a descriptor, or is unaware of the subject's config, is better served by a version with its own numbers.
	if plain.Meaning != normalized.Meaning && (n.parsed.Protobuf().IsFromDescriptor || !c.flag("normalize")) {
		v, err := find(n.parsed.Text(), plain)
		if v != nil || err != nil {
			return v, err
		}
	}
	return find(n.parsed.Normalized(), normalized)
}

// findIdentity returns the first version with the wanted text and meaning, or else the first with the meaning, or nil.
func (c *call) findIdentity(ctx context.Context, versions []*version, want schema.Identity) (found *version, _ error) {
	for _, v := range versions {
		got, err := c.identify(ctx, v.entry)
		if err != nil {
			return nil, err
		}
		if got == want {
			return v, nil
		}
		if found == nil && got.Meaning == want.Meaning {
			found = v
		}
	}
	return found, nil
}

// errVersionsNotParsed can be retried, because the identities that were computed in time are kept.
var errVersionsNotParsed = unavailable.errorf("The schema registry is still parsing the subject's versions. Retry the request.")

// identify returns the identity of a stored schema. It is zero, and equals no other, if only another registry can parse
// the schema.
func (c *call) identify(ctx context.Context, e *entry) (schema.Identity, error) {
	if cached := e.identity.Load(); cached != nil {
		return *cached, nil
	}
	parsed, err := c.parse(ctx, e.definition())
	switch {
	case err == nil:
		identity, _, _ := parsed.Identities() // zero if it fails
		e.identity.Store(&identity)
		return identity, nil
	case ctx.Err() != nil:
		return schema.Identity{}, errVersionsNotParsed
	case errors.As(err, new(*apiError)):
		return schema.Identity{}, nil
	}
	return schema.Identity{}, err
}
