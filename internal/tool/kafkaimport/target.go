package kafkaimport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/raft"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// Each target has a commitlog.ImportMarker until the import is complete. The markers cannot be removed atomically, so
// the first target's is removed last and then lists all targets. A rerun may empty those too.

func (p *Plan) markerText() string { return fmt.Sprintf("%q\n", p.opt.To) }

func markerPath(dir string) string { return filepath.Join(dir, commitlog.ImportMarker) }

// checkTargets returns an error unless each target is separate from all other directories, and is missing, empty or
// left by an interrupted import. It also sets canLink.
func (p *Plan) checkTargets() error {
	text, _ := os.ReadFile(markerPath(p.opt.To[0])) // absent in the first run
	for i, d := range p.dirs {
		for _, other := range slices.Concat(p.opt.From, p.opt.Metadata, p.opt.To[:i]) {
			if vfs.Overlap(other, d.to) {
				return fmt.Errorf("the target %s and the directory %s overlap", d.to, other)
			}
		}
		if strings.Contains(d.to, ",") {
			return fmt.Errorf("the target %s cannot be listed in log.dirs, because it contains a comma", d.to)
		}
		names, err := listOutput(d.to)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if len(names) > 0 && !exists(markerPath(d.to)) && string(text) != p.markerText() {
			return fmt.Errorf("%s is not empty, and an import never overwrites data: choose a new directory", d.to)
		}
		from, fromErr := vfs.OS().Device(d.from)
		to, toErr := vfs.OS().Device(existingAncestor(d.to))
		if err := errors.Join(fromErr, toErr); err != nil {
			return err
		}
		d.canLink = from == to && !p.opt.Copy
	}
	return nil
}

// listOutput returns the names in a target, except for its marker and system files.
func listOutput(dir string) (names []string, err error) {
	entries, err := vfs.ReadOSDir(dir)
	for _, e := range entries {
		if e.Name() != commitlog.ImportMarker {
			names = append(names, e.Name())
		}
	}
	return names, err
}

// existingAncestor returns path or its closest parent that exists. A missing target will be on its file system.
func existingAncestor(path string) string {
	for !exists(path) && filepath.Dir(path) != path {
		path = filepath.Dir(path)
	}
	return path
}

// checkFreeSpace returns an error if the copies do not fit. It skips targets with partial output, which Run frees.
func (p *Plan) checkFreeSpace() error {
	needed := make(map[uint64]int64) // by device
	for _, d := range p.dirs {
		dir := existingAncestor(d.to)
		device, deviceErr := vfs.OS().Device(dir)
		_, free, err := vfs.OS().Usage(dir)
		if err := errors.Join(deviceErr, err); err != nil {
			return err
		}
		_, copied := d.sizes()
		needed[device] += copied
		if needed[device] > free && !exists(markerPath(d.to)) {
			return fmt.Errorf("%s needs %s, but only %s are free", d.to, config.HumanBytes(needed[device]), config.HumanBytes(free))
		}
	}
	return nil
}

// Run performs the import and verifies the result. It adds the bytes that it links or copies to done, and updates the
// Summary if a link fails and the file is copied instead.
//
// It fails if a target has gained data or another import is writing to it, if a file operation fails (the error
// satisfies vfs.IsNoSpace for a full disk), if ctx ends, or if the verification fails, which includes that Kafka ran
// meanwhile. The source is unchanged. After an error or a crash, the import can be repeated with a new Plan, and no
// node starts from a target that still has its marker.
func (p *Plan) Run(ctx context.Context, done *atomic.Int64) error {
	locks, err := p.prepareTargets()
	unlock := func() {
		for _, lock := range locks {
			_ = lock.Close() // process exit releases the lock anyway
		}
	}
	if err == nil {
		err = p.writeTargets(ctx, locks, done)
	}
	if err == nil {
		err = errors.Join(p.verifyTargets(), ctx.Err())
	}
	unlock()
	if vfs.IsNoSpace(err) {
		return fmt.Errorf("%w. The partial output in %s can be deleted", err, strings.Join(p.opt.To, ", "))
	}
	if err != nil {
		return err
	}
	// Everything is durable and verified, so the markers can go. The first target's goes last; see markerText.
	if err := vfs.WriteAtomic(vfs.OS(), markerPath(p.opt.To[0]), []byte(p.markerText())); err != nil {
		return err
	}
	for _, d := range slices.Backward(p.dirs) {
		if err := errors.Join(os.Remove(markerPath(d.to)), vfs.OS().SyncDir(d.to)); err != nil {
			return err
		}
	}
	return nil
}

