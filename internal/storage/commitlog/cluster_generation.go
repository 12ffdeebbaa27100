package commitlog

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// GenerationFile holds the ClusterGeneration of a log directory or of the metadata log's directory. It does not exist
// before the first restore.
//
//	ZUDE4yzYTTGfyvVMYrCnNg restored
const GenerationFile = "jocko-generation"

const restoredSuffix = " restored"

// ClusterGeneration is the generation of the cluster that a directory's contents belong to (decision 0050).
type ClusterGeneration struct {
	ID protocol.UUID // zero for a cluster that was never restored
	// Restored means that the contents are a backup of generation ID, and have not been used since the restore.
	Restored bool
}

// ReadGeneration returns the generation of a directory, which need not exist. It fails if the file is unreadable or
// invalid.
func ReadGeneration(fsys vfs.FS, dir string) (g ClusterGeneration, err error) {
	name := filepath.Join(dir, GenerationFile)
	b, err := vfs.ReadFile(fsys, name)
	if errors.Is(err, fs.ErrNotExist) {
		return g, nil
	}
	if err != nil {
		return g, err
	}
	id, restored := strings.CutSuffix(strings.TrimSpace(string(b)), restoredSuffix)
	g.Restored = restored
	if g.ID, err = protocol.ParseUUID(id); err != nil {
		return g, fmt.Errorf("%s is corrupt: copy it from another directory of the cluster: %w", name, err)
	}
	return g, nil
}

// WriteGeneration sets the generation of an existing directory atomically and durably. It returns the file system's
// error.
func WriteGeneration(fsys vfs.FS, dir string, g ClusterGeneration) error {
	text := g.ID.String()
	if g.Restored {
		text += restoredSuffix
	}
	return vfs.WriteAtomic(fsys, filepath.Join(dir, GenerationFile), []byte(text+"\n"))
}

// MarkRestored records that a directory was just restored from a backup. It can be repeated, and fails like
// ReadGeneration and WriteGeneration.
func MarkRestored(fsys vfs.FS, dir string) error {
	g, err := ReadGeneration(fsys, dir)
	if err != nil {
		return err
	}
	g.Restored = true
	return WriteGeneration(fsys, dir, g)
}
