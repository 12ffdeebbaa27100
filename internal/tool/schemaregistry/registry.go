package schemaregistry

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/travisjeffery/jocko/internal/registry/schema"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

const (
	requestTimeout = 5 * time.Second
	loadTimeout    = 10 * time.Second // for a schema and its references
	maxSchemaBytes = 4 << 20          // of a response
)

// ErrUnavailable marks a failure that would affect any schema ID.
var ErrUnavailable = errors.New("schema registry request failed")

// errNoRegistry is cached like an outage, because the registry may be enabled later.
var errNoRegistry = fmt.Errorf("%w: %w", ErrUnavailable, ErrNotEncoded)

// loadSchema requests a schema and its references, and compiles them.
func (c *Client) loadSchema(ctx context.Context, id int) (*compiledSchema, error) {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	root, err := c.loader.SchemaByID(ctx, id)
	var response *sr.ResponseError
	switch {
	case errors.As(err, &response) && isNotFound(response):
		return nil, ErrUnknownSchema
	case errors.Is(err, client.ErrNoRegistry):
		return nil, errNoRegistry
	case err != nil:
		return nil, describeRequestError(err)
	case root.Type == sr.TypeJSON:
		// JSON describes itself. It is not validated against the schema, so references are not needed.
		text, err := CompactJSON([]byte(root.Schema))
		if err != nil {
			text = []byte(root.Schema)
		}
		return &compiledSchema{format: "json", decode: decodeJSON, fingerprint: newFingerprint(string(text), nil)}, nil
	}
	sources, err := c.loadReferences(ctx, root)
	if err != nil {
		return nil, err
	}
	s := &compiledSchema{format: strings.ToLower(root.Type.String()), size: len(root.Schema)}
	for _, source := range sources {
		s.size += len(source.Text)
	}
	parsed, err := schema.Parse(ctx, schema.Type(root.Type.String()), root.Schema, sources)
	if err != nil {
		return nil, fmt.Errorf("invalid %s schema: %w", s.format, err)
	}
	s.fingerprint = newFingerprint(parsed.Text(), sources)
	if root.Type == sr.TypeProtobuf {
		s.protobuf = &protobufSchema{parsed.Protobuf()}
		s.decode = s.protobuf.decode
	} else {
		s.decode = avroSchema{parsed.Avro()}.decode
	}
	return s, nil
}

// Fingerprint returns a short text that identifies the schema with an ID, and is the same in each registry that has the
// schema. It fails with ErrUnknownSchema for an unknown ID, and with another error that wraps ErrNotEncoded if the cluster
// has no registry.
func (c *Client) Fingerprint(ctx context.Context, id int) (string, error) {
	s, err := c.loadSchema(ctx, id)
	if err != nil {
		return "", err
	}
	return s.fingerprint, nil
}

func newFingerprint(text string, references []schema.Source) string {
	texts := []string{text}
	for _, source := range references {
		texts = append(texts, source.Text)
	}
	slices.Sort(texts[1:])
	sum := sha256.Sum256([]byte(strings.Join(texts, "\x00")))
	return hex.EncodeToString(sum[:8])
}

// IsForbidden reports whether err is a registry's response that denies access.
func IsForbidden(err error) bool {
	r, ok := errors.AsType[*sr.ResponseError](err)
	return ok && r.StatusCode == http.StatusForbidden
}

// isNotFound distinguishes a missing schema, subject or version from the 404 for a wrong URL.
func isNotFound(r *sr.ResponseError) bool {
	return r.StatusCode == http.StatusNotFound && r.ErrorCode/100 == http.StatusNotFound
}

// describeRequestError returns a short error, which wraps ErrUnavailable unless it is specific to one schema.
func describeRequestError(err error) error {
	var r *sr.ResponseError
	switch {
	case errors.As(err, new(*http.MaxBytesError)):
		return fmt.Errorf("response exceeds %d MiB", maxSchemaBytes>>20)
	case !errors.As(err, &r):
		return fmt.Errorf("%w: %s", ErrUnavailable, strings.TrimPrefix(describeError(err).Error(), "schema registry: ")) // A timeout here is not the caller's.
	}
	err = fmt.Errorf("GET %s: HTTP %d: %.200q", r.URL, r.StatusCode, r.Error())
	if isNotFound(r) || r.StatusCode == http.StatusForbidden {
		return err
	}
	return fmt.Errorf("%w: %w", ErrUnavailable, err)
}

// loadReferences requests the schemas that s refers to, directly or indirectly.
func (c *Client) loadReferences(ctx context.Context, s sr.Schema) ([]schema.Source, error) {
	convert := func(references []sr.SchemaReference) (converted []schema.Reference) {
		for _, r := range references {
			converted = append(converted, schema.Reference{Name: r.Name, Subject: r.Subject, Version: int32(r.Version)})
		}
		return converted
	}
	return schema.Resolve(convert(s.References), func(r schema.Reference) (string, []schema.Reference, error) {
		// Records outlive the soft deletion of their schemas.
		found, err := c.loader.SchemaByVersion(sr.WithParams(ctx, sr.ShowDeleted), r.Subject, int(r.Version))
		if err != nil {
			return "", nil, fmt.Errorf("reference %.200q: %w", r.Name, describeRequestError(err))
		}
		return found.Schema.Schema, convert(found.References), nil
	})
}
