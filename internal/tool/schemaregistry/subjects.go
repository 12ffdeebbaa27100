package schemaregistry

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/rogpeppe/go-internal/diff"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// Latest stands for the highest version of a subject, wherever a version is expected.
const Latest = 0

// Definition is a schema as it is registered.
type Definition struct {
	Type       string      `json:"type"` // avro, protobuf or json
	References []Reference `json:"references"`
	Text       string      `json:"schema"`
}

// Reference binds a name in a schema to another schema. The name is that of an Avro type, the path of a Protobuf import,
// or the target of a $ref.
type Reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int    `json:"version"` // may be Latest in a request
}

// String returns the reference as ParseReference accepts it.
func (r Reference) String() string { return fmt.Sprintf("%s=%s:%d", r.Name, r.Subject, r.Version) }

// Version is a registered schema. One that was requested by its ID has neither Subject nor Version.
type Version struct {
	Subject string `json:"subject,omitempty"`
	Version int    `json:"version,omitempty"`
	ID      int    `json:"id"`
	Definition
}

// Types lists the values of Definition.Type.
var Types = []string{"avro", "protobuf", "json"}

// ParseType returns the type with a name, in any case, or if that is empty the type of a file's extension. It fails if
// there is no such type.
func ParseType(name, file string) (string, error) {
	if name == "" {
		name = map[string]string{".avsc": "avro", ".proto": "protobuf", ".json": "json"}[strings.ToLower(filepath.Ext(file))]
	}
	switch {
	case name == "":
		return "", errors.New("it is required, except for a file whose name ends in .avsc, .proto or .json")
	case !slices.Contains(Types, strings.ToLower(name)):
		return "", fmt.Errorf("want avro, protobuf or json, not %q", name)
	}
	return strings.ToLower(name), nil
}

// ParseVersion parses a positive number, or "latest".
func ParseVersion(text string) (int, error) {
	if text == "latest" {
		return Latest, nil
	}
	version, err := strconv.ParseInt(text, 10, 32)
	if err != nil || version < 1 {
		return 0, fmt.Errorf("%q is not a version: want a number from 1, or latest", text)
	}
	return int(version), nil
}

// SplitVersion parses SUBJECT or SUBJECT:VERSION. Text after the last colon that is not a version is part of the subject.
func SplitVersion(text string) (subject string, version int) {
	at := strings.LastIndexByte(text, ':')
	if version, err := ParseVersion(text[at+1:]); at > 0 && err == nil {
		return text[:at], version
	}
	return text, Latest
}

// ParseReferences parses texts of the form NAME=SUBJECT or NAME=SUBJECT:VERSION, and fails for any other.
func ParseReferences(texts []string) ([]Reference, error) {
	var refs []Reference
	for _, text := range texts {
		name, target, _ := strings.Cut(text, "=")
		if name == "" || target == "" {
			return nil, fmt.Errorf("%q is not of the form NAME=SUBJECT or NAME=SUBJECT:VERSION", text)
		}
		subject, version := SplitVersion(target)
		refs = append(refs, Reference{name, subject, version})
	}
	return refs, nil
}

// Format returns the schema's text for a reader: JSON is indented, and the last line is terminated.
func (d Definition) Format() string {
	text := strings.TrimSpace(d.Text)
	var indented bytes.Buffer
	if d.Type != "protobuf" && measureIndentation(text) <= maxResponseBytes/4 && json.Indent(&indented, []byte(text), "", "  ") == nil {
		text = indented.String()
	}
	return text + "\n"
}

// Compact reverses Format: it returns the schema's text without the white space that JSON allows.
func (d Definition) Compact() string {
	if compact, err := CompactJSON([]byte(d.Text)); d.Type != "protobuf" && err == nil {
		return string(compact)
	}
	return strings.TrimSpace(d.Text)
}

// measureIndentation estimates the bytes that indenting adds to JSON, which are quadratic in its depth.
func measureIndentation(text string) (size int) {
	depth := 0
	isQuoted := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			isQuoted = !isQuoted
		case isQuoted:
		case c == '{' || c == '[':
			depth++
			size += 4 * depth
		case c == '}' || c == ']':
			depth--
		case c == ',':
			size += 2 * depth
		}
	}
	return size
}

// Diff returns the differences between the references and the texts of two schemas as a unified diff, or "" if there are
// none.
func Diff(fromName string, from Definition, toName string, to Definition) string {
	describe := func(d Definition) []byte {
		var text []byte
		if from.Type != to.Type {
			text = fmt.Appendf(text, "type %s\n", d.Type)
		}
		for _, ref := range d.References {
			text = fmt.Appendf(text, "reference %v\n", ref)
		}
		return append(text, d.Format()...)
	}
	// The first line would repeat the names.
	_, unified, _ := strings.Cut(string(diff.Diff(fromName, describe(from), toName, describe(to))), "\n")
	return unified
}

func newVersion(s sr.SubjectSchema) Version {
	d := Definition{Type: strings.ToLower(s.Type.String()), References: []Reference{}, Text: s.Schema.Schema}
	for _, ref := range s.References {
		d.References = append(d.References, Reference(ref))
	}
	return Version{Subject: s.Subject, Version: s.Version, ID: s.ID, Definition: d}
}

