package node

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
)

// The archive was written by a version that identified Raft servers by node and directory. It has topic t with five
// records and was shut down cleanly.
func TestOpensDirectoryWithLegacyServerID(t *testing.T) {
	d := newDisk(t)
	d.unpack("testdata/legacy-server-id.tgz", "/data")
	for range 2 {
		n := run(t, Env{FS: d.Mem}, nil)
		if got := n.ClusterID(); got != "n7dqv3F4RmeeLptsBl-NDQ" {
			t.Errorf("cluster %s", got)
		}
		v := n.raft.Status().Voters
		if len(v) != 1 || v[0].NodeID != 1 || v[0].DirectoryID.String() != "9SIYnFKXQ_ClrGuJeRtyyw" {
			t.Errorf("voters %+v", v)
		}
		consume(t, n, "t", 5)
		if err := n.Stop(); err != nil {
			t.Error(err)
		}
	}
}

// unpack extracts an archive into dir.
func (d disk) unpack(archive, dir string) {
	d.t.Helper()
	f, err := os.Open(filepath.FromSlash(archive))
	if err != nil {
		d.t.Fatal(err)
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil {
		d.t.Fatal(err)
	}
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		var b []byte
		if err == nil {
			b, err = io.ReadAll(r)
		}
		if err != nil {
			d.t.Fatal(err)
		}
		if h.Typeflag == tar.TypeReg {
			d.write(path.Join(dir, h.Name), string(b))
		}
	}
}

// Without node.id, a node uses the ID stored in its directories.
func TestNodeIDIsReadFromDirectories(t *testing.T) {
	d := newDisk(t)
	seven := config.Map{"node.id": "7", "log.dirs": "/a,/b"}
	d.populate(seven)
	d.expectStartFailure(config.Map{"node.id": "8", "log.dirs": "/a,/b"}, "belongs to node 7", "this is node 8")
	n := run(t, Env{FS: d.Mem}, config.Map{"log.dirs": "/a,/b"})
	if got := n.store.Self(); got != 7 {
		t.Errorf("node ID without node.id: got %d, want 7", got)
	}
	consume(t, n, "t", 5)
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	b, err := vfs.ReadFile(d.Mem, "/b/meta.properties")
	if err != nil {
		t.Fatal(err)
	}
	d.write("/b/meta.properties", strings.Replace(string(b), "node.id=7", "node.id=9", 1))
	d.expectStartFailure(config.Map{"log.dirs": "/a,/b"}, "/b belongs to node 9", "this is node 7")
}
