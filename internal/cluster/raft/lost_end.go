package raft

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/travisjeffery/jocko/internal/base/vfs"
)

// Corruption of the log's last append looks like an append that a crash has interrupted. Other voters supply the entries again, but a
// sole voter would silently undo acknowledged changes. Two files prevent that.
const (
	// cleanStopFile has the log's last index twice in decimal, so that its own corruption shows. A sole voter writes it when it stops,
	// and removes it when it starts.
	cleanStopFile = "clean-stop"
	// lostEndFile exists from the truncation of the last append until Node.ForgetLostEnd. Its contents do not matter.
	lostEndFile = "lost-end"
)

// markCleanStop records the last index. Raft must have stopped.
func (s *storage) markCleanStop() error {
	last, err := s.logs.LastIndex()
	if err != nil || s.fatalErr() != nil {
		return err
	}
	return vfs.WriteAtomic(s.fs, s.path(cleanStopFile), fmt.Appendln(nil, last, last))
}

// checkCleanStop fails if the log's intact entries end at last, but went further at a clean stop.
func (s *storage) checkCleanStop(last uint64) error {
	text, err := vfs.ReadFile(s.fs, s.path(cleanStopFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var stoppedAt, repeated uint64
	if _, err := fmt.Sscan(string(text), &stoppedAt, &repeated); err == nil && stoppedAt == repeated && last < stoppedAt {
		return fmt.Errorf("%w: the log ended with entry %d at a clean stop, but is intact only up to entry %d. Restore a backup or, to "+
			"start without the latest changes of topics, configs, users and ACLs, rename %s to %s",
			ErrCorrupt, stoppedAt, last, s.path(cleanStopFile), s.path(lostEndFile))
	}
	return nil
}

// checkEnd compares the end of the opened log with the two files.
func (s *storage) checkEnd() error {
	last, err := s.logs.LastIndex()
	if err != nil {
		return err
	}
	if _, err := s.fs.Stat(s.path(lostEndFile)); err == nil {
		s.hasLostEnd = true
	}
	return s.checkCleanStop(last)
}

// forgetCleanStop must be called before the log is changed, because the log can then become shorter.
func (s *storage) forgetCleanStop() error { return vfs.RemoveIfExists(s.fs, s.path(cleanStopFile)) }

// markLostEnd records that the log's last append is about to be truncated. A full disk must not prevent the start, so the record may
// then last only for this run.
func (s *storage) markLostEnd() error {
	s.hasLostEnd = true
	if err := vfs.WriteAtomic(s.fs, s.path(lostEndFile), nil); !vfs.IsNoSpace(err) {
		return err
	}
	return nil
}

// HasLostEnd reports whether this or an earlier Open has discarded the last append, which may have been acknowledged.
func (n *Node) HasLostEnd() bool { return n.hasLostEnd }

// ForgetLostEnd makes HasLostEnd false for the next Open.
func (n *Node) ForgetLostEnd() error {
	return errors.Join(vfs.RemoveIfExists(n.opt.FS, filepath.Join(n.opt.Dir, lostEndFile)), n.opt.FS.SyncDir(n.opt.Dir))
}

// IsSoleVoter reports whether this server is running, and is the only voter.
func (n *Node) IsSoleVoter() bool {
	n.mu.Lock()
	inst := n.instance
	n.mu.Unlock()
	return inst != nil && isSoleVoter(inst.servers(), n.id)
}
