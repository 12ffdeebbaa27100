package raft

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"

	hraft "github.com/hashicorp/raft"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Survivor describes the log of a server that may be the last one left in its cluster.
type Survivor struct {
	LastIndex, LastTerm uint64   // the higher term, then the higher index, is more up to date
	Voters              []string // host:port of each voter, including this server if it is one
}

// RecoveryFunc returns the records that let a sole surviving node continue. It must return at least one.
type RecoveryFunc func(img *metadata.Image, survivor metadata.BrokerID) ([]metadata.Record, error)

// errNoLog is returned for a directory without a metadata log.
var errNoLog = errors.New("no metadata log")

// Recover forces the server whose log is in dir to become the only voter. It is for a cluster that has permanently
// lost a majority of its voters. Every entry in the log becomes committed, and entries that only the other servers
// had are lost. The server must be stopped. If the others return, they form a majority according to their own logs,
// so this server rejects their messages until it has made them voters again.
//
// The records returned by decide are appended to the log. If decide is nil, Recover only reports what it found,
// and changes no file.
//
// It fails without changing the configuration if dir has no log, if the log is corrupt (ErrCorrupt), undecodable
// (ErrUnsupportedFormat) or locked by a running server, or with the error of decide.
func Recover(fsys vfs.FS, dir string, log *slog.Logger, decide RecoveryFunc) (Survivor, error) {
	if _, err := fsys.Stat(filepath.Join(dir, segmentsFile)); errors.Is(err, fs.ErrNotExist) {
		return Survivor{}, fmt.Errorf("%w in %s", errNoLog, dir)
	}
	inspected, err := Inspect(fsys, dir)
	if err != nil || inspected.Corruption != nil {
		return Survivor{}, errors.Join(err, inspected.Corruption)
	}
	if decide == nil { // opening the log truncates a torn tail
		if fsys, err = copyToMemory(fsys, dir); err != nil {
			return Survivor{}, err
		}
	}
	o := Options{}.withDefaults()
	s, err := openStorage(storageOptions{
		fs: fsys, dir: dir, log: log, segmentBytes: o.SegmentBytes, snapshotBytes: o.SnapshotBytes,
	})
	if err != nil {
		return Survivor{}, err
	}
	var records []metadata.Record
	if decide != nil {
		survivor := inspected.Image.NodeOf(inspected.Server)
		if survivor == nil {
			return Survivor{}, errors.Join(fmt.Errorf("the metadata log in %s has no record of its own node", dir), s.close())
		}
		if records, err = decide(inspected.Image, survivor.ID); err != nil {
			return Survivor{}, errors.Join(err, s.close())
		}
	}
	result, err := s.recover(inspected.Server, records)
	return result, errors.Join(err, s.close())
}

// copyToMemory returns a file system with a copy of the files in dir. It fails if a running server has locked them.
func copyToMemory(fsys vfs.FS, dir string) (vfs.FS, error) {
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(entries, func(e vfs.DirEntry) bool { return e.Name == lockFile }) {
		lock, err := fsys.Lock(filepath.Join(dir, lockFile))
		if err != nil {
			return nil, err
		}
		defer lock.Close()
	}
	copied := vfs.NewMem()
	if err := copied.MkdirAll(dir); err != nil {
		return nil, err
	}
	for _, e := range entries {
		if e.IsDir || e.Name == lockFile {
			continue
		}
		name := filepath.Join(dir, e.Name)
		data, err := vfs.ReadFile(fsys, name)
		if err != nil {
			return nil, err
		}
		if err := vfs.WriteAtomic(copied, name, data); err != nil {
			return nil, err
		}
	}
	return copied, nil
}

// termGap is how far recovery advances the term (the controller epoch), because the lost servers may have reached
// later terms.
const termGap = 1 << 20

// recover appends a single-server configuration followed by records. It changes nothing if records is empty.
func (s *storage) recover(directory protocol.UUID, records []metadata.Record) (result Survivor, err error) {
	if err := s.discardSupersededLog(); err != nil {
		return result, err
	}
	if result.LastIndex, result.LastTerm, err = s.lastEntry(); err != nil {
		return result, err
	}
	servers, err := s.servers()
	if err != nil {
		return result, err
	}
	var self hraft.Server
	evicted := s.evictedVoters()
	for _, server := range servers {
		_, u, err := parseServerID(string(server.ID))
		switch {
		case err != nil:
			return result, err
		case u == directory:
			self = server
		case server.Suffrage == hraft.Voter:
			evicted = append(evicted, u)
		}
		if server.Suffrage == hraft.Voter {
			address := string(server.Address)
			result.Voters = append(result.Voters, address[strings.Index(address, addressSeparator)+1:])
		}
	}
	switch {
	case self.ID == "":
		return result, fmt.Errorf("the Raft configuration in %s does not include its own server", s.dir)
	case len(records) == 0:
		return result, nil
	}
	term, err := s.votes.GetUint64([]byte(termKey))
	if err != nil {
		return result, err
	}
	term = max(term, result.LastTerm) + termGap
	var ids []byte
	for _, id := range evicted {
		ids = append(ids, id[:]...)
	}
	err = errors.Join(s.votes.Set([]byte(evictedKey), ids), s.votes.SetUint64([]byte(termKey), term))
	if err != nil {
		return result, err
	}
	self.Suffrage = hraft.Voter
	return result, s.logs.StoreLogs([]*hraft.Log{{
		Index: result.LastIndex + 1, Term: term, Type: hraft.LogConfiguration,
		Data: hraft.EncodeConfiguration(hraft.Configuration{Servers: []hraft.Server{self}}),
	}, {
		Index: result.LastIndex + 2, Term: term, Type: hraft.LogCommand, Data: encodeEntry(term, records),
	}})
}

// evictedVoters returns the directory IDs of the voters that Recover removed.
func (s *storage) evictedVoters() (ids []protocol.UUID) {
	all, _ := s.votes.Get([]byte(evictedKey)) // it is in memory
	for id := range slices.Chunk(all, len(protocol.UUID{})) {
		ids = append(ids, protocol.UUID(id))
	}
	return ids
}

// isFromEvictedVoter reports whether a message is from a voter that Recover removed and that has not become a voter
// again.
func (l *link) isFromEvictedVoter(message any) bool {
	m, ok := message.(hraft.WithRPCHeader)
	if !ok || len(l.evicted) == 0 {
		return false
	}
	id := hraft.ServerID(m.GetRPCHeader().ID)
	_, directory, err := parseServerID(string(id))
	if err != nil || !slices.Contains(l.evicted, directory) {
		return false
	}
	r := l.raft.Load()
	return r == nil || !slices.ContainsFunc(serversOf(r), func(s hraft.Server) bool {
		return s.ID == id && s.Suffrage == hraft.Voter
	})
}

// errEvicted is the response to a voter that Recover removed.
var errEvicted = errors.New("this server was evicted by cluster recovery: stop it and run `jocko quarantine metadata`")

// lastEntry returns the index and term of the last entry, which may exist only in a snapshot.
func (s *storage) lastEntry() (index, term uint64, err error) {
	if index, err = s.logs.LastIndex(); err != nil {
		return 0, 0, err
	}
	if index > 0 {
		var l hraft.Log
		err = s.logs.GetLog(index, &l)
		return index, l.Term, err
	}
	metas, err := s.snaps.List()
	if err != nil || len(metas) == 0 {
		return 0, 0, err
	}
	return metas[0].Index, metas[0].Term, nil
}