// prepareTargets marks and empties the targets. It returns the locks on their markers, even with an error. A marker is
// durable before its target changes, so partial output is always recognizable.
func (p *Plan) prepareTargets() (locks []vfs.Lock, err error) {
	if err := p.checkTargets(); err != nil { // they may have changed since NewPlan
		return nil, err
	}
	for _, d := range p.dirs {
		source, err := statFile(d.from, ".")
		if err != nil {
			return locks, err
		}
		if err := errors.Join(os.MkdirAll(filepath.Dir(d.to), 0o755), os.MkdirAll(d.to, source.mode|0o700)); err != nil {
			return locks, err
		}
		lock, err := vfs.OS().Lock(markerPath(d.to))
		if errors.Is(err, vfs.ErrLocked) {
			err = fmt.Errorf("another import into %s is running", d.to)
		}
		if err != nil {
			return locks, err
		}
		locks = append(locks, lock)
		if err := errors.Join(vfs.OS().SyncDir(d.to), vfs.OS().SyncDir(filepath.Dir(d.to))); err != nil {
			return locks, err
		}
		names, err := listOutput(d.to)
		for _, name := range names {
			err = errors.Join(err, os.RemoveAll(filepath.Join(d.to, name)))
		}
		if err != nil {
			return locks, err
		}
	}
	return locks, nil
}

// workers is the number of partitions that are imported concurrently.
const workers = 8

// writeTargets creates all files and makes them durable. Where possible it syncs each file system once, because an
// fsync per file would dominate the downtime of a broker with many partitions. locks is parallel to p.dirs.
func (p *Plan) writeTargets(ctx context.Context, locks []vfs.Lock, done *atomic.Int64) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(workers)
	for _, d := range p.dirs {
		group.Go(func() error { return importFiles(ctx, d.to, d.from, d.files, new(atomic.Int64)) })
		group.Go(func() error { return vfs.WriteAtomic(vfs.OS(), filepath.Join(d.to, metaFile), d.meta.encode()) })
		for _, r := range d.replicas {
			group.Go(func() error {
				to := filepath.Join(d.to, r.tp.String())
				if err := os.Mkdir(to, r.mode|0o700); err != nil {
					return err
				}
				return importFiles(ctx, to, filepath.Join(d.from, r.tp.String()), r.files, done)
			})
		}
	}
	if err := group.Wait(); err != nil {
		return err
	}
	p.LinkedBytes, p.CopiedBytes = 0, 0
	for i, d := range p.dirs {
		linked, copied := d.sizes()
		p.LinkedBytes += linked
		p.CopiedBytes += copied
		err := locks[i].SyncAll()
		if errors.Is(err, errors.ErrUnsupported) {
			err = d.syncFiles()
		}
		if err != nil {
			return err
		}
	}
	properties := append([]byte(config.ImportedHeader), config.FormatProperties(p.restoreReferences(p.static))...)
	return errors.Join(
		raft.WriteSeed(vfs.OS(), filepath.Join(p.opt.To[0], raft.DirName), &p.seed),
		vfs.WriteAtomic(vfs.Private(vfs.OS()), p.Config, properties), // it may hold passwords
	)
}

