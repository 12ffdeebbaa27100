package schema

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

const (
	// validationTimeout bounds the compilation of a schema, and each validation.
	validationTimeout = 5 * time.Second
	// A validation may apply this many subschemas, and more for each byte of the value. Each can leave an error in memory.
	baseSubschemas    = 50_000
	subschemasPerByte = 2
)

// ValidateJSON returns an error that names the first violations if value is not JSON that a JSON schema accepts.
//
// It also fails for another format, for a schema that violates its meta-schema, and with ErrTooComplex after 5
// seconds, or work that is out of proportion to the value. The first call compiles the schema. Calls for one schema run
// one at a time.
func (s *Schema) ValidateJSON(value []byte) error {
	if s.typ != JSON {
		return fmt.Errorf("the schema is %s, not JSON", s.typ)
	}
	if !utf8.Valid(value) {
		return errNotUTF8
	}
	v, err := jsonschema.UnmarshalJSON(bytes.NewReader(value)) // decodeJSON is several times as slow, because it keeps the order of keys
	if err == nil {
		err = checkBounds(v, 0)
	}
	if err != nil {
		return fmt.Errorf("invalid JSON: %w", err)
	}
	return s.json.validator.validate(v, baseSubschemas+subschemasPerByte*len(value))
}

// checkBounds applies the limits of decodeJSON to a value that the library has decoded.
func checkBounds(v any, depth int) error {
	if depth > maxJSONDepth {
		return errJSONTooDeep
	}
	var err error
	switch v := v.(type) {
	case json.Number:
		err = checkNumber(v)
	case []any:
		for _, element := range v {
			err = cmp.Or(err, checkBounds(element, depth+1))
		}
	case map[string]any:
		for _, member := range v {
			err = cmp.Or(err, checkBounds(member, depth+1))
		}
	}
	return err
}

// jsonValidator runs the library, which has no bounds of its own. It is an extension of every subschema, and stops the
// library with a panic when the work is spent.
type jsonValidator struct {
	document   any
	references map[string]any

	mu             sync.Mutex
	work           work // of the current call
	applied, limit int  // subschemas in the current call
	compiled       *jsonschema.Schema
	compileErr     error
}

func (v *jsonValidator) validate(value any, limit int) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.compiled == nil && v.compileErr == nil {
		v.compileErr = v.run(v.compile)
	}
	if v.compileErr != nil {
		return fmt.Errorf("cannot validate with this schema: %w", v.compileErr)
	}
	v.applied = 0
	v.limit = limit
	return v.run(func() error { return v.compiled.Validate(value) })
}

func (v *jsonValidator) run(f func() error) (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), validationTimeout)
	defer cancel()
	v.work = work{ctx: ctx}
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("unsupported schema: %v", r)
		}
		if errors.Is(v.work.err, context.DeadlineExceeded) {
			err = fmt.Errorf("%w: it takes more than %v to check", ErrTooComplex, validationTimeout)
		} else if v.work.err != nil {
			err = v.work.err
		}
	}()
	err = f()
	var invalidSchema *jsonschema.SchemaValidationError
	if errors.As(err, &invalidSchema) {
		err = invalidSchema.Err
	}
	var invalid *jsonschema.ValidationError
	if errors.As(err, &invalid) {
		return errors.New(strings.Join(appendViolations(nil, invalid), "; "))
	}
	return err
}

// appendViolations appends the first leaves of a tree of errors.
func appendViolations(list []string, e *jsonschema.ValidationError) []string {
	if len(e.Causes) == 0 {
		return append(list, fmt.Sprintf("%.300s", e.Error()))
	}
	for _, cause := range e.Causes {
		if len(list) < 5 {
			list = appendViolations(list, cause)
		}
	}
	return list
}

func (v *jsonValidator) compile() (err error) {
	drafts := map[int]*jsonschema.Draft{
		4: jsonschema.Draft4, 6: jsonschema.Draft6, 7: jsonschema.Draft7, 2019: jsonschema.Draft2019, 2020: jsonschema.Draft2020,
	}
	c := jsonschema.NewCompiler()
	c.DefaultDraft(drafts[draftIn(v.document, 7)])
	c.UseLoader(v)
	c.UseRegexpEngine(func(source string) (jsonschema.Regexp, error) {
		return boundPattern{&jsonPattern{source: source}, &v.work}, checkPatternSyntax(source)
	})
	c.AssertVocabs()
	c.RegisterVocabulary(&jsonschema.Vocabulary{URL: rootURL + "meter", Compile: v.compileSubschema})
	c.RegisterFormat(&jsonschema.Format{Name: "uri", Validate: validateURI})
	if err := c.AddResource(rootURL, plainDocument(v.document)); err != nil {
		return err
	}
	v.compiled, err = c.Compile(rootURL)
	return err
}

// compileSubschema makes v an extension of a subschema that the library has compiled.
func (v *jsonValidator) compileSubschema(c *jsonschema.CompilerContext, _ map[string]any) (jsonschema.SchemaExt, error) {
	// Up to draft 7, the siblings of $ref are ignored, but the library would apply const.
	if s := c.Enqueue(nil); s.Ref != nil && s.DraftVersion < 2019 {
		s.Const = nil
	}
	v.work.spend(1)
	return v, v.work.err
}

// validateURI replaces the library's check, which accepts characters that RFC 3986 excludes, such as a space.
func validateURI(value any) error {
	text, isString := value.(string)
	if !isString {
		return nil
	}
	address, err := url.Parse(text)
	if err == nil && (!address.IsAbs() || strings.ContainsAny(text, " \"<>\\^`{|}")) {
		return errors.New("it is relative, or has a character that must be escaped")
	}
	return err
}

// Load implements jsonschema.URLLoader with the references.
func (v *jsonValidator) Load(address string) (any, error) {
	document, ok := v.references[address]
	if !ok {
		return nil, errors.New("it is not among the schema's references")
	}
	return plainDocument(document), nil
}

// Validate implements jsonschema.SchemaExt.
func (v *jsonValidator) Validate(*jsonschema.ValidatorContext, any) {
	v.applied++
	if v.applied > v.limit {
		v.work.exceed("it applies more than %d subschemas to the value", v.limit)
	}
	if !v.work.spend(0) {
		panic(v.work.err)
	}
}

// boundPattern implements jsonschema.Regexp.
type boundPattern struct {
	*jsonPattern
	work *work
}

func (p boundPattern) String() string { return p.source }

func (p boundPattern) MatchString(text string) bool { return p.matches(p.work, text) }

// plainDocument removes an unknown $schema, which the library would try to load.
func plainDocument(document any) any {
	plain := plainValue(document)
	if m, ok := plain.(map[string]any); ok && declaredDraft(document) == 0 {
		delete(m, "$schema")
	}
	return plain
}

// plainValue converts objects to maps.
func plainValue(v any) any {
	switch v := v.(type) {
	case *object:
		m := make(map[string]any, len(v.members))
		for _, member := range v.members {
			m[member.key] = plainValue(member.value)
		}
		return m
	case []any:
		list := make([]any, len(v))
		for i, element := range v {
			list[i] = plainValue(element)
		}
		return list
	}
	return v
}
