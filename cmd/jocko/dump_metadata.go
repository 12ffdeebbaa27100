package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"path/filepath"
	"reflect"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/raft"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// dumpedRecord is one line of text output, or one JSON object.
type dumpedRecord struct {
	Index, Term uint64
	// Type is empty for an entry without records: a Raft-internal or discarded entry.
	Type   string
	Record metadata.Record // nil if Type is empty
}

func newDumpMetadata() *cobra.Command {
	var format outputFormat
	cmd := &cobra.Command{
		Use:   "dump-metadata [DIR]",
		Short: "Print the metadata records stored on a node's disk",
		Long: `Print the records of the latest metadata snapshot and of the Raft log after it,
one per line, with index and term.

DIR is metadata.log.dir, or the first log directory (default ./jocko-data). Nothing is locked or
changed, so the broker may be running. The last entries may be uncommitted: a single node's disk
does not show whether they are. SCRAM keys and passwords are omitted.`,
		Example: `  jocko dump-metadata /var/lib/jocko
  jocko dump-metadata --format json | jq 'select(.type == "TopicRecord").record.Name'`,
		Args: maxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			out := bufio.NewWriter(cmd.OutOrStdout())
			if err := dumpMetadata(out, format, vfs.OS(), metadataDir(vfs.OS(), args)); err != nil {
				return err
			}
			return out.Flush()
		},
	}
	format.addFlag(cmd)
	return cmd
}

// metadataDir returns the Raft log directory for the optional DIR argument, which may be a log directory.
func metadataDir(fs vfs.FS, args []string) string {
	dir := "jocko-data"
	if len(args) > 0 {
		dir = args[0]
	}
	if _, err := fs.Stat(filepath.Join(dir, raft.DirName)); err == nil {
		return filepath.Join(dir, raft.DirName)
	}
	return dir
}

func dumpMetadata(w io.Writer, format outputFormat, fs vfs.FS, dir string) error {
	return raft.Dump(fs, dir, func(index, term uint64, records []metadata.Record) error {
		if len(records) == 0 {
			return dumpRecord(w, format, dumpedRecord{Index: index, Term: term})
		}
		for _, r := range records {
			if err := dumpRecord(w, format, dumpedRecord{
				index, term,
				reflect.TypeOf(r).Elem().Name(), redactRecord(r),
			}); err != nil {
				return err
			}
		}
		return nil
	})
}

// redactRecord returns r, or a copy without its secrets.
func redactRecord(r metadata.Record) metadata.Record {
	switch r := r.(type) {
	case *protocol.UserScramCredentialRecord:
		redacted := *r
		redacted.Salt, redacted.StoredKey, redacted.ServerKey = nil, nil, nil
		return &redacted
	case *protocol.ConfigRecord:
		if (r.ResourceType == metadata.BrokerResource || r.ResourceType == metadata.DeclaredResource) && r.Value != nil {
			redacted := *r
			redacted.Value = new(config.BrokerKey(r.Name).Redact(*r.Value))
			return &redacted
		}
	}
	return r
}

func dumpRecord(w io.Writer, format outputFormat, d dumpedRecord) error {
	fields, err := recordJSON(nil, reflect.ValueOf(d.Record))
	if err != nil {
		return err
	}
	switch {
	case format.json():
		_, err = fmt.Fprintf(w, `{"index":%d,"term":%d,"type":%q,"record":%s}`+"\n", d.Index,
			d.Term, d.Type, fields)
	case d.Record == nil:
		_, err = fmt.Fprintf(w, "%d %d -\n", d.Index, d.Term)
	default:
		_, err = fmt.Fprintf(w, "%d %d %s %s\n", d.Index, d.Term, d.Type, fields)
	}
	return err
}

// recordJSON encodes a record like encoding/json, except that UUIDs use Kafka's format.
func recordJSON(dst []byte, v reflect.Value) (_ []byte, err error) {
	switch v.Kind() {
	case reflect.Invalid:
		return append(dst, "null"...), nil
	case reflect.Pointer, reflect.Interface:
		if v.IsNil() {
			return append(dst, "null"...), nil
		}
		return recordJSON(dst, v.Elem())
	case reflect.Struct:
		dst = append(dst, '{')
		for i := range v.NumField() {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = append(strconv.AppendQuote(dst, v.Type().Field(i).Name), ':')
			if dst, err = recordJSON(dst, v.Field(i)); err != nil {
				return nil, err
			}
		}
		return append(dst, '}'), nil
	case reflect.Slice:
		if v.IsNil() || v.Type().Elem().Kind() == reflect.Uint8 {
			break
		}
		dst = append(dst, '[')
		for i := range v.Len() {
			if i > 0 {
				dst = append(dst, ',')
			}
			if dst, err = recordJSON(dst, v.Index(i)); err != nil {
				return nil, err
			}
		}
		return append(dst, ']'), nil
	}
	if id, ok := v.Interface().(protocol.UUID); ok {
		return strconv.AppendQuote(dst, id.String()), nil
	}
	text, err := json.Marshal(v.Interface())
	return append(dst, text...), err
}
