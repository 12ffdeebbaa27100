package journal

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/travisjeffery/jocko/internal/base/vfs"
)

// searchDistance is how far Replay looks for further rounds after an invalid one. It exceeds the rounds that can overlap.
const searchDistance = 2 * maxOverlappingRounds * maxRoundSize

// ReplayOptions configures Replay. All fields are required.
type ReplayOptions struct {
	FS  vfs.FS
	Dir string
	// OpenWrite opens an existing file for writing.
	OpenWrite func(path string) (vfs.File, error)
}

// Replayed is the result of Replay.
type Replayed struct {
	Files int   // that had lost writes
	Bytes int64 // that were written to them
	// Missing names the files that had live entries, but no longer exist. Only an operator can have removed them.
	Missing []string

	fs     vfs.FS
	dir    string
	halves []*half  // oldest first
	paths  []string // of the files with live entries
}

// Finish syncs the files with live entries, and then removes the journal. A file that has lost nothing may still have its writes only in
// the page cache. After an error, the journal stays. Nothing may be appended to the files before Finish has succeeded.
func (r Replayed) Finish(sync func(paths []string) error) error {
	if err := sync(r.paths); err != nil {
		return err
	}
	return removeHalves(r.fs, r.dir, r.halves)
}

// Replay repeats the writes that the files of a directory have lost. It does nothing if there is no journal, and skips files that no longer
// exist. The journal stays until Replayed.Finish, so Replay can be repeated after an error or a crash.
//
// It returns ErrCorrupt before it has changed any file.
func Replay(opt ReplayOptions) (Replayed, error) {
	r := replay{ReplayOptions: opt, extents: make(map[string][]extent)}
	err := r.read()
	if err == nil && len(r.halves) > 0 {
		err = r.restoreFiles()
	}
	for _, h := range r.halves {
		_ = h.file.Close() // It was only read.
	}
	r.result.fs, r.result.dir, r.result.halves = opt.FS, opt.Dir, r.halves
	return r.result, err
}

type replay struct {
	ReplayOptions
	halves  []*half             // oldest first
	extents map[string][]extent // the live entries by the name of their file, oldest first
	result  Replayed

	last    roundNumber // the last round of the unbroken chain, or 0
	durable roundNumber // the last round that any round in the journal knows to be durable
}

// extent is a run of entries that are adjacent in their file. Their data stays on the disk, because most files have lost nothing.
type extent struct {
	position int64
	size     int64
	checksum uint32
	pieces   []piece
}

// piece is the location of an entry's data in the journal.
type piece struct {
	half           *half
	position, size int64
}

// read collects the live entries.
func (r *replay) read() error {
	for _, name := range FileNames {
		if err := r.openHalf(filepath.Join(r.Dir, name)); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	slices.SortFunc(r.halves, func(a, b *half) int { return cmp.Compare(a.lap, b.lap) })
	for _, h := range r.halves {
		if err := r.readRounds(h); err != nil {
			return fmt.Errorf("%s: %w", filepath.Base(h.path), err)
		}
	}
	// The rounds of a retired half were durable too, but are no longer needed.
	if len(r.halves) > 0 && r.durable > r.last && r.durable >= firstRoundOf(r.halves[0].lap) {
		return fmt.Errorf("%w: a write that had completed is unreadable", ErrCorrupt)
	}
	return nil
}

func (r *replay) openHalf(path string) error {
	file, err := r.FS.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	h := &half{path: path, file: file}
	r.halves = append(r.halves, h)
	if h.size, err = file.Size(); err != nil {
		return err
	}
	b := make([]byte, headerSize)
	n, err := file.ReadAt(b, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	h.header, err = decodeHeader(b[:n])
	return err
}

// readRounds collects the entries of the rounds that continue the chain. Rounds after a gap were never reported as durable, unless the
// gap is corruption.
func (r *replay) readRounds(h *half) error {
	in := bufio.NewReaderSize(io.NewSectionReader(h.file, blockSize, h.size), 8*maxRoundSize)
	for position, found := int64(blockSize), int64(0); position < min(h.size, found+searchDistance); {
		b, err := in.Peek(maxRoundSize)
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		step := blockSize
		if round, ok := decodeRound(b, h.salt); ok {
			step, found, r.durable = padToBlocks(round.size), position, max(r.durable, round.durable)
			isFirst := r.last == 0 && round.number == firstRoundOf(r.halves[0].lap)
			if isFirst || r.last != 0 && round.previous == r.last {
				r.last = round.number
				if err := r.addEntries(b[roundHeaderSize:round.size], h, position+int64(round.size)); err != nil {
					return err
				}
			}
		}
		position += int64(step)
		_, _ = in.Discard(step) // The bytes are buffered, unless the file ends here.
	}
	return nil
}

// addEntries collects the entries of a round, which end at a position of h.
func (r *replay) addEntries(entries []byte, h *half, end int64) error {
	for len(entries) > 0 {
		name, position, data, rest, err := decodeEntry(entries)
		if err != nil {
			return err
		}
		entries = rest
		if len(data) == 0 {
			delete(r.extents, string(name))
			continue
		}
		extents := r.extents[string(name)]
		if n := len(extents); n == 0 || extents[n-1].position+extents[n-1].size != position || extents[n-1].size >= maxRoundSize {
			extents = append(extents, extent{position: position})
			r.extents[string(name)] = extents
		}
		e, size := &extents[len(extents)-1], int64(len(data))
		e.size += size
		e.checksum = crc32.Update(e.checksum, castagnoli, data)
		e.pieces = append(e.pieces, piece{h, end - int64(len(rest)) - size, size})
	}
	return nil
}
