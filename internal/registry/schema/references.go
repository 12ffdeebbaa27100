package schema

import (
	"cmp"
	"fmt"
	"slices"
)

// A Reference names the version of a subject that an import, a $ref or an Avro type name stands for.
type Reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

// Limits on everything that a schema refers to, directly or indirectly.
const (
	MaxReferences      = 1000
	maxReferencedBytes = 4 << 20
)

// ErrTooManyReferences is the error of Resolve at those limits.
var ErrTooManyReferences = fmt.Errorf("a schema may refer to at most %d schemas with %d MiB in total", MaxReferences, maxReferencedBytes>>20)

// Resolve returns the sources for a schema's references. load returns the text and the references of a version.
//
// A name stands for one version, although schemas may refer to different ones: the schema's own reference, or else the
// first that is found. It fails with ErrTooManyReferences, or with the error of load.
func Resolve(references []Reference, load func(Reference) (string, []Reference, error)) ([]Source, error) {
	r := resolver{load: load, own: make(map[string]Reference), seen: make(map[string]bool)}
	for _, ref := range slices.Backward(references) {
		r.own[ref.Name] = ref
	}
	err := r.visit(references)
	return r.sources, err
}

type resolver struct {
	load    func(Reference) (string, []Reference, error)
	own     map[string]Reference
	seen    map[string]bool
	sources []Source
	size    int
}

func (r *resolver) visit(references []Reference) error {
	for _, ref := range references {
		if r.seen[ref.Name] {
			continue
		}
		r.seen[ref.Name] = true
		text, indirect, err := r.load(cmp.Or(r.own[ref.Name], ref))
		if err != nil {
			return err
		}
		r.size += len(text)
		if len(r.seen) > MaxReferences || r.size > maxReferencedBytes {
			return ErrTooManyReferences
		}
		if err := r.visit(indirect); err != nil {
			return err
		}
		r.sources = append(r.sources, Source{Name: ref.Name, Text: text})
	}
	return nil
}