// importFiles links or copies files between two directories. It clears the link flag of those it could not link.
func importFiles(ctx context.Context, toDir, fromDir string, files []file, done *atomic.Int64) error {
	for i, f := range files {
		to := filepath.Join(toDir, f.name)
		from := filepath.Join(fromDir, f.name)
		// A link fails across two mounts of one file system.
		if f.link && os.Link(from, to) == nil {
			done.Add(f.size)
			continue
		}
		files[i].link = false
		if err := copyFile(ctx, to, from, f, done); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// copyFile copies a file with its mode and modification time, which retention may depend on. It does not sync it.
func copyFile(ctx context.Context, to, from string, f file, done *atomic.Int64) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	// O_EXCL rules out writing through a hard link to one of Kafka's files.
	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, f.mode|0o600)
	if err != nil {
		return err
	}
	for left := f.size; left > 0 && err == nil; {
		var n int64
		if err = ctx.Err(); err == nil {
			n, err = io.CopyN(out, in, min(left, 16<<20))
		}
		left -= n
		done.Add(n)
	}
	if err := errors.Join(err, out.Close()); err != nil {
		return fmt.Errorf("copy %s: %w", from, err)
	}
	return os.Chtimes(to, f.modified, f.modified)
}

// syncFiles syncs the copies and directories one by one. A linked file needs only its directory entry synced, because
// Kafka flushed it during its clean shutdown.
func (d *logDir) syncFiles() error {
	syncDir := func(dir string, files []file) error {
		for _, f := range files {
			if f.link {
				continue
			}
			out, err := vfs.OS().OpenWrite(filepath.Join(dir, f.name))
			if err == nil {
				err = errors.Join(out.Sync(), out.Close())
			}
			if err != nil {
				return err
			}
		}
		return vfs.OS().SyncDir(dir)
	}
	for _, r := range d.replicas {
		if err := syncDir(filepath.Join(d.to, r.tp.String()), r.files); err != nil {
			return err
		}
	}
	return syncDir(d.to, d.files)
}

// verifyTargets checks that the metadata can be read back, that every log opens like at startup with the end offset
// that Kafka checkpointed and all of its bytes, and that Kafka has not run meanwhile.
func (p *Plan) verifyTargets() error {
	seed, err := raft.ReadSeed(vfs.OS(), filepath.Join(p.opt.To[0], raft.DirName))
	if err != nil || seed == nil || seed.Image.PartitionCount() != p.seed.Image.PartitionCount() {
		return errors.Join(errors.New("verification of the imported metadata failed"), err)
	}
	dirs, err := commitlog.OpenDirs(vfs.OS(), commitlog.DirsOptions{
		Paths: p.opt.To, ClusterID: p.Cluster, NodeID: p.Node, Logger: slog.New(slog.DiscardHandler),
		MaxOpenFiles: 256, IndexCacheBytes: -1, SyncAllFrom: 1,
	})
	if err != nil {
		return err
	}
	var errs []error
	for _, d := range dirs.List() {
		errs = append(errs, d.Err)
	}
	for _, d := range p.dirs {
		for _, r := range d.replicas {
			if err := r.verify(dirs.Get(r.tp)); err != nil {
				errs = append(errs, fmt.Errorf("verification of partition %s failed: %w", r.tp, err))
			}
		}
		if stopped, err := p.checkStopped(d.from); err != nil || !stopped.Equal(d.stopped) {
			errs = append(errs, fmt.Errorf("%s was used by Kafka during the import", d.from))
		}
	}
	return errors.Join(append(errs, dirs.Close())...)
}

// verify checks that loading the log kept every byte of its segments.
func (r *replica) verify(log *commitlog.Log) error {
	if log == nil {
		return errors.New("log was not loaded")
	}
	var size int64
	for _, f := range r.files {
		if strings.HasSuffix(f.name, ".log") {
			size += f.size
		}
	}
	if err := log.Err(); err != nil {
		return err
	}
	if log.Size() != size {
		return fmt.Errorf("only %d of %d bytes are valid", log.Size(), size)
	}
	return nil
}
