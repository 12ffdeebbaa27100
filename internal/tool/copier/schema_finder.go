package copier

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

// SchemaUse says whether the keys or the values of a topic are in Confluent's wire format.
type SchemaUse int

// The uses.
const (
	// DetectSchemas takes data for encoded if its ID is in the topic's own subject, or if the data fits the schema with its ID.
	DetectSchemas SchemaUse = iota
	AssumeSchemas           // all data that begins with a known ID is encoded
	IgnoreSchemas           // all data is copied unchanged, and without schemas
)

const (
	// maxUnknownIDs ends the search for schemas in binary data, of which some begins with a zero byte by chance.
	maxUnknownIDs = 100
	// longBytes is the size of the output of Kafka's LongSerializer, which begins like the wire format for most numbers.
	longBytes = 8
)

// part is what a copy knows about the keys or the values.
type part struct {
	name    string // key or value
	use     SchemaUse
	subject string // in the source
	// known has the schema of each ID that was seen, or nil if the source has none.
	known      map[int]*schemaregistry.Version
	unknownIDs int   // since the last known one
	unknown    int64 // data that may be encoded with an unknown schema
}

// schemaFinder finds the schemas of the source's records.
type schemaFinder struct {
	*Options
	catalog    *schemaregistry.Catalog
	key, value part
}

func newSchemaFinder(source Source, o *Options) *schemaFinder {
	newPart := func(name string, use SchemaUse) part {
		return part{name: name, use: use, subject: source.Describe().Topic + "-" + name, known: map[int]*schemaregistry.Version{}}
	}
	return &schemaFinder{Options: o, catalog: source.Catalog(), key: newPart("key", o.KeySchemas), value: newPart("value", o.ValueSchemas)}
}

// listSubjects returns the source's subjects that follow its records.
func (f *schemaFinder) listSubjects() (subjects []string) {
	for _, p := range []*part{&f.key, &f.value} {
		if p.use != IgnoreSchemas {
			subjects = append(subjects, p.subject)
		}
	}
	return subjects
}

func (p *part) mayBeEncoded(data []byte) bool {
	return p.use != IgnoreSchemas && schemaregistry.HasHeader(data)
}

func readSchemaID(data []byte) int { return int(int32(binary.BigEndian.Uint32(data[1:]))) }

// find returns the schema with the ID at the start of data, or nil. It fails if the registry does.
func (f *schemaFinder) find(ctx context.Context, p *part, data []byte) (*schemaregistry.Version, error) {
	if !p.mayBeEncoded(data) {
		return nil, nil
	}
	id := readSchemaID(data)
	schema, wasSeen := p.known[id]
	if !wasSeen && id > 0 && p.unknownIDs < maxUnknownIDs {
		switch found, err := f.catalog.Find(ctx, id); {
		case err == nil:
			schema, p.unknownIDs = &found, 0
		case errors.Is(err, schemaregistry.ErrUnknownSchema), schemaregistry.IsForbidden(err) && len(data) == longBytes:
			p.unknownIDs++
		default:
			return nil, fmt.Errorf("%s: cannot read schema %d (--%[1]s-format none copies the bytes without it): %[3]w", p.name, id, err)
		}
		p.known[id] = schema
	}
	if schema == nil && id > 0 && len(data) != longBytes {
		p.unknown++
	}
	return schema, nil
}

// warnOfUnknown reports data that was copied without its schema, as when the user has not named an external registry.
func (f *schemaFinder) warnOfUnknown() {
	for _, p := range []*part{&f.key, &f.value} {
		if p.unknown > 0 && p.unknownIDs < maxUnknownIDs {
			f.warn("%s began like Confluent's wire format, but the source has no such schema, so the copy has only the bytes; "+
				"--schema-registry names the source's external registry", client.Plural(p.unknown, p.name))
		}
	}
}
