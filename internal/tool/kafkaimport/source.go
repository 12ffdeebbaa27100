package kafkaimport

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/raft"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// Files in a Kafka log directory.
const (
	metaFile          = "meta.properties"
	cleanShutdownFile = ".kafka_cleanshutdown"
	quorumStateFile   = metadataLogName + "/quorum-state"
	recoveryPointFile = "recovery-point-offset-checkpoint"
)

// rootFiles are copied from each log directory, unless they are empty.
var rootFiles = []string{
	cleanShutdownFile, recoveryPointFile, "replication-offset-checkpoint", "log-start-offset-checkpoint",
	"cleaner-offset-checkpoint",
}

// kraftFiles are converted, or hold no data.
var kraftFiles = []string{metaFile, metadataLogName, "bootstrap.checkpoint", ".lock"}

// meta is the contents of a meta.properties.
type meta struct {
	cluster string
	node    int32
	// directory is zero if there is none. The target keeps it, so the metadata's assignments stay valid (KIP-858).
	directory protocol.UUID
	// isLegacy is set for version 0, which ZooKeeper mode writes. Kafka keeps it after a migration to KRaft.
	isLegacy bool
}

// readMeta reads a directory's meta.properties.
func readMeta(dir string) (meta, error) {
	properties, err := readProperties(filepath.Join(dir, metaFile))
	if errors.Is(err, fs.ErrNotExist) {
		return meta{}, fmt.Errorf("%s is not a Kafka directory: it has no %s", dir, metaFile)
	}
	if err != nil {
		return meta{}, err
	}
	node, err := strconv.ParseInt(kafkaNodeID(properties), 10, 32)
	m := meta{cluster: properties["cluster.id"], node: int32(node), isLegacy: properties["version"] == "0"}
	if id := properties["directory.id"]; err == nil && id != "" {
		m.directory, err = protocol.ParseUUID(id)
	}
	switch {
	case m.isLegacy && m.cluster == "":
		return m, zooKeeperModeError(dir)
	case err != nil || properties["version"] != "1" && !m.isLegacy || m.cluster == "":
		return m, fmt.Errorf("%s is corrupt or has an unknown version", filepath.Join(dir, metaFile))
	}
	return m, nil
}

// encode returns the file in version 1. A node takes version 0 for a directory of Kafka's.
func (m meta) encode() []byte {
	properties := config.Map{"version": "1", "cluster.id": m.cluster, "node.id": strconv.Itoa(int(m.node))}
	if m.directory != (protocol.UUID{}) {
		properties["directory.id"] = m.directory.String()
	}
	return config.FormatProperties(properties)
}

func zooKeeperModeError(path string) error {
	return fmt.Errorf("%s belongs to a broker in ZooKeeper mode: migrate the cluster to KRaft first, or use MirrorMaker 2", path)
}

func metadataLogPath(dir string) string { return filepath.Join(dir, metadataLogName) }

func hasMetadataLog(dir string) bool { return exists(metadataLogPath(dir)) }

func exists(name string) bool {
	_, err := os.Stat(name)
	return err == nil
}

// isLocked reports whether a Kafka process holds the lock of a directory. It is false if the directory is read-only.
func isLocked(dir string) bool {
	if !exists(filepath.Join(dir, ".lock")) { // locking would create it
		return false
	}
	lock, err := commitlog.LockDir(vfs.OS(), dir)
	if err == nil {
		_ = lock.Close() // nothing was written
	}
	return errors.Is(err, vfs.ErrLocked)
}

// readShutdown records when the node stopped. The first start uses the result to detect that Kafka ran again.
func (p *Plan) readShutdown() (source raft.SeedSource, err error) {
	if p.opt.DryRun && isLocked(p.opt.From[0]) {
		p.Running = true
		return source, nil
	}
	for _, d := range p.dirs {
		if d.stopped, err = p.checkStopped(d.from); err != nil {
			return source, err
		}
	}
	marker, err := os.ReadFile(filepath.Join(p.opt.From[0], p.shutdownFile()))
	return raft.SeedSource{Dir: p.opt.From[0], File: p.shutdownFile(), Marker: string(marker)}, err
}

// shutdownFile returns the file that identifies the node's last run. A controller leaves no marker, but a quorum that
// starts again elects its leader in a new epoch.
func (p *Plan) shutdownFile() string {
	if p.role == config.ControllerOnly {
		return quorumStateFile
	}
	return cleanShutdownFile
}