// convert returns a definition as the API takes it, with a number for each reference to the latest version.
func (c *Client) convert(ctx context.Context, d Definition) (sr.Schema, error) {
	s, err := d.toAPI()
	if err != nil {
		return s, err
	}
	for i, ref := range s.References {
		if ref.Version == Latest {
			found, err := c.Get(ctx, ref.Subject, Latest)
			if err != nil {
				return s, fmt.Errorf("reference %s: %w", ref.Name, err)
			}
			s.References[i].Version = found.Version
		}
	}
	return s, nil
}

// toAPI fails for an unknown type.
func (d Definition) toAPI() (sr.Schema, error) {
	s := sr.Schema{Schema: d.Text}
	for _, ref := range d.References {
		s.References = append(s.References, sr.SchemaReference(ref))
	}
	err := s.Type.UnmarshalText([]byte(d.Type))
	return s, err
}

// apiVersion returns a version as package sr takes it.
func apiVersion(version int) int {
	if version == Latest {
		return -1
	}
	return version
}

// IncludeDeleted returns a context with which Subjects, Versions and Get also find what was soft-deleted.
func IncludeDeleted(ctx context.Context) context.Context { return sr.WithParams(ctx, sr.ShowDeleted) }

// Normalize returns a context with which Register, Lookup and Check normalize their schema.
func Normalize(ctx context.Context) context.Context { return sr.WithParams(ctx, sr.Normalize) }

// Subjects returns the subjects that the client may see, sorted.
func (c *Client) Subjects(ctx context.Context) ([]string, error) {
	subjects, err := c.api.Subjects(ctx)
	slices.Sort(subjects)
	return subjects, describeError(err)
}

// Versions returns a subject's versions in ascending order. It fails if there are none.
func (c *Client) Versions(ctx context.Context, subject string) ([]int, error) {
	versions, err := c.api.SubjectVersions(ctx, subject)
	if err == nil && len(versions) == 0 {
		return nil, fmt.Errorf("subject %s has no versions", subject)
	}
	slices.Sort(versions)
	return versions, describeError(err)
}

// Get returns a version of a subject. It fails if that does not exist.
func (c *Client) Get(ctx context.Context, subject string, version int) (Version, error) {
	found, err := c.api.SchemaByVersion(ctx, subject, apiVersion(version))
	return newVersion(found), describeError(err)
}

// GetAll returns all versions of a subject in ascending order. It fails if there are none.
func (c *Client) GetAll(ctx context.Context, subject string) (versions []Version, _ error) {
	found, err := c.api.Schemas(ctx, subject)
	for _, s := range found {
		versions = append(versions, newVersion(s))
	}
	return versions, describeError(err)
}

// GetByID returns the schema with an ID. It fails if that does not exist.
func (c *Client) GetByID(ctx context.Context, id int) (Version, error) {
	found, err := c.api.SchemaByID(ctx, id)
	return newVersion(sr.SubjectSchema{ID: id, Schema: found}), describeError(err)
}

// HasSubject reports whether a subject has a version, which it does not in a cluster without a registry. It fails if that
// is unknown.
func (c *Client) HasSubject(ctx context.Context, subject string) (bool, error) {
	_, err := c.Get(ctx, subject, Latest)
	if errors.Is(err, client.ErrNoRegistry) || hasCode(err, sr.ErrSubjectNotFound, sr.ErrVersionNotFound) {
		return false, nil
	}
	return err == nil, err
}

// FindVersions returns the version that has a schema ID in each subject. It fails if the ID does not exist.
func (c *Client) FindVersions(ctx context.Context, id int) (map[string]int, error) {
	found, err := c.api.SchemaVersionsByID(ctx, id)
	versions := make(map[string]int)
	for _, v := range found {
		versions[v.Subject] = v.Version
	}
	return versions, describeError(err)
}

// Lookup returns the version of a subject that has a schema, or nil if there is none. It may fail for an invalid schema.
func (c *Client) Lookup(ctx context.Context, subject string, d Definition) (*Version, error) {
	s, err := c.convert(ctx, d)
	if err != nil {
		return nil, err
	}
	found, err := c.api.LookupSchema(ctx, subject, s)
	switch {
	case hasCode(err, sr.ErrSubjectNotFound, sr.ErrSchemaNotFound):
		return nil, nil
	case err != nil:
		return nil, describeError(err)
	}
	return new(newVersion(found)), nil
}

// Verdict is the result of a compatibility check.
type Verdict struct {
	Compatible bool     `json:"compatible"`
	Reasons    []string `json:"reasons"` // why it is not, in the registry's words
}

