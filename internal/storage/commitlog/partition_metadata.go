package commitlog

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// partition.metadata holds the topic ID of a partition directory, because topic names can be reused:
//
//	version: 0
//	topic_id: ZUDE4yzYTTGfyvVMYrCnNg

func encodePartitionMetadata(id protocol.UUID) []byte {
	return []byte("version: 0\ntopic_id: " + id.String())
}

var errPartitionMetadata = errors.New(metadataFile + " is corrupt")

func decodePartitionMetadata(b []byte) (protocol.UUID, error) {
	version, rest, _ := strings.Cut(string(b), "\n")
	id, more, _ := strings.Cut(rest, "\n")
	id, ok := strings.CutPrefix(id, "topic_id: ")
	if version != "version: 0" || !ok || strings.TrimSpace(more) != "" {
		return protocol.UUID{}, errPartitionMetadata
	}
	u, err := protocol.ParseUUID(strings.TrimSpace(id))
	if err != nil || u == (protocol.UUID{}) {
		return protocol.UUID{}, errPartitionMetadata
	}
	return u, nil
}

// readPartitionMetadata returns the topic ID of a partition directory. If the file is missing or corrupt, it returns
// the zero UUID, and SetTopicID supplies the ID later. A newer file version is an error.
func readPartitionMetadata(fsys vfs.FS, logPath string) (protocol.UUID, error) {
	b, err := vfs.ReadFile(fsys, filepath.Join(logPath, metadataFile))
	if errors.Is(err, fs.ErrNotExist) {
		return protocol.UUID{}, nil
	}
	if err != nil {
		return protocol.UUID{}, err
	}
	version, ok := strings.CutPrefix(strings.SplitN(string(b), "\n", 2)[0], "version: ")
	if n, err := strconv.ParseUint(version, 10, 31); ok && err == nil && n != 0 {
		return protocol.UUID{}, fmt.Errorf(
			"%w: %s has unsupported version %d; written by a newer version of jocko",
			protocol.ErrKafkaStorageError, metadataFile, n)
	}
	id, _ := decodePartitionMetadata(b)
	return id, nil
}

// SetTopicID durably assigns a topic ID to a log that has none. It returns INCONSISTENT_TOPIC_ID if the log belongs
// to another topic with the same name, and fails for an offline log without an ID.
func (l *Log) SetTopicID(id protocol.UUID) error {
	l.flushMu.Lock()
	defer l.flushMu.Unlock()
	l.mu.Lock()
	old := l.topicID
	logPath := l.path
	err := l.err
	l.mu.Unlock()
	switch {
	case old == id:
		return nil
	case old == (protocol.UUID{}) && err != nil:
		return err // the log could not be read, so it may have an ID
	}
	if old != (protocol.UUID{}) {
		return fmt.Errorf("%w: directory %s has topic id %s, expected %s",
			protocol.ErrInconsistentTopicId, logPath, old, id)
	}
	if err := vfs.WriteAtomic(l.env.fs, filepath.Join(logPath, metadataFile),
		encodePartitionMetadata(id)); err != nil {
		return l.logDir().ioError("write "+metadataFile, err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.topicID = id
	return nil
}
