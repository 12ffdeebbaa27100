package commitlog

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// meta.properties identifies the owner of a log directory. It is a Java properties file:
//
//	#
//	#Mon Nov 23 13:27:00 UTC 2026
//	cluster.id=4L6g3nShT-eMCtK--X86sw
//	directory.id=ZUDE4yzYTTGfyvVMYrCnNg
//	node.id=1
//	version=1

const metaPropertiesFile = "meta.properties"

// metaProperties is the contents of meta.properties. Unknown properties are preserved.
type metaProperties struct {
	clusterID   string        // empty if not yet known
	nodeID      int32         // -1 if not yet known
	directoryID protocol.UUID // zero if not yet assigned
	others      map[string]string
}

var propertyEscapes = strings.NewReplacer(`\`, `\\`, ":", `\:`, "=", `\=`, "#", `\#`, "!", `\!`)

func (m *metaProperties) encode(now time.Time) []byte {
	p := map[string]string{"version": "1"}
	for k, v := range m.others {
		p[k] = v
	}
	if m.clusterID != "" {
		p["cluster.id"] = m.clusterID
	}
	if m.nodeID >= 0 {
		p["node.id"] = strconv.Itoa(int(m.nodeID))
	}
	if m.directoryID != (protocol.UUID{}) {
		p["directory.id"] = m.directoryID.String()
	}
	b := []byte("#\n#" + now.UTC().Format("Mon Jan 02 15:04:05 MST 2006") + "\n")
	for _, k := range slices.Sorted(maps.Keys(p)) {
		b = append(b, k+"="+propertyEscapes.Replace(p[k])+"\n"...)
	}
	return b
}

func decodeMetaProperties(b []byte) (metaProperties, error) {
	m := metaProperties{nodeID: -1, others: make(map[string]string)}
	properties, err := config.ParseProperties(b)
	if err != nil {
		return m, fmt.Errorf("%s: %w", metaPropertiesFile, err)
	}
	version := ""
	for _, k := range slices.Sorted(maps.Keys(properties)) {
		v := properties[k]
		switch k {
		case "version":
			version = v
		case "cluster.id":
			m.clusterID = v
		case "node.id", "broker.id":
			var n int64
			n, err = strconv.ParseInt(v, 10, 32)
			m.nodeID = int32(n)
		case "directory.id":
			m.directoryID, err = protocol.ParseUUID(v)
		default:
			m.others[k] = v
		}
		if err != nil {
			return m, fmt.Errorf("%s: %q: %w", metaPropertiesFile, k+"="+v, err)
		}
	}
	if version != "0" && version != "1" {
		return m, fmt.Errorf("%s: unsupported version %q, expected 1", metaPropertiesFile, version)
	}
	return m, nil
}

// readMetaProperties reads a directory's meta.properties. found is false if the file does not exist.
func readMetaProperties(fsys vfs.FS, dir string) (m metaProperties, found bool, err error) {
	b, err := vfs.ReadFile(fsys, filepath.Join(dir, metaPropertiesFile))
	if errors.Is(err, fs.ErrNotExist) {
		return metaProperties{nodeID: -1}, false, nil
	}
	if err != nil {
		return metaProperties{}, false, err
	}
	m, err = decodeMetaProperties(b)
	return m, true, err
}