// Check reports whether a subject's compatibility level allows a schema as the next version, which it does for a new
// subject. It fails for an invalid schema, although some registries return that as a reason.
func (c *Client) Check(ctx context.Context, subject string, d Definition) (Verdict, error) {
	s, err := c.convert(ctx, d)
	if err != nil {
		return Verdict{}, err
	}
	const versionsOfLevel = -2
	result, err := c.api.CheckCompatibility(sr.WithParams(ctx, sr.Verbose), subject, versionsOfLevel, s)
	if result.Is || hasCode(err, sr.ErrSubjectNotFound) {
		return Verdict{Compatible: true, Reasons: []string{}}, nil
	}
	return Verdict{Reasons: append([]string{}, result.Messages...)}, describeError(err)
}

// Register adds a schema to a subject, and returns the version that has it. That is an existing one if the schema is not
// new. It fails for an invalid or incompatible schema, which changes nothing.
func (c *Client) Register(ctx context.Context, subject string, d Definition) (Version, error) {
	if err := client.CheckNewName("subject", subject); err != nil {
		return Version{}, err
	}
	s, err := c.convert(ctx, d)
	if err != nil {
		return Version{}, err
	}
	id, err := c.api.RegisterSchema(ctx, subject, s, -1, -1)
	if err != nil {
		return Version{}, describeError(err)
	}
	found, err := c.api.LookupSchema(ctx, subject, s) // older registries respond with only the ID
	if err != nil {
		return Version{}, fmt.Errorf("the schema was registered with ID %d, but its version is unknown: %w", id, describeError(err))
	}
	return newVersion(found), nil
}

// ErrIncompatible is the prediction that a subject's compatibility level would reject a schema.
var ErrIncompatible = errors.New("the schema is not compatible")

// CheckRegister is the dry run of Register for a new schema. It returns the error that it predicts.
func (c *Client) CheckRegister(ctx context.Context, subject string, d Definition) error {
	if err := client.CheckNewName("subject", subject); err != nil {
		return err
	}
	if err := c.CheckWritable(ctx, subject); err != nil {
		return err
	}
	verdict, err := c.Check(ctx, subject, d)
	if err != nil || verdict.Compatible {
		return err
	}
	return fmt.Errorf("%w%w", ErrIncompatible, client.ListError("", verdict.Reasons...))
}

// CheckWritable fails if the client's permissions or a subject's mode would reject any new schema.
func (c *Client) CheckWritable(ctx context.Context, subject string) error {
	if err := c.checkMode(ctx, subject, modeReadWrite); err != nil {
		return err
	}
	return c.checkPermission(ctx, subject, kmsg.ACLOperationWrite)
}

// Deletion selects what to delete.
type Deletion struct {
	Subject string `json:"subject"`
	Version int    `json:"version"` // 0 selects all versions
	// Permanent also removes the schemas, so that records with their IDs can no longer be decoded.
	Permanent bool `json:"permanent"`
}

// Delete deletes versions and returns their numbers. It fails if there are none, or if another schema refers to one. If a
// permanent deletion fails, the versions may have been soft-deleted.
func (c *Client) Delete(ctx context.Context, d Deletion) ([]int, error) {
	remove := func(how sr.DeleteHow) (versions []int, err error) {
		if d.Version == 0 {
			return c.api.DeleteSubject(ctx, d.Subject, how)
		}
		return []int{d.Version}, c.api.DeleteSchema(ctx, d.Subject, d.Version, how)
	}
	versions, err := remove(sr.SoftDelete) // which the API requires before a permanent deletion
	mayBeSoftDeleted := hasCode(err, sr.ErrSubjectSoftDeleted, sr.ErrSchemaVersionSoftDeleted, sr.ErrSubjectNotFound, sr.ErrVersionNotFound)
	if d.Permanent && (err == nil || mayBeSoftDeleted) {
		versions, err = remove(sr.HardDelete)
	}
	slices.Sort(versions)
	return versions, describeError(err)
}

// CheckDelete is the dry run of Delete. It returns the versions, or the error that it predicts.
func (c *Client) CheckDelete(ctx context.Context, d Deletion) ([]int, error) {
	listing := ctx
	if d.Permanent {
		listing = IncludeDeleted(ctx)
	}
	versions, err := c.Versions(listing, d.Subject)
	if err != nil {
		return nil, err
	}
	if d.Version != 0 {
		if !slices.Contains(versions, d.Version) {
			return nil, fmt.Errorf("subject %s has no version %d", d.Subject, d.Version)
		}
		versions = []int{d.Version}
	}
	for _, version := range versions {
		var ids []int
		path := fmt.Sprintf("/subjects/%s/versions/%d/referencedby", url.PathEscape(d.Subject), version)
		err := c.api.Do(ctx, http.MethodGet, path, nil, &ids)
		if err != nil && !hasCode(err, sr.ErrSubjectNotFound, sr.ErrVersionNotFound) { // as for a soft-deleted version
			return nil, describeError(err)
		}
		if len(ids) > 0 {
			return nil, fmt.Errorf("the schema with ID %d refers to version %d of %s", ids[0], version, d.Subject)
		}
	}
	if err := c.checkMode(ctx, d.Subject, modeReadWrite, modeImport); err != nil {
		return nil, err
	}
	return versions, c.checkPermission(ctx, d.Subject, kmsg.ACLOperationDelete)
}
