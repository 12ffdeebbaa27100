// Package access decides which buckets a node may open, and whether this cluster may write to its backup. Buckets opens the stores.
// CheckOnlyWriter detects a clone of the cluster.
//
// Invariants:
//
//   - A node opens only the buckets that its static configuration names, whatever a request or the metadata says.
//   - A backup has one writer. A cluster that finds a checkpoint that it has not claimed stops writing to that backup.
package access

import (
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
)

// Options configures NewBuckets. All fields but URL and RestoreURLs are required.
type Options struct {
	// URL is remote.storage.url, and RestoreURLs is remote.storage.restore.urls.
	URL         string
	RestoreURLs []string
	// Open is bucket.Open with the node's file system and network. create is bucket.Options.Create.
	Open func(url string, create bool) (bucket.Store, error)
	// DataDirs has log.dirs and metadata.log.dir, in which the bucket must not be.
	DataDirs []string
	// Self returns this node's ID, which errors name.
	Self func() metadata.BrokerID
}

// Buckets opens the buckets that this node's configuration names. It is safe for concurrent use.
type Buckets struct {
	opts Options
	// own caches the result of Own.
	own atomic.Pointer[bucket.Store]
	// observer sees the requests to own.
	observer bucket.Observer
}

// NewBuckets returns Buckets that has opened nothing yet.
func NewBuckets(o Options) *Buckets { return &Buckets{opts: o} }

// URL returns remote.storage.url, which is empty if the backup is off.
func (b *Buckets) URL() string { return b.opts.URL }

// Own returns the shared store for remote.storage.url. It fails if that is not set or not usable.
func (b *Buckets) Own() (bucket.Store, error) {
	if b.own.Load() == nil {
		store, err := b.openOwn(requireExistingDir)
		if err != nil {
			return nil, err
		}
		b.own.CompareAndSwap(nil, new(b.observer.Observe(store)))
	}
	return *b.own.Load(), nil
}

// FindFailure is bucket.Observer.FindFailure for the store that Own returns.
func (b *Buckets) FindFailure(after time.Time) error { return b.observer.FindFailure(after) }

// CreateOwn returns a new store for remote.storage.url, and creates the directory of a file URL. It fails like Own.
func (b *Buckets) CreateOwn() (bucket.Store, error) { return b.openOwn(createMissingDir) }

// Close closes the store that Own has returned.
func (b *Buckets) Close() {
	if store := b.own.Load(); store != nil {
		(*store).Close()
	}
}

// OpenSource returns a new store for the URL of a restore. An empty URL stands for remote.storage.url. OpenSource fails if
// the URL is not configured or not usable.
//
// The URL comes from a client, directly or through a RestoreRecord. It only selects one of the configured URLs, because the client
// could otherwise make the node read a private directory, or send its credentials to any address.
func (b *Buckets) OpenSource(url string) (bucket.Store, error) {
	if url == "" {
		return b.openOwn(requireExistingDir)
	}
	configured, err := b.findConfiguredURL(url)
	if err != nil {
		return nil, err
	}
	return b.opts.Open(configured, requireExistingDir)
}

// Only a new backup creates the directory of a file URL. If the directory is missing later, a mount was probably lost.
const (
	createMissingDir   = true
	requireExistingDir = false
)

// openOwn returns a new store for remote.storage.url.
func (b *Buckets) openOwn(create bool) (bucket.Store, error) {
	if b.opts.URL == "" {
		return nil, bucket.SettingsError{Err: fmt.Errorf("%s is not set, so this node cannot use the bucket: set it on every node", config.RemoteStorageURL.Name)}
	}
	for _, dir := range b.opts.DataDirs {
		if bucket.IsInDir(b.opts.URL, dir) {
			return nil, bucket.SettingsError{Err: fmt.Errorf(
				"%s is in the data directory %s, and would be lost with it: choose a directory on another disk", config.RemoteStorageURL.Name, dir)}
		}
	}
	store, err := b.opts.Open(b.opts.URL, create)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", config.RemoteStorageURL.Name, err)
	}
	return store, nil
}

// findConfiguredURL returns the URL in this node's configuration that names the same location as requested. If there is none, it
// returns a bucket.SettingsError.
func (b *Buckets) findConfiguredURL(requested string) (string, error) {
	if err := bucket.CheckURL(requested); err != nil { // An invalid URL may hold a secret, so no error may quote it.
		return "", err
	}
	for _, configured := range append([]string{b.opts.URL}, b.opts.RestoreURLs...) {
		if bucket.IsSameLocation(configured, requested) {
			return configured, nil
		}
	}

	key := config.RemoteStorageRestoreURLs.Name
	for i, configured := range b.opts.RestoreURLs { // The operator may have meant to allow the request with an invalid entry.
		if err := bucket.CheckURL(configured); err != nil {
			return "", fmt.Errorf("entry %d of %s on node %d is invalid: %w", i+1, key, b.opts.Self(), err)
		}
	}
	entry := strings.ReplaceAll(requested, ",", "%2C") // A comma would end the entry.
	return "", bucket.SettingsError{Err: fmt.Errorf("node %d reads only the backups that its configuration names: "+
		"add %s to %s on every node, and restart the nodes", b.opts.Self(), entry, key)}
}
