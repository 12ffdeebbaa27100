package schemaregistry

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// Catalog holds the schemas that some records need, with the schemas to which those refer. It takes them from a registry, or from a
// file in which an earlier Catalog was saved. It is not safe for concurrent use.
type Catalog struct {
	// OnAdd, if not nil, receives each new entry after those to which it refers.
	OnAdd func(Version)

	registry  *Client // nil if all entries come from Add
	byID      map[int]Version
	byVersion map[subjectVersion]Version
}

type subjectVersion struct {
	subject string
	version int
}

// History is the state of a subject in a Catalog.
type History struct {
	Subject       string `json:"subject"`
	Compatibility string `json:"compatibility"`
	Versions      []int  `json:"versions"` // ascending; empty if the subject does not exist
}

// NewCatalog returns an empty Catalog. registry may be nil.
func NewCatalog(registry *Client) *Catalog {
	return &Catalog{registry: registry, byID: map[int]Version{}, byVersion: map[subjectVersion]Version{}}
}

// Add adds an entry. Of several entries with one ID, Find returns the first.
func (c *Catalog) Add(v Version) {
	if _, isKnown := c.byID[v.ID]; !isKnown {
		c.byID[v.ID] = v
	}
	c.byVersion[subjectVersion{v.Subject, v.Version}] = v
	if c.OnAdd != nil {
		c.OnAdd(v)
	}
}

// Get returns the entry for a version of a subject. It fails if there is none.
func (c *Catalog) Get(subject string, version int) (Version, error) {
	v, isKnown := c.byVersion[subjectVersion{subject, version}]
	if !isKnown {
		return v, fmt.Errorf("version %d of the subject %s is missing", version, subject)
	}
	return v, nil
}

// addWithReferences fails if a request does. A schema can refer only to earlier ones, so the recursion ends.
func (c *Catalog) addWithReferences(ctx context.Context, v Version, depth int) error {
	if depth > maxDepth {
		return fmt.Errorf("the references of schema %d are nested more than %d levels deep", v.ID, maxDepth)
	}
	for _, ref := range v.References {
		if _, err := c.Get(ref.Subject, ref.Version); err == nil {
			continue
		}
		referenced, err := c.registry.Get(IncludeDeleted(ctx), ref.Subject, ref.Version)
		if err == nil {
			err = c.addWithReferences(ctx, referenced, depth+1)
		}
		if err != nil {
			return fmt.Errorf("reference %s: %w", ref.Name, err)
		}
	}
	c.Add(v)
	return nil
}

// LoadHistory adds the versions of a subject up to its latest one. That includes soft-deleted ones, because records outlive them. The
// Catalog must have a registry. It fails if a request does, but not if the cluster has no registry.
func (c *Catalog) LoadHistory(ctx context.Context, subject string) (History, error) {
	history := History{Subject: subject}
	if exists, err := c.registry.HasSubject(ctx, subject); !exists {
		return history, err
	}
	latest, err := c.registry.Get(ctx, subject, Latest)
	if err != nil {
		return history, err
	}
	numbers, err := c.registry.Versions(IncludeDeleted(ctx), subject)
	if err != nil {
		return history, err
	}
	for _, number := range numbers[:slices.Index(numbers, latest.Version)+1] {
		v, err := c.registry.Get(IncludeDeleted(ctx), subject, number)
		if err == nil {
			err = c.addWithReferences(ctx, v, 0)
		}
		if err != nil {
			return history, err
		}
		history.Versions = append(history.Versions, number)
	}
	level, _ := c.registry.GetSetting(ctx, Compatibility, subject) // A reader may lack the permission, and the target has a default.
	history.Compatibility = level.Value
	return history, nil
}

// Find returns the entry with an ID, and requests it if necessary. Its subject is "" if the registry names none. It fails with
// ErrUnknownSchema if there is no such schema or no registry, and otherwise if a request does.
func (c *Catalog) Find(ctx context.Context, id int) (Version, error) {
	if v, isKnown := c.byID[id]; isKnown {
		return v, nil
	}
	if c.registry == nil {
		return Version{}, ErrUnknownSchema
	}
	v, err := c.registry.GetByID(ctx, id)
	if errors.Is(err, client.ErrNoRegistry) || hasCode(err, sr.ErrSchemaNotFound) {
		return v, ErrUnknownSchema
	}
	if err != nil {
		return v, err
	}
	if versions, _ := c.registry.FindVersions(IncludeDeleted(ctx), id); len(versions) > 0 { // Some registries lack this request.
		v.Subject = slices.Min(slices.Collect(maps.Keys(versions)))
		v.Version = versions[v.Subject]
	}
	return v, c.addWithReferences(ctx, v, 0)
}

// NewDecoder returns a Decoder for the Catalog's registry, or else for its entries. In that case, no other method may run during a Decode.
func (c *Catalog) NewDecoder() *Decoder {
	if c.registry != nil {
		return NewDecoder(c.registry)
	}
	return NewDecoder(&Client{loader: catalogLoader{c}})
}

// catalogLoader is a schemaLoader without a registry.
type catalogLoader struct{ *Catalog }

// SchemaByID fails like a registry if the Catalog lacks the ID.
func (l catalogLoader) SchemaByID(_ context.Context, id int) (sr.Schema, error) {
	v, isKnown := l.byID[id]
	if !isKnown {
		return sr.Schema{}, &sr.ResponseError{StatusCode: http.StatusNotFound, ErrorCode: sr.ErrSchemaNotFound.Code}
	}
	return v.toAPI()
}

// SchemaByVersion fails like Get.
func (l catalogLoader) SchemaByVersion(_ context.Context, subject string, version int) (found sr.SubjectSchema, _ error) {
	v, err := l.Get(subject, version)
	if err == nil {
		found.Schema, err = v.toAPI()
	}
	return found, err
}
