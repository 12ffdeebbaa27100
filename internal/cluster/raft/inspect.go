package raft

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	hraft "github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/segment"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Inspection is the result of Inspect.
type Inspection struct {
	Initialized bool            // a log exists
	Image       *metadata.Image // includes uncommitted entries
	Directory   protocol.UUID   // of the only server; zero unless there is exactly one
	// Server is the DirectoryID stored for this server, or zero if it has only run standalone.
	Server protocol.UUID
	// Corruption is non-nil if an initialized log has lost its entries, or its term and vote.
	Corruption error
}

// Inspect reads the Raft directory like Open, but without modifying or locking it. The directory need not exist.
// Undecodable data yields an error that wraps ErrUnsupportedFormat. Corruption after the first entry is left for
// Open to handle; the image then ends before it.
func Inspect(fsys vfs.FS, dir string) (Inspection, error) {
	i := &inspector{fsm: newFSM(metadata.NewStore())}
	err := i.inspect(fsys, dir)
	i.result.Image = i.fsm.store.Image()
	v, votesErr := readVotes(fsys, dir)
	if votesErr == nil {
		copy(i.result.Server[:], v.values[serverKey])
	}
	// An unreadable file must not pass for a missing one, or the server would start with another identity.
	for _, err := range []error{err, votesErr} {
		if err != nil && !isMissingOrCorrupt(err) {
			return i.result, err
		}
	}
	switch {
	case i.result.Initialized:
		i.result.Corruption = votesErr
	case errors.Is(err, ErrCorrupt):
		i.result.Corruption = err
	case votesErr == nil:
		i.result.Corruption = checkLostLog(fsys, dir, v)
	case !errors.Is(votesErr, fs.ErrNotExist): // openVotes checks for a log without a votes file
		i.result.Corruption = votesErr
	}
	return i.result, nil
}

func isMissingOrCorrupt(err error) bool {
	return !errors.Is(err, ErrUnsupportedFormat) && (errors.Is(err, fs.ErrNotExist) || errors.Is(err, ErrCorrupt))
}

// checkLostLog returns what is missing or corrupt in a log without entries, or nil if the log never existed. A node
// votes for itself in term 2 once its log is initialized.
func checkLostLog(fsys vfs.FS, dir string, v *votes) error {
	term, err := v.GetUint64([]byte(termKey))
	if err != nil || term <= 1 || v.values[awaitBootstrapKey] != nil {
		return err
	}
	name := segmentsFile
	if state, err := loadSegments(fsys, filepath.Join(dir, segmentsFile)); err == nil &&
		len(state.Segments) > 0 {
		name = segment.FileName(state.Segments[len(state.Segments)-1])
	}
	return fmt.Errorf("%w: %s is missing or corrupt", ErrCorrupt, filepath.Join(dir, name))
}

// readVotes reads the votes file. If that is missing, the error wraps both fs.ErrNotExist and ErrCorrupt, because a
// voter that lost its vote could vote twice.
func readVotes(fsys vfs.FS, dir string) (*votes, error) {
	name := filepath.Join(dir, votesFile)
	b, err := vfs.ReadFile(fsys, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: log exists but %s is missing: %w", ErrCorrupt, name, err)
	}
	if err != nil {
		return nil, err
	}
	return decodeVotes(b, name)
}

type inspector struct {
	fsm    *fsm
	result Inspection
}

func (i *inspector) inspect(fsys vfs.FS, dir string) error {
	if _, err := fsys.Stat(filepath.Join(dir, segmentsFile)); err != nil {
		return err
	}
	if err := i.snapshot(fsys, dir); err != nil {
		return err
	}
	return eachEntryAfter(fsys, dir, i.fsm.store.Applied(), func(l *hraft.Log) error {
		i.result.Initialized = true
		if l.Type == hraft.LogConfiguration {
			i.servers(hraft.DecodeConfiguration(l.Data))
		}
		if l.Type == hraft.LogCommand {
			i.fsm.Apply(l) // the result is only for the proposer
			return i.fsm.fatalErr()
		}
		return checkType(l)
	})
}

// snapshot loads the newest intact snapshot.
func (i *inspector) snapshot(fsys vfs.FS, dir string) error {
	metas, err := listSnapshots(fsys, dir)
	i.result.Initialized = len(metas) > 0 || err != nil
	if errors.Is(err, ErrUnsupportedFormat) || err != nil && !errors.Is(err, ErrCorrupt) {
		return err
	}
	for _, meta := range metas {
		_, r, err := openSnapshot(fsys, filepath.Join(dir, meta.ID+snapshotSuffix))
		if err != nil {
			return err
		}
		err = i.fsm.Restore(r)
		if err == nil {
			i.servers(meta.Configuration)
			i.fsm.store.Advance(max(meta.Index, i.fsm.store.Applied()))
			return nil
		}
		if !errors.Is(err, ErrCorrupt) {
			return fmt.Errorf("snapshot %s: %w", meta.ID, err)
		}
	}
	return nil
}

func (i *inspector) servers(c hraft.Configuration) {
	i.result.Directory = protocol.UUID{}
	if len(c.Servers) == 1 {
		_, i.result.Directory, _ = parseServerID(string(c.Servers[0].ID))
	}
}
