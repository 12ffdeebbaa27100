package copier

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"

	"github.com/travisjeffery/jocko/internal/tool/records"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

// A file has one JSON object on each line: a header, then records and the schemas that they need, and then a trailer. A record is as
// `jocko consume --json` prints it undecoded, and follows its schemas. docs/internals/format/topic-copy.md describes the fields.

const (
	fileVersion = 1
	bufferBytes = 1 << 20
)

// fileEntry is a line that is no record. Exactly one of its fields is set, except that the header also has a Description.
type fileEntry struct {
	Version int `json:"jocko_topic_copy,omitempty"` // the name is records.CopyFileField
	*Description
	Schema  *schemaregistry.Version `json:"schema,omitempty"`
	Trailer *fileTrailer            `json:"end_of_copy,omitempty"`
}

// fileTrailer shows that a file is complete. A reader does not compare the count, so that a user can remove records.
type fileTrailer struct {
	Records int64 `json:"records"`
}

// ToFile writes the selected records of a source to out. It fails with the error of the source or of out, and the output then has no trailer.
func ToFile(ctx context.Context, source Source, out io.Writer, o *Options, counts *Counts) error {
	f := &fileSink{selectingSink: selectingSink{Options: o, counts: counts}, ctx: ctx, out: out}
	f.schemas = newSchemaFinder(source, o)
	source.Catalog().OnAdd = func(v schemaregistry.Version) {
		counts.Schemas.Add(1)
		f.appendEntry(fileEntry{Schema: &v})
	}
	const wantsKeys = true
	if err := source.Inspect(ctx, f.schemas.listSubjects(), wantsKeys); err != nil {
		return err
	}
	description := *source.Describe()
	description.ID = rand.Text()
	if description.Configs == nil {
		o.warn("the file lacks the configs of %s, because the user lacks DESCRIBE_CONFIGS on the topic", description.Topic)
	}
	firstSchemas := f.text
	f.text = nil
	f.appendEntry(fileEntry{Version: fileVersion, Description: &description})
	f.text = append(f.text, firstSchemas...)

	ranges := source.Select().Ranges
	counts.Selected.Store(countOffsets(ranges))
	if err := source.Read(ctx, ranges, f); err != nil {
		return err
	}
	f.schemas.warnOfUnknown()
	f.appendEntry(fileEntry{Trailer: &fileTrailer{Records: counts.Written.Load()}})
	return f.Flush()
}

// fileSink is a records.Sink that writes the lines of a file.
type fileSink struct {
	selectingSink
	ctx            context.Context
	out            io.Writer
	schemas        *schemaFinder
	text           []byte
	records, bytes int64 // in text
}

func (f *fileSink) appendEntry(e fileEntry) {
	line, _ := json.Marshal(e) // Its types cannot fail.
	f.text = append(append(f.text, line...), '\n')
}

// Write fails if the registry or the output does.
func (f *fileSink) Write(r *records.Record) (err error) {
	if isSelected, err := f.selects(r); !isSelected {
		return err
	}
	_, keyErr := f.schemas.find(f.ctx, &f.schemas.key, r.Key)
	_, valueErr := f.schemas.find(f.ctx, &f.schemas.value, r.Value)
	if err := cmp.Or(keyErr, valueErr); err != nil {
		return fmt.Errorf("offset %d: %w", r.Offset, err)
	}
	if f.text, err = records.AppendJSON(f.text, r); err != nil {
		return err
	}
	f.records++
	f.bytes += int64(len(r.Key) + len(r.Value))
	if len(f.text) >= bufferBytes {
		return f.Flush()
	}
	return nil
}

// Flush fails if the output does.
func (f *fileSink) Flush() error {
	f.publishCount()
	if _, err := f.out.Write(f.text); err != nil {
		return err
	}
	f.counts.Written.Add(f.records)
	f.counts.Bytes.Add(f.bytes)
	f.text, f.records, f.bytes = f.text[:0], 0, 0
	return nil
}
