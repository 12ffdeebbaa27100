package commitlog

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// A log directory holds one subdirectory per partition:
//
//	topic-N                    the partition's log
//	topic-N.<32 hex>-delete    a deleted log, removed after file.delete.delay.ms
//	topic-N.<32 hex>-future    a copy that will replace the log in another log directory
//	topic-N.<32 hex>-stray     a quarantined log that the metadata does not claim, kept for the operator
//
// Segment files are named by their base offset, padded to 20 digits.

// TP identifies a partition by topic name and index. Its String method returns the name of the partition directory.
type TP = protocol.TopicPartition

type dirKind uint8

const (
	dirLog dirKind = iota
	dirDeleted
	dirFuture
	dirStray
)

var dirSuffixes = [...]string{
	dirDeleted: "-delete", dirFuture: "-future",
	dirStray: "-stray",
}

// maxDirName is the maximum file name length of common file systems.
const maxDirName = 255

// partitionDirName returns a directory name of the given kind. All kinds except dirLog include a random part. If the
// name is too long, the topic is truncated; such directories are still recognized by their suffix.
func partitionDirName(tp TP, kind dirKind, random *rand.Rand) string {
	if kind == dirLog {
		return tp.String()
	}
	tail := fmt.Sprintf("-%d.%016x%016x%s", tp.Partition, random.Uint64(), random.Uint64(),
		dirSuffixes[kind])
	topic := tp.Topic
	if n := maxDirName - len(tail); len(topic) > n {
		topic = topic[:n]
	}
	return topic + tail
}

// maxNameTries limits the attempts to find an unused directory name. Collisions only occur if a restart reuses the
// random seed.
const maxNameTries = 1000

// newPartitionPath returns an unused path for a partition directory of the given kind.
func (d *logDir) newPartitionPath(tp TP, kind dirKind) (string, error) {
	for range maxNameTries {
		path := filepath.Join(d.path, partitionDirName(tp, kind, d.env.opt.Rand))
		_, err := d.env.fs.Stat(path)
		if errors.Is(err, fs.ErrNotExist) {
			return path, nil
		}
		if err != nil {
			return "", err
		}
	}
	return "", fmt.Errorf("no unused directory name for %s", tp)
}

// parsePartitionDir parses a directory name. ok is false if it is not a partition directory.
func parsePartitionDir(name string) (tp TP, kind dirKind, ok bool) {
	for k := dirDeleted; k <= dirStray; k++ {
		rest, found := strings.CutSuffix(name, dirSuffixes[k])
		if !found {
			continue
		}
		if dot := strings.LastIndexByte(rest, '.'); dot > 0 && isHex32(rest[dot+1:]) {
			tp, ok = parsePartition(rest[:dot])
			return tp, k, ok
		}
	}
	tp, ok = parsePartition(name)
	return tp, dirLog, ok
}

// ParsePartitionDir parses the name of a partition directory. suffix is "", "-delete", "-future" or "-stray". ok is
// false for any other name.
func ParsePartitionDir(name string) (tp TP, suffix string, ok bool) {
	tp, kind, ok := parsePartitionDir(name)
	return tp, dirSuffixes[kind], ok
}

func isHex32(s string) bool {
	_, err := hex.DecodeString(s)
	return err == nil && len(s) == 32
}

func parsePartition(s string) (TP, bool) {
	dash := strings.LastIndexByte(s, '-')
	if dash <= 0 {
		return TP{}, false
	}
	n, err := strconv.ParseInt(s[dash+1:], 10, 32)
	if err != nil || n < 0 || strconv.FormatInt(n, 10) != s[dash+1:] {
		return TP{}, false
	}
	return TP{Topic: s[:dash], Partition: int32(n)}, true
}

// Suffixes of segment files and of their transitional states.
const (
	logSuffix       = ".log"
	indexSuffix     = ".index"
	timeIndexSuffix = ".timeindex"
	txnIndexSuffix  = ".txnindex"
	snapshotSuffix  = ".snapshot"

	deletedSuffix = ".deleted" // replaced or expired; removed after a delay or at startup
	cleanedSuffix = ".cleaned" // incomplete compaction output; removed at startup
	swapSuffix    = ".swap"    // complete compaction output; swapped in at startup
	tmpSuffix     = ".tmp"     // incomplete checkpoint; removed at startup
)

// Files in a partition directory that do not belong to a segment.
const (
	epochFile    = "leader-epoch-checkpoint"
	metadataFile = "partition.metadata"
	excerptFile  = "jocko-excerpt"  // see isExcerpt
	divergedFile = "jocko-diverged" // see Dirs.QuarantineDiverged
)

func offsetFile(base record.Offset, suffix string) string {
	const zeros = "00000000000000000000"
	digits := strconv.FormatInt(int64(base), 10)
	return zeros[len(digits):] + digits + suffix
}

// parseOffsetFile splits a file name into its base offset and suffix.
func parseOffsetFile(name string) (base record.Offset, suffix string, ok bool) {
	if len(name) <= 20 || name[20] != '.' {
		return 0, "", false
	}
	n, err := strconv.ParseUint(name[:20], 10, 63)
	if err != nil {
		return 0, "", false
	}
	return record.Offset(n), name[20:], true
}
