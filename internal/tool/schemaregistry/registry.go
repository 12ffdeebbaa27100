package schemaregistry

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/travisjeffery/jocko/internal/registry/schema"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

const (
	requestTimeout = 5 * time.Second
	loadTimeout    = 10 * time.Second // for a schema and its references
	maxSchemaBytes = 4 << 20          // of a response, and of a schema with its references
	maxReferences  = 500
)

// errUnavailable marks a failure that would affect any schema ID.
var errUnavailable = errors.New("schema registry request failed")

// errNoRegistry is cached like an outage, because the registry may be enabled later.
var errNoRegistry = fmt.Errorf("%w: %w", errUnavailable, ErrNotEncoded)

// loadSchema requests a schema and its references, and compiles them.
func (d *Decoder) loadSchema(ctx context.Context, id int) (*compiledSchema, error) {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	root, err := d.registry.loader.SchemaByID(ctx, id)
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
		return &compiledSchema{format: "json", decode: decodeJSON}, nil
	}
	refs := references{registry: d.registry.loader, seen: make(map[sr.SchemaReference]bool), size: len(root.Schema)}
	if err := refs.load(ctx, root); err != nil {
		return nil, err
	}
	s := &compiledSchema{format: strings.ToLower(root.Type.String()), size: refs.size}
	parsed, err := schema.Parse(ctx, schema.Type(root.Type.String()), root.Schema, refs.sources)
	if err != nil {
		return nil, fmt.Errorf("invalid %s schema: %w", s.format, err)
	}
	if root.Type == sr.TypeProtobuf {
		s.decode = protobufSchema{parsed.Protobuf()}.decode
	} else {
		s.decode = avroSchema{parsed.Avro()}.decode
	}
	return s, nil
}

// isNotFound distinguishes a missing schema, subject or version from the 404 for a wrong URL.
func isNotFound(r *sr.ResponseError) bool {
	return r.StatusCode == http.StatusNotFound && r.ErrorCode/100 == http.StatusNotFound
}

// describeRequestError returns a short error, which wraps errUnavailable unless it is specific to one schema.
func describeRequestError(err error) error {
	var r *sr.ResponseError
	switch {
	case errors.As(err, new(*http.MaxBytesError)):
		return fmt.Errorf("response exceeds %d MiB", maxSchemaBytes>>20)
	case !errors.As(err, &r):
		return fmt.Errorf("%w: %s", errUnavailable, strings.TrimPrefix(describeError(err).Error(), "schema registry: ")) // A timeout here is not the caller's.
	}
	err = fmt.Errorf("GET %s: HTTP %d: %.200q", r.URL, r.StatusCode, r.Error())
	if isNotFound(r) || r.StatusCode == http.StatusForbidden {
		return err
	}
	return fmt.Errorf("%w: %w", errUnavailable, err)
}

// references collects the schemas that a schema refers to, directly or indirectly.
type references struct {
	registry *sr.Client
	seen     map[sr.SchemaReference]bool
	sources  []schema.Source // each follows those that it refers to
	size     int
}

func (r *references) load(ctx context.Context, s sr.Schema) error {
	for _, ref := range s.References {
		if r.seen[ref] {
			continue
		}
		r.seen[ref] = true
		if len(r.seen) > maxReferences {
			return fmt.Errorf("more than %d references", maxReferences)
		}
		// Records outlive the soft deletion of their schemas.
		found, err := r.registry.SchemaByVersion(sr.WithParams(ctx, sr.ShowDeleted), ref.Subject, ref.Version)
		if err != nil {
			return fmt.Errorf("reference %.200q: %w", ref.Name, describeRequestError(err))
		}
		if r.size += len(found.Schema.Schema); r.size > maxSchemaBytes {
			return fmt.Errorf("schema and references exceed %d MiB", maxSchemaBytes>>20)
		}
		if err := r.load(ctx, found.Schema); err != nil {
			return err
		}
		r.sources = append(r.sources, schema.Source{Name: ref.Name, Text: found.Schema.Schema})
	}
	return nil
}
