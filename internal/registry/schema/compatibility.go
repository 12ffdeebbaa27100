package schema

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

const (
	// maxSteps bounds the work of a comparison to a few seconds. A step compares two types, fields or values.
	maxSteps = 10_000_000
	// maxPairs bounds the results that a comparison remembers, and with them its memory.
	maxPairs = 250_000
	// maxRecursion bounds the stack. References make a chain of types longer than the nesting of the text.
	maxRecursion = 5000
	maxReasons   = 20
)

// ErrTooComplex means that an operation exceeded the fixed bound on its work.
var ErrTooComplex = errors.New("the schema is too complex")

// CheckCompatibility returns up to 20 reasons why data written with writer cannot be read with reader, or none if it
// can. Each starts with the path of the field, and ends with the names that Confluent's registry has for the incompatibility,
// because applications' tests assert on those. The error is that of ctx, or wraps ErrTooComplex.
//
// The verdicts are those of Confluent's registry, which accepts some changes that lose or misread data:
//
//   - Avro: logical types, such as the scale of a decimal, are ignored. Bytes may become a string. Two fields may read
//     one through an alias. A union is compatible if any branch is, although a decoder tries only the first that matches.
//   - Protobuf: the order of messages, the values of enums and extensions are ignored. Integers may narrow, and bytes may
//     become a string. A repeated field may become singular, even a packed one if the reader has no label. A field that
//     moves into, out of or between oneofs may change its type, and those of different oneofs may be merged.
//   - JSON Schema: format, the subschema of contains, propertyNames, if, then, else and draft 4's exclusive
//     bounds are ignored, as are the patternProperties and required names that match no listed property. The
//     alternatives of a oneOf may overlap. A property may become required if it has a default, or is new in an open
//     object and accepts any value.
func CheckCompatibility(ctx context.Context, reader, writer *Schema) ([]string, error) {
	if reader.typ != writer.typ {
		return []string{fmt.Sprintf("the reader schema is %s, but the writer schema is %s", reader.typ, writer.typ)}, nil
	}
	w := &work{ctx: ctx}
	var found problems
	switch reader.typ {
	case Avro:
		found = compareAvro(w, reader.avro.root, writer.avro.root)
	case Protobuf:
		found = compareProtobuf(w, reader.protobuf, writer.protobuf)
	case JSON:
		found = compareJSON(w, reader.json.root, writer.json.root)
	}
	if !w.spend(1) {
		return nil, w.err
	}
	var reasons []string
	for _, p := range found {
		reasons = append(reasons, p.String())
	}
	return reasons, nil
}

// work bounds a traversal. Once err is set, results are meaningless.
type work struct {
	ctx          context.Context
	steps, depth int
	err          error
}

// spend reports whether the traversal may take more steps.
func (w *work) spend(steps int) bool {
	w.steps += steps
	if w.err == nil {
		w.err = w.ctx.Err()
	}
	if w.steps > maxSteps {
		w.exceed("it takes more than %d steps to check", maxSteps)
	}
	return w.err == nil
}

func (w *work) exceed(format string, limit int) {
	if w.err == nil {
		w.err = fmt.Errorf("%w: "+format, ErrTooComplex, limit)
	}
}

// enter reports whether the traversal may recurse. The caller calls leave in either case.
func (w *work) enter() bool {
	w.depth++
	if w.depth > maxRecursion {
		w.exceed("it has a chain of more than %d types", maxRecursion)
	}
	return w.spend(1)
}

func (w *work) leave() { w.depth-- }

// pairs remembers the results for pairs of a reader's and a writer's type.
type pairs[T comparable] map[[2]T]problems

// compareOnce calls compare once for a pair. A pair counts as compatible while it is compared, which ends the recursion
// of recursive types.
func (p pairs[T]) compareOnce(w *work, reader, writer T, compare func() problems) problems {
	defer w.leave()
	key := [2]T{reader, writer}
	found, ok := p[key]
	if len(p) > maxPairs {
		w.exceed("it has more than %d pairs of types to compare", maxPairs)
	}
	if !w.enter() || ok {
		return found
	}
	p[key] = nil
	found = compare()
	w.spend(4 * len(found))
	p[key] = found
	return found
}

// A problem is an incompatibility. Most are found in alternatives that are discarded, so the text is built late.
type problem struct {
	path   *pathStep
	names  string // Confluent's names for the incompatibility, separated by commas, or noName
	format string
	args   []any
}

// noName is for an incompatibility that Confluent's registry has no name for.
const noName = ""

// pathStep is a list of the parts of a path, with their separators.
type pathStep struct {
	separator, name string
	next            *pathStep
}

func (p problem) String() string {
	var path strings.Builder
	for step := p.path; step != nil; step = step.next {
		if path.Len() > 500 && step.next != nil {
			continue
		}
		if path.Len() > 500 {
			path.WriteString("/...")
		}
		fmt.Fprintf(&path, "%s%.100s", step.separator, step.name)
	}
	reason := fmt.Sprintf(p.format, p.args...)
	if p.names != noName {
		reason += " (" + p.names + ")"
	}
	if path.Len() == 0 {
		return reason
	}
	return strings.TrimPrefix(path.String(), ".") + ": " + reason
}

type problems []problem

func problemf(name, format string, args ...any) problems {
	return problems{{names: name, format: format, args: args}}
}

func (p *problems) addf(name, format string, args ...any) {
	if len(*p) < maxReasons {
		*p = append(*p, problem{names: name, format: format, args: args})
	}
}

// withName returns a copy in which the first problem has a further name. It is for the problems inside a part of a schema,
// for which Confluent's registry reports an incompatibility of the enclosing type.
func (p problems) withName(name string) problems {
	if len(p) == 0 || slices.Contains(strings.Split(p[0].names, ", "), name) {
		return p
	}
	named := slices.Clone(p) // p may be a remembered result
	named[0].names = strings.TrimPrefix(p[0].names+", "+name, ", ")
	return named
}

func (p *problems) add(more problems) { *p = append(*p, more[:min(len(more), maxReasons-len(*p))]...) }

// addAt adds the problems of a part, and prefixes their paths with its name.
func (p *problems) addAt(separator, name string, more problems) {
	start := len(*p)
	p.add(more)
	for i := start; i < len(*p); i++ {
		(*p)[i].path = &pathStep{separator, name, (*p)[i].path}
	}
}
