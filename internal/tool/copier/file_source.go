package copier

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/records"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

const (
	// maxLineBytes admits a batch of 64 MiB in which every byte has an escape.
	maxLineBytes  = 512 << 20
	linesPerFlush = 4096
	// maxFilePartitions is far above what a cluster holds, and bounds the memory for a header that was edited.
	maxFilePartitions = 1 << 20
)

var errIncompleteFile = errors.New("the file is incomplete, because it lacks the last line, which has end_of_copy: copy the topic to a file again")

// FileRange selects records of a file, as the same positions would in the topic.
type FileRange struct {
	Partitions []int32 // nil selects all
	Start      records.Start
	Until      *records.Start
}

// FileSource reads a file that ToFile has written.
type FileSource struct {
	name        string
	lines       *bufio.Scanner
	line        int64
	description Description
	catalog     *schemaregistry.Catalog
	selection   FileRange
	partitions  []filePartition

	record     records.Record
	hasRecord  bool // record was parsed, and no call of Read has taken it yet
	hasTrailer bool
	skipped    int64 // records below their ranges
}

// filePartition is how far a partition has been read.
type filePartition struct {
	next               int64
	hasBegun, hasEnded bool // the selected range
}

// OpenFile reads the header of a file and the schemas after it. name is for messages. It fails if in is not such a file, or if in can seek
// and has no trailer.
func OpenFile(in io.Reader, name string, selection FileRange) (*FileSource, error) {
	for _, p := range []*records.Start{&selection.Start, selection.Until} {
		if p != nil && p.Back > 0 {
			return nil, errors.New("a position in a file must be an offset or a time")
		}
	}
	hasTrailer := mayHaveTrailer(in)
	s := &FileSource{name: name, lines: bufio.NewScanner(in), catalog: schemaregistry.NewCatalog(nil), selection: selection}
	s.lines.Buffer(make([]byte, bufferBytes), maxLineBytes)
	var header fileEntry
	if text, err := s.readLine(); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	} else if json.Unmarshal(text, &header) != nil || header.Version == 0 || header.Description == nil {
		return nil, fmt.Errorf("%s was not written by `jocko topic copy --to-file`, or is compressed: load other files with `jocko produce`", name)
	}
	isMissing := func(partition int32) bool { return partition < 0 || int(partition) >= header.Partitions }
	switch {
	case header.Version > fileVersion:
		return nil, fmt.Errorf("%s has format %d, which needs a newer version of jocko", name, header.Version)
	case header.Partitions < 1 || header.Partitions > maxFilePartitions:
		return nil, s.errorAtLine(fmt.Errorf("a topic cannot have %d partitions", header.Partitions))
	case slices.ContainsFunc(selection.Partitions, isMissing):
		return nil, fmt.Errorf("the topic in %s has only %s", name, client.Plural(int64(header.Partitions), "partition"))
	case !hasTrailer:
		return nil, fmt.Errorf("%s: %w", name, errIncompleteFile)
	}
	s.description, s.partitions = *header.Description, make([]filePartition, header.Partitions)
	return s, s.readAhead()
}

// mayHaveTrailer returns false if the end of in can be read, and has no trailer. A truncated file then fails before it changes anything.
func mayHaveTrailer(in io.Reader) bool {
	file, isFile := in.(*os.File)
	if !isFile {
		return true
	}
	info, err := file.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return true
	}
	end := make([]byte, min(info.Size(), 1<<10))
	_, err = file.ReadAt(end, info.Size()-int64(len(end)))
	return err != nil || bytes.Contains(end, []byte(`"end_of_copy"`))
}

func (s *FileSource) errorAtLine(err error) error {
	return fmt.Errorf("%s, line %d: %w", s.name, s.line, err)
}

// readLine returns the next line that is not blank, or io.EOF.
func (s *FileSource) readLine() ([]byte, error) {
	for s.lines.Scan() {
		s.line++
		if text := bytes.TrimSpace(bytes.TrimPrefix(s.lines.Bytes(), []byte("\ufeff"))); len(text) > 0 {
			return text, nil
		}
	}
	return nil, cmp.Or(s.lines.Err(), io.EOF)
}

