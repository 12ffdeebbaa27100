package raft

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	hraft "github.com/hashicorp/raft"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
)

// Seed is metadata imported from Apache Kafka, from which a new log can be initialized. It is stored in the Raft
// directory as <position>.seed, an encoded image.
type Seed struct {
	// Position identifies the end of the KRaft log that the image was built from. The more up to date of two logs
	// has the higher position in string order.
	Position string
	Image    *metadata.Image
	Source   SeedSource // zero if SeedSourceFile was deleted
}

// SeedSource identifies the shutdown of the Kafka node that a seed was imported from.
type SeedSource struct {
	Dir string `json:"dir"` // one of its log directories
	// File is a file below Dir that changes when the node runs again. The default is the clean shutdown marker, which has
	// the broker epoch.
	File   string `json:"file,omitempty"`
	Marker string `json:"marker"` // contents of File
}

// SeedSourceFile is the file in the Raft directory that holds a SeedSource as JSON.
const SeedSourceFile = "seed-source.json"

// Restarted reports whether the Kafka node has started since the import. It is false if Dir is gone or unreadable.
func (s SeedSource) Restarted(fsys vfs.FS) bool {
	if _, err := fsys.Stat(filepath.Join(s.Dir, "meta.properties")); err != nil || s.Dir == "" {
		return false
	}
	marker, err := vfs.ReadFile(fsys, filepath.Join(s.Dir, cmp.Or(s.File, ".kafka_cleanshutdown")))
	return errors.Is(err, fs.ErrNotExist) || err == nil && string(marker) != s.Marker
}

const (
	seedSuffix = ".seed"
	// seedIndex is the index and term of the snapshot that a seed becomes. A server without a log is at index 0.
	seedIndex = 1
)

// WriteSeed durably stores a seed in the Raft directory dir, which it creates. It fails on an I/O error. The seed's
// file is written last and atomically, so ReadSeed never finds part of a seed.
func WriteSeed(fsys vfs.FS, dir string, seed *Seed) error {
	s := storage{fs: vfs.Private(fsys), dir: dir}
	var b bytes.Buffer
	source, err := json.Marshal(seed.Source)
	if err := errors.Join(err, s.makeDir(), writeImage(&b, seed.Image, seedIndex)); err != nil {
		return err
	}
	if err := vfs.WriteAtomic(s.fs, s.path(SeedSourceFile), source); err != nil {
		return err
	}
	return vfs.WriteAtomic(s.fs, s.path(seed.Position+seedSuffix), b.Bytes())
}

// ReadSeed returns the seed in the Raft directory dir, or nil if there is none. It fails on an I/O error, or if the
// image or SeedSourceFile cannot be decoded. A missing SeedSourceFile leaves Source empty.
func ReadSeed(fsys vfs.FS, dir string) (*Seed, error) {
	entries, err := fsys.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		position, ok := strings.CutSuffix(e.Name, seedSuffix)
		if !ok {
			continue
		}
		b, err := vfs.ReadFile(fsys, filepath.Join(dir, e.Name))
		if err != nil {
			return nil, err
		}
		image, _, err := readImage(bytes.NewReader(b))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", e.Name, err)
		}
		seed := &Seed{Position: position, Image: image}
		if b, err = vfs.ReadFile(fsys, filepath.Join(dir, SeedSourceFile)); err == nil {
			err = json.Unmarshal(b, &seed.Source)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("%s: %w", SeedSourceFile, err)
		}
		return seed, nil
	}
	return nil, err
}

// RemoveSeed durably removes a seed from the Raft directory dir. It fails on an I/O error, which may leave the seed
// without its Source. It succeeds if the seed is already gone.
func RemoveSeed(fsys vfs.FS, dir string, seed *Seed) error {
	if err := vfs.RemoveIfExists(fsys, filepath.Join(dir, SeedSourceFile)); err != nil {
		return err
	}
	if err := vfs.RemoveIfExists(fsys, filepath.Join(dir, seed.Position+seedSuffix)); err != nil {
		return err
	}
	return fsys.SyncDir(dir)
}

// BootstrapFrom atomically initializes a new log with a seed's image and with this server as the only voter. address
// is its Voter.Address, or "" for a standalone node. It must be called before Start.
//
// It fails if the log is already initialized, or on an I/O error. The log is then either still new or completely
// initialized.
func (n *Node) BootstrapFrom(seed *Seed, address string) error {
	n.mu.Lock()
	s := n.storage
	n.mu.Unlock()
	if isNew, err := s.isNew(); err != nil || !isNew {
		return errors.Join(errors.New("metadata log is already initialized"), err)
	}
	if address == "" {
		address = string(n.id)
	}
	// A log in term 1 without entries is still new.
	if err := s.votes.SetUint64([]byte(termKey), seedIndex); err != nil {
		return err
	}
	servers := hraft.Configuration{Servers: []hraft.Server{{ID: n.id, Address: hraft.ServerAddress(address)}}}
	sink, err := s.snaps.Create(hraft.SnapshotVersionMax, seedIndex, seedIndex, servers, seedIndex, nil)
	if err != nil {
		return err
	}
	if err := writeImage(sink, seed.Image, seedIndex); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	if err := sink.Close(); err != nil {
		return err
	}
	return s.load(n.fsm)
}