// checkStopped returns the time of a directory's shutdownFile. It fails if the node is running, or is a broker that did
// not shut down cleanly: the logs may then end in torn writes, and verifyTargets could not require that every byte is valid.
func (p *Plan) checkStopped(dir string) (time.Time, error) {
	if isLocked(dir) {
		noun, _, _ := strings.Cut(p.role.String(), ",")
		return time.Time{}, fmt.Errorf("%s is in use by a running %s: stop it first, or check it with --dry-run", dir, noun)
	}
	info, err := os.Stat(filepath.Join(dir, p.shutdownFile()))
	if errors.Is(err, fs.ErrNotExist) && p.role == config.ControllerOnly {
		return time.Time{}, fmt.Errorf("%s has no %s: give only the controller's metadata directory with --from", dir, quorumStateFile)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return time.Time{}, fmt.Errorf("%s has no %s: the broker is running or had an unclean shutdown. Start Kafka "+
			"if necessary, and stop it cleanly", dir, cleanShutdownFile)
	}
	if err != nil {
		return time.Time{}, err
	}
	return info.ModTime(), nil
}

// logDir is a source log directory and its target.
type logDir struct {
	from, to string
	meta     meta
	stopped  time.Time // of the clean shutdown
	canLink  bool      // the target is on the same file system, and Options.Copy is not set
	files    []file    // in the directory itself
	replicas []*replica
	// foreignBytes is the size of the closed segments that are copied only because they belong to another user.
	foreignBytes int64
}

// replica is a partition directory.
type replica struct {
	tp    commitlog.TP
	mode  fs.FileMode
	files []file
}

// file is a file to import.
type file struct {
	name     string
	size     int64
	mode     fs.FileMode
	modified time.Time
	own      bool // belongs to the importing user
	link     bool // a closed segment that can be hard-linked
}

func statFile(dir, name string) (file, error) {
	info, err := os.Stat(filepath.Join(dir, name))
	if err != nil {
		return file{}, err
	}
	return file{name: name, size: info.Size(), mode: info.Mode().Perm(), modified: info.ModTime(), own: vfs.IsOwnFile(info)}, nil
}

// scanDirs lists the files to import, and returns an error for each problem. The result may contain nils. A missing
// directory or partition is an error, because the node would otherwise start with an empty replica.
func (p *Plan) scanDirs(ctx context.Context, img *metadata.Image) (errs []error) {
	found := make(map[commitlog.TP]bool)
	for _, d := range p.dirs {
		entries, err := vfs.ReadOSDir(d.from)
		errs = append(errs, err)
		for _, e := range entries {
			if err := ctx.Err(); err != nil {
				return []error{err}
			}
			if err := p.scanEntry(d, e.Name(), img, found); !p.hasVanished(err) {
				errs = append(errs, err)
			}
		}
		if d.foreignBytes > 0 {
			p.notef("copying %s of closed segments in %s, which belong to another user. To hard-link them, run the import and "+
				"Jocko as that user", config.HumanBytes(d.foreignBytes), d.from)
		}
	}
	if p.role == config.ControllerOnly {
		return errs
	}
	self := metadata.BrokerID(p.Node)
	for _, id := range img.Broker(self).Dirs {
		if !slices.ContainsFunc(p.dirs, func(d *logDir) bool { return d.meta.directory == id }) {
			errs = append(errs, fmt.Errorf("the broker's log directory with directory.id %s is missing: add it with --from", id))
		}
	}
	if p.Running { // topics may have been deleted since the metadata was read
		return errs
	}
	// A replica may have no directory because its topic was created during the shutdown. It then has no checkpoint.
	var checkpoints []byte
	for _, d := range p.dirs {
		b, _ := os.ReadFile(filepath.Join(d.from, recoveryPointFile)) // absent if there are no logs
		checkpoints = append(checkpoints, b...)
	}
	for t := range img.Topics() {
		for _, partition := range t.Partitions {
			tp := commitlog.TP{Topic: t.Name, Partition: partition.ID}
			if partition.HasReplica(self) && !found[tp] && !slices.Contains(p.deleted, tp) &&
				bytes.Contains(checkpoints, fmt.Appendf(nil, "\n%s %d ", t.Name, partition.ID)) {
				errs = append(errs, fmt.Errorf("the directory of partition %s is missing", tp))
			}
		}
	}
	return errs
}

// hasVanished reports whether err is about a file that a running Kafka has deleted or renamed since it was listed.
func (p *Plan) hasVanished(err error) bool { return p.Running && errors.Is(err, fs.ErrNotExist) }

