package commitlog

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/travisjeffery/jocko/internal/base/vfs"
)

// TestSetIdentityDoesNotBlockLookups checks that logs can be looked up while meta.properties is written to a slow
// disk.
func TestSetIdentityDoesNotBlockLookups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hang, slow := make(chan struct{}), false
		fs := vfs.NewFault(vfs.NewMem(), func(op vfs.Op) error {
			if slow && op.Kind == vfs.OpSync && strings.Contains(op.Path, metaPropertiesFile) {
				<-hang
			}
			return nil
		})
		opt := testOptions("/a", "/b")
		opt.ClusterID, opt.NodeID = "", -1
		d := openDirs(t, fs, opt)
		l := createLog(t, d, "t", opt.Config)
		slow = true
		done := make(chan error, 1)
		go func() { done <- d.SetIdentity("c", 3) }()
		synctest.Wait()
		if len(done) != 0 {
			t.Fatalf("identity write finished too early: %v", <-done)
		}
		if !d.mu.TryRLock() {
			close(hang)
			t.Fatal("log lookup blocked on disk I/O")
		}
		d.mu.RUnlock()
		close(hang)
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if cluster, node := d.Identity(); d.Get(l.TP()) != l || cluster != "c" || node != 3 {
			t.Errorf("got cluster ID %s, node ID %d, want c, 3 and the same log", cluster, node)
		}
	})
}