// readAhead reads up to the next record, or to the end of the file.
func (s *FileSource) readAhead() error {
	for !s.hasRecord {
		text, err := s.readLine()
		switch {
		case errors.Is(err, io.EOF) && s.hasTrailer:
			return nil
		case errors.Is(err, io.EOF):
			return fmt.Errorf("%s: %w", s.name, errIncompleteFile)
		case err != nil:
			return err
		case s.hasTrailer:
			return s.errorAtLine(errors.New("the file continues after end_of_copy: copy each file by itself"))
		}
		if err := s.parseLine(text); err != nil {
			return s.errorAtLine(err)
		}
	}
	return nil
}

func (s *FileSource) parseLine(text []byte) error {
	err := s.record.SetFromJSON(s.description.Topic, text)
	if err != nil {
		var entry fileEntry
		switch {
		case json.Unmarshal(text, &entry) != nil:
			return err
		case entry.Schema != nil:
			s.catalog.Add(*entry.Schema)
		case entry.Trailer != nil:
			s.hasTrailer = true
		default:
			return err
		}
		return nil
	}
	partition := s.record.Partition()
	if int(partition) >= len(s.partitions) {
		return fmt.Errorf("the topic has no partition %d", partition)
	}
	p := &s.partitions[partition]
	if s.record.Offset < p.next {
		return fmt.Errorf("the offsets of partition %d must ascend, because they show what an interrupted copy has written", partition)
	}
	p.next = s.record.Offset + 1
	p.hasBegun = p.hasBegun || s.hasReached(s.selection.Start)
	p.hasEnded = p.hasEnded || s.selection.Until != nil && s.hasReached(*s.selection.Until)
	s.hasRecord = p.hasBegun && !p.hasEnded
	return nil
}

// hasReached reports whether the last record is at or after a position.
func (s *FileSource) hasReached(position records.Start) bool {
	timestamp, _ := s.record.Timestamp()
	switch {
	case position.Absolute:
		return s.record.Offset >= position.At
	case position.At < 0:
		return position.At == client.AtEarliest
	}
	return timestamp >= position.At
}

// Describe implements Source.
func (s *FileSource) Describe() *Description { return &s.description }

// Catalog implements Source.
func (s *FileSource) Catalog() *schemaregistry.Catalog { return s.catalog }

// Inspect implements Source. The header has everything, so it never fails.
func (s *FileSource) Inspect(_ context.Context, subjects []string, _ bool) error {
	s.description.Subjects = slices.DeleteFunc(s.description.Subjects, func(h schemaregistry.History) bool {
		return !slices.Contains(subjects, h.Subject)
	})
	return nil
}

// Select implements Source. Read applies the start and the end, which are not known as offsets yet.
func (s *FileSource) Select() records.Selected {
	ranges := make(map[int32]records.OffsetRange)
	for partition := range int32(len(s.partitions)) {
		if s.selection.Partitions == nil || slices.Contains(s.selection.Partitions, partition) {
			ranges[partition] = records.OffsetRange{To: unknownEnd}
		}
	}
	return records.Selected{Ranges: ranges}
}

// Read implements Source. It stops before the first record that is beyond its range. It fails at a malformed line, and if the file ends early.
func (s *FileSource) Read(ctx context.Context, ranges map[int32]records.OffsetRange, sink records.Sink) error {
	for s.hasRecord {
		r, isSelected := ranges[s.record.Partition()]
		if isSelected && s.record.Offset >= r.To {
			break
		}
		if isSelected && s.record.Offset < r.From {
			s.skipped++
		} else if isSelected {
			if err := sink.Write(&s.record); err != nil {
				return s.errorAtLine(err)
			}
		}
		s.hasRecord = false
		if s.line%linesPerFlush == 0 {
			if err := cmp.Or(ctx.Err(), sink.Flush()); err != nil {
				return err
			}
		}
		if err := s.readAhead(); err != nil {
			return err
		}
	}
	return sink.Flush()
}
