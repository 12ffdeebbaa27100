// Package bucket stores immutable objects in an S3 bucket or a directory.
package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
)

// A Store holds objects whose keys are relative paths with slashes. It is safe for concurrent use. No error contains a credential.
// A success, ErrNotFound and IsGone are always the store's own verdict, and never that of a gateway in front of it; see response.go.
type Store interface {
	// Put writes an object of size bytes. It may read them several times, each time from a new result of open, but not after it
	// has returned. After an error, the whole object may still appear at any time.
	Put(ctx context.Context, key string, size int64, open func() io.Reader) error
	// Get opens an object. It returns ErrNotFound only if the bucket exists and lacks it.
	Get(ctx context.Context, key string) (io.ReadCloser, error)
	// GetRange is Get for size bytes, at least one, from a position. The result is shorter if the object ends before.
	GetRange(ctx context.Context, key string, position, size int64) (io.ReadCloser, error)
	// List yields the objects below dir, which ends in a slash, whose keys sort after the given one. Those of one directory
	// are in order. An error is the last value. If a server breaks the order, the listing ends with a SettingsError at that point,
	// so only a listing that has reached its end proves that an object is missing.
	List(ctx context.Context, dir, after string) iter.Seq2[Entry, error]
	// Delete succeeds if the object does not exist.
	Delete(ctx context.Context, key string) error
	// Close releases idle connections.
	Close()
}

// An Entry describes an object.
type Entry struct {
	Key  string
	Size int64
	// StorageClass is empty for the standard class. Only a download shows whether another class is readable; see IsArchived.
	StorageClass string
}

// ErrNotFound means that an object does not exist.
var ErrNotFound = errors.New("the object is missing")

// IsGone reports whether an error of a Store means that the bucket or its directory does not exist.
func IsGone(err error) bool {
	_, isGone := errors.AsType[goneError](err)
	return isGone
}

type goneError struct{ error }

func (e goneError) Unwrap() error { return e.error }

// IsArchived reports whether an error of a Store means that an object is in an archive, such as Glacier, and cannot be read from there.
func IsArchived(err error) bool {
	_, isArchived := errors.AsType[archivedError](err)
	return isArchived
}

type archivedError struct{ error }

func (e archivedError) Unwrap() error { return e.error }

// IsRequestError reports whether err comes from a request to an S3 server, as opposed to a request to a broker.
func IsRequestError(err error) bool {
	_, isRequestError := errors.AsType[requestError](err)
	return isRequestError
}

type requestError struct{ error }

func (e requestError) Unwrap() error { return e.error }

// NewTimeoutError returns the error for a request that the bucket has not served in time. A Store returns the cause of a context
// that ends, so a caller can pass this error to context.WithTimeoutCause.
func NewTimeoutError(timeout time.Duration) error {
	return fmt.Errorf("the bucket did not respond within %s", timeout)
}

// A SettingsError is caused by the URL, the credentials or their permissions, so retries alone do not end it.
type SettingsError struct{ Err error }

func (e SettingsError) Error() string { return e.Err.Error() }

// Unwrap returns the error that describes the cause.
func (e SettingsError) Unwrap() error { return e.Err }

func settingsErrorf(format string, args ...any) error {
	return SettingsError{fmt.Errorf(format, args...)}
}

// Options configures Open.
type Options struct {
	FS   vfs.FS                                                            // for file URLs
	Dial func(ctx context.Context, network, addr string) (net.Conn, error) // for S3
	// Credentials lets S3 stores share their credentials. If it is nil, the store gets its own.
	Credentials *Credentials
	// Create makes a missing directory whose parent exists.
	Create bool
}

// IsURL reports whether text is meant as an argument of Open, as opposed to a path or a name.
func IsURL(text string) bool { return strings.Contains(text, "://") }

// Open returns the store at file:///DIRECTORY or s3://BUCKET/PREFIX. docs/reference/buckets.md describes the query parameters of
// the latter. Open sends no request. It returns a SettingsError for an invalid AWS_CA_BUNDLE or URL. The error does not quote the URL,
// which may hold a secret.
func Open(rawURL string, o Options) (Store, error) {
	u, err := parseURL(rawURL)
	if err != nil {
		return nil, err
	}
	if u.Scheme == "s3" {
		return openS3(u, o)
	}
	return openDir(localPath(u), o)
}

// IsDir reports whether a valid URL names a directory.
func IsDir(rawURL string) bool {
	u, err := parseURL(rawURL)
	return err == nil && u.Scheme == "file"
}

// IsInDir reports whether a URL is valid, and names dir or a directory below it in the operating system's file system.
func IsInDir(rawURL, dir string) bool {
	u, err := parseURL(rawURL)
	return err == nil && u.Scheme == "file" && vfs.Contains(dir, localPath(u))
}

// IsSameLocation reports whether two URLs are valid and name the same directory, or the same prefix of a bucket at the same endpoint.
// The other parameters are ignored. It compares only the text, so it resolves neither symlinks nor host names.
func IsSameLocation(rawA, rawB string) bool {
	a, errA := parseURL(rawA)
	b, errB := parseURL(rawB)
	if errA != nil || errB != nil || a.Scheme != b.Scheme {
		return false
	}
	if a.Scheme == "file" {
		return localPath(a) == localPath(b)
	}
	endpoint := func(u *url.URL) string { return strings.TrimRight(u.Query().Get("endpoint"), "/") }
	return a.Host == b.Host && strings.Trim(a.Path, "/") == strings.Trim(b.Path, "/") && endpoint(a) == endpoint(b)
}

func localPath(u *url.URL) string {
	path := u.Path
	if filepath.VolumeName(path[1:]) != "" { // file:///C:/backup
		path = path[1:]
	}
	return filepath.Clean(filepath.FromSlash(path))
}

// CheckURL fails like Open for a URL that is invalid on every host.
func CheckURL(rawURL string) error {
	_, err := parseURL(rawURL)
	return err
}

// Redact returns a URL that Open accepts, which has no secret, and otherwise a placeholder.
func Redact(rawURL string) string {
	if _, err := parseURL(rawURL); err != nil && rawURL != "" {
		return "(invalid URL)"
	}
	return rawURL
}

func parseURL(rawURL string) (*url.URL, error) {
	if strings.Contains(rawURL, "@") && !strings.HasPrefix(rawURL, "file:///") {
		return nil, settingsErrorf("the URL must not contain credentials: %s", credentialAdvice)
	}
	u, err := url.Parse(rawURL)
	switch {
	case err != nil, u.Fragment != "":
	case u.Scheme == "file" && u.Host == "" && u.Path != "" && u.RawQuery == "":
		return u, nil
	case u.Scheme == "s3" && u.Host != "" && u.Port() == "":
		_, err := parseParameters(u.RawQuery)
		return u, err
	}
	return nil, settingsErrorf("the URL must be file:///DIRECTORY, or s3://BUCKET/PREFIX with the optional query parameters %s", parameterNames)
}