// scanEntry examines one entry of a log directory, and adds the partitions to import to found. It notes each partition
// or unknown file that it skips.
func (p *Plan) scanEntry(d *logDir, name string, img *metadata.Image, found map[commitlog.TP]bool) error {
	path := filepath.Join(d.from, name)
	tp, suffix, isPartition := commitlog.ParsePartitionDir(name)
	switch {
	case slices.Contains(kraftFiles, name):
		return nil
	case slices.Contains(rootFiles, name):
		f, err := statFile(d.from, name)
		if f.size > 0 || name == cleanShutdownFile {
			d.files = append(d.files, f)
		}
		return err
	case suffix == "-future":
		return fmt.Errorf("partition %s is moving between log directories: let Kafka complete the move first", tp)
	case suffix == "-delete":
		p.notef("skipping %s, which Kafka marked for deletion", path)
		return nil
	case suffix == "-stray":
		p.notef("skipping %s, which Kafka marked as a stray replica", path)
		return nil
	case !isPartition:
		p.notef("skipping unknown file %s", path)
		return nil
	}
	t := img.Topic(tp.Topic)
	partitionMetadata, err := os.ReadFile(filepath.Join(path, "partition.metadata"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	_, id, _ := strings.Cut(string(partitionMetadata), "topic_id: ")
	topicID, err := protocol.ParseUUID(strings.TrimSpace(id))
	switch {
	case len(partitionMetadata) > 0 && err != nil:
		return fmt.Errorf("%s is corrupt", filepath.Join(path, "partition.metadata"))
	case t == nil || len(partitionMetadata) > 0 && topicID != t.ID: // a new topic may have its name (KIP-516)
		p.deleted = append(p.deleted, tp)
		p.notef("skipping %s, whose topic was deleted", path)
		return nil
	case int(tp.Partition) >= len(t.Partitions) || !t.Partitions[tp.Partition].HasReplica(metadata.BrokerID(p.Node)):
		p.notef("skipping %s, which is not assigned to this broker", path)
		return nil
	case found[tp]:
		return fmt.Errorf("partition %s is in two log directories", tp)
	}
	found[tp] = true
	return p.scanReplica(d, tp)
}

var (
	replicaFile  = regexp.MustCompile(`^(\d{20}\.(log|index|timeindex|txnindex|snapshot)|leader-epoch-checkpoint|partition\.metadata)$`)
	obsoleteFile = regexp.MustCompile(`\.(deleted|cleaned|tmp)$`) // Kafka removes these at startup
)

// scanReplica lists the files of a partition and decides which to hard-link. Only closed .log files qualify: they hold
// nearly all of the bytes, and neither broker appends to them.
func (p *Plan) scanReplica(d *logDir, tp commitlog.TP) error {
	path := filepath.Join(d.from, tp.String())
	dir, err := statFile(d.from, tp.String())
	if err != nil {
		return err
	}
	entries, err := vfs.ReadOSDir(path)
	if err != nil {
		return err
	}
	r := &replica{tp: tp, mode: dir.mode}
	active := true // the entries are visited in descending order, so the first .log file is the active segment
	for _, e := range slices.Backward(entries) {
		name := e.Name()
		switch {
		case p.Running && !strings.HasSuffix(name, ".log"): // the shutdown completes swaps, and trims preallocated indexes
			continue
		case strings.HasSuffix(name, ".swap"):
			return fmt.Errorf("partition %s has an interrupted compaction (%s): start Kafka and stop it cleanly", tp, name)
		case obsoleteFile.MatchString(name):
			continue
		case !replicaFile.MatchString(name):
			p.notef("skipping unknown file %s", filepath.Join(path, name))
			continue
		}
		f, err := statFile(path, name)
		if err == nil && strings.HasSuffix(name, ".log") {
			err = checkFormat(filepath.Join(path, name), p.Running && active)
		}
		if p.hasVanished(err) {
			continue
		}
		if err != nil {
			return fmt.Errorf("partition %s: %w", tp, err)
		}
		if strings.HasSuffix(name, ".log") {
			// Kafka appends to the active segment if it is started again. Another user's file is copied too, because a
			// later chown of the target would also apply to Kafka's file.
			linkable := d.canLink && !active && f.size > 0 && e.Type().IsRegular()
			f.link = linkable && f.own
			if linkable && !f.own {
				d.foreignBytes += f.size
			}
			active = false
		}
		if f.size > 0 || name[0] == '0' { // an empty checkpoint would be reported as corrupt
			r.files = append(r.files, f)
		}
	}
	d.replicas = append(d.replicas, r)
	return nil
}

// checkFormat rejects a segment with an old message format. The first batch is the oldest, and formats only increase.
// A segment that isOpen in Kafka may be preallocated, or in the middle of its first write.
func checkFormat(name string, isOpen bool) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	var header [17]byte // the last byte is the magic, in all formats
	n, err := io.ReadFull(f, header[:])
	switch magic := header[16]; {
	case n == 0 && errors.Is(err, io.EOF), isOpen && (errors.Is(err, io.ErrUnexpectedEOF) || header == [17]byte{}):
		return nil
	case err != nil:
		return fmt.Errorf("%s is corrupt: %w", name, err)
	case magic < record.Magic:
		return fmt.Errorf("%s has the old message format v%d: copy the topic with MirrorMaker 2, or delete those records", name, magic)
	case magic > record.Magic:
		return fmt.Errorf("%s is corrupt: unknown message format v%d", name, magic)
	}
	return nil
}
