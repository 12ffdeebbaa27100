package vfs

import (
	"errors"
	"log/slog"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
)

// IsTooManyFiles reports whether err means that the process or system is out of file descriptors. The operation then
// had no effect, and the disk is healthy.
func IsTooManyFiles(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// NewRetrying wraps fsys so that operations log an error and retry when file descriptors are exhausted. Callers see
// a slow disk, and multi-step operations are not left half done.
func NewRetrying(fsys FS, log *slog.Logger) FS { return &retryingFS{FS: fsys, log: log} }

type retryingFS struct {
	FS
	log        *slog.Logger
	lastLogged atomic.Int64 // Unix seconds
}

const (
	// The first retry is immediate. The backoff then doubles from minBackoff to maxBackoff.
	minBackoff = 5 * time.Millisecond
	maxBackoff = 200 * time.Millisecond
	// logIntervalSeconds is the minimum time between log messages.
	logIntervalSeconds = 10
)

func (p *retryingFS) retry(fn func() error) error {
	policy := timing.Backoff{Min: minBackoff, Max: maxBackoff}
	for backoff := time.Duration(0); ; backoff = policy.Next(backoff) {
		err := fn()
		if !IsTooManyFiles(err) {
			return err
		}
		if now, lastLogged := time.Now().Unix(), p.lastLogged.Load(); now-lastLogged >= logIntervalSeconds && p.lastLogged.CompareAndSwap(lastLogged, now) {
			p.log.Error("too many open files; raise the file descriptor limit or close connections", "error", err)
		}
		time.Sleep(backoff)
	}
}

func (p *retryingFS) open(open func(string) (File, error), name string) (f File, err error) {
	err = p.retry(func() error {
		f, err = open(name)
		return err
	})
	return f, err
}

func (p *retryingFS) Create(name string) (File, error)    { return p.open(p.FS.Create, name) }
func (p *retryingFS) CreateNew(name string) (File, error) { return p.open(p.FS.CreateNew, name) }
func (p *retryingFS) Open(name string) (File, error)      { return p.open(p.FS.Open, name) }
func (p *retryingFS) OpenWrite(name string) (File, error) { return p.open(p.FS.OpenWrite, name) }

func (p *retryingFS) SyncDir(name string) error {
	return p.retry(func() error { return p.FS.SyncDir(name) })
}

func (p *retryingFS) RemoveAll(name string) error {
	return p.retry(func() error { return p.FS.RemoveAll(name) })
}

func (p *retryingFS) ReadDir(name string) (entries []DirEntry, err error) {
	err = p.retry(func() error {
		entries, err = p.FS.ReadDir(name)
		return err
	})
	return entries, err
}

func (p *retryingFS) Lock(name string) (l Lock, err error) {
	err = p.retry(func() error {
		l, err = p.FS.Lock(name)
		return err
	})
	return l, err
}
