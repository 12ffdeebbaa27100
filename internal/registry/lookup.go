package registry

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/registry/schema"
	"github.com/travisjeffery/jocko/internal/security/auth"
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
	n.isLookup = true
	versions := c.visibility().filter(readable)
	if len(versions) == 0 {
		return nil, cmp.Or(c.authorize(auth.Describe, c.subject), newSubjectNotFound(c.subject))
	}
	v, err := c.findMatch(n, versions, c.normalizes(&subject))
	if err != nil {
		return nil, err
	}
	if v == nil {
		return nil, cmp.Or[error](c.authorizeAfterMiss(auth.Describe), schemaNotFound.errorf("Schema not found"))
	}
	return c.formatVersion(v)
}

// authorizeAfterMiss is authorize for a request that would have needed no permission if it had found a version.
func (c *call) authorizeAfterMiss(op auth.Operation) error {
	if err := c.authorize(op, c.subject); err != nil {
		return forbidden.errorf("%v That permission is required because the schema matches no version that this user may read.", err)
	}
	return nil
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
		case n.Metadata != nil && !bytes.Equal(n.Metadata, v.Metadata):
		case len(references) > 0 && !slices.Equal(references, sortReferences(v.References)):
		case slices.Equal(n.References, v.References) && (n.Metadata == nil) == (v.Metadata == nil) && v.RuleSet == nil:
			exact = append(exact, v)
		default:
			others = append(others, v)
		}
	}
	return append(exact, others...)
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

// findEquivalent searches the ranked versions for a form of the candidate.
func (c *call) findEquivalent(ctx context.Context, n *candidate, versions []*version, normalize bool) (*version, error) {
	if err := c.parseCandidate(ctx, n); err != nil {
		return nil, err
	}
	for _, form := range c.listForms(n, normalize) {
		v, err := c.findForm(ctx, n, versions, form)
		if v != nil || err != nil {
			return v, err
		}
	}
	return nil, nil
}

// listForms returns the forms in which a version may have the parsed candidate, the best one first.
func (c *call) listForms(n *candidate, normalize bool) (forms []schema.Form) {
	if !normalize {
		forms = append(forms, schema.Canonical)
		// No record names a message of an import by its index, and this client cannot add the version that it lacks.
		isImport := strings.HasSuffix(c.subject, ".proto")
		if isImport && n.parsed.IsRenumbered() && !c.decide(auth.Write, c.subject).Allowed {
			forms = append(forms, schema.Normal)
		}
		return forms
	}
	// Only Java's serializer renumbers its messages, and only if it requests normalization itself. Any other client
	// is better served by a version with its own numbers.
	if n.parsed.IsRenumbered() && (n.parsed.Protobuf().IsGenerated || !c.flag("normalize")) {
		forms = append(forms, schema.Canonical)
	}
	forms = append(forms, schema.Normal)
	if n.isLookup && n.Type == schema.Protobuf { // A registration must be able to change an enum's default.
		forms = append(forms, schema.ConfluentNormal)
	}
	return forms
}

// findForm returns the first version with the text and meaning of a form, or else the first with its meaning, or nil.
func (c *call) findForm(ctx context.Context, n *candidate, versions []*version, form schema.Form) (found *version, _ error) {
	text := n.parsed.Normalized()
	if form == schema.Canonical {
		text = n.parsed.Text()
	}
	if v := n.findText(versions, text); v != nil || len(versions) == 0 { // saves parsing the versions
		return v, nil
	}
	want, err := n.parsed.Identity(form)
	if err != nil {
		return nil, newInvalidSchema(n.Type, err)
	}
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
	parsed, err := c.parseStored(ctx, e)
	switch {
	case err == nil:
		identity, _ := parsed.Identity(schema.Canonical) // zero if it fails
		e.identity.Store(&identity)
		return identity, nil
	case ctx.Err() != nil:
		return schema.Identity{}, errVersionsNotParsed
	case errors.As(err, new(*apiError)):
		return schema.Identity{}, nil
	}
	return schema.Identity{}, err
}
