package bucket

import (
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"iter"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/travisjeffery/jocko/internal/base/redact"
)

const (
	// stallTimeout limits the time without progress. A limit on a whole request would fail on a slow link.
	stallTimeout = 20 * time.Second
	// drainTimeout is added for each MiB of an upload, because the socket's buffer hides its progress.
	drainTimeout = 2 * time.Second
	// roleTimeout limits a request for the credentials of a role. Outside a cloud, nothing may respond.
	roleTimeout = 5 * time.Second

	credentialAdvice = "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_SHARED_CREDENTIALS_FILE, or use an IAM role"
)

// MaxIdleConnections is the number of connections to a store that are kept for later requests. A caller that runs more
// requests at once pays for a new connection with each of the others.
const MaxIdleConnections = 512

type s3Store struct {
	client      *minio.Core
	transport   *http.Transport
	router      *endpointTransport // wraps transport
	deletions   *deletionObserver  // wraps router
	credentials *credentials.Credentials
	bucket      string
	prefix      string // empty, or ends in a slash
	checksum    string
	// encryption adds its headers to uploads, or is nil. A server rejects a download that has those headers.
	encryption encrypt.ServerSide
}

func openS3(u *url.URL, o Options) (Store, error) {
	if err := s3utils.CheckValidBucketName(u.Host); err != nil {
		return nil, SettingsError{err}
	}
	p, err := parseParameters(u.RawQuery)
	if err != nil {
		return nil, err
	}
	region := cmp.Or(p.region, os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"))
	givenEndpoint := cmp.Or(p.endpoint, findOwnEndpoint())
	endpoint, err := parseEndpoint(cmp.Or(givenEndpoint, "https://"+findAmazonHost(region)))
	if err != nil {
		return nil, err
	}
	isSecure := endpoint.Scheme == "https"
	if p.addressing == addressingVirtual && s3utils.IsValidIP(endpoint.Hostname()) {
		return nil, settingsErrorf("addressing=%s needs an endpoint with a host name instead of an IP address", addressingVirtual)
	}

	s := &s3Store{bucket: u.Host, prefix: strings.TrimPrefix(strings.Trim(u.Path, "/")+"/", "/"), checksum: cmp.Or(p.checksum, checksumCRC32)}
	switch p.sse {
	case sseS3:
		s.encryption = encrypt.NewSSE()
	case sseKMS:
		s.encryption, _ = encrypt.NewSSEKMS(p.kmsKeyID, nil) // It fails only for an invalid encryption context.
	}
	if s.transport, err = minio.DefaultTransport(isSecure); err != nil {
		return nil, err
	}
	if s.transport.TLSClientConfig, err = newTLSConfig(); err != nil {
		return nil, err
	}
	s.transport.DialContext = o.Dial
	s.transport.MaxIdleConns = MaxIdleConnections
	s.transport.MaxIdleConnsPerHost = MaxIdleConnections
	s.transport.ResponseHeaderTimeout = 0 // see watchdog
	s.credentials = credentials.New(&credentialChain{
		Chain: credentials.Chain{Providers: []credentials.Provider{new(credentials.EnvAWS), new(credentials.FileAWSCredentials)}},
		role:  credentials.IAM{Client: &http.Client{Transport: s.transport, Timeout: roleTimeout}},
	})

	s.router = &endpointTransport{next: s.transport, credentials: s.credentials, endpoint: endpoint, followsRegion: givenEndpoint == ""}
	lookup := minio.BucketLookupPath
	isVirtualByDefault := s3utils.IsVirtualHostSupported(*endpoint, s.bucket)
	if p.addressing == addressingVirtual || p.addressing == "" && isVirtualByDefault {
		lookup = minio.BucketLookupDNS
		s.router.bucketLabel = s.bucket + "."
	}
	s.deletions = &deletionObserver{next: s.router}
	s.client, err = minio.NewCore(findLibraryHost(endpoint), &minio.Options{
		Creds: s.credentials, Secure: isSecure, Transport: s.deletions, MaxRetries: 3, Region: region, BucketLookup: lookup,
	})
	if err != nil {
		return nil, SettingsError{err}
	}
	return s, nil
}

// A credentialChain falls back to the workload's role. Unlike the library's, it reports why that has failed, instead of sending
// anonymous requests.
type credentialChain struct {
	credentials.Chain
	role     credentials.IAM
	usesRole bool
}

func (c *credentialChain) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	value, _ := c.Chain.RetrieveWithCredContext(cc) // it never fails
	c.usesRole = value.AccessKeyID == ""
	if !c.usesRole {
		return value, nil
	}
	hasOwnRole := cmp.Or(os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE"), os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI"),
		os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")) != ""
	if !hasOwnRole && strings.EqualFold(os.Getenv("AWS_EC2_METADATA_DISABLED"), "true") {
		return value, settingsErrorf("found no credentials (%s)", credentialAdvice)
	}
	value, err := c.role.RetrieveWithCredContext(cc)
	if err != nil {
		return value, fmt.Errorf("found no credentials (%s), and cannot get those of a role: %w", credentialAdvice, err)
	}
	return value, nil
}

func (c *credentialChain) IsExpired() bool {
	if c.usesRole {
		return c.role.IsExpired()
	}
	return c.Chain.IsExpired()
}

// explain adds the bucket and the store's error code to the error of a request that had the context.
func (s *s3Store) explain(ctx context.Context, operation string, err error) error {
	if err == nil {
		return nil
	}
	resp := minio.ToErrorResponse(err)
	if resp.Code == minio.NoSuchKey {
		return ErrNotFound
	}
	if request, ok := errors.AsType[*url.Error](err); ok && err == error(request) {
		err = request.Err // without the key, many partitions have one error
	}
	if resp.StatusCode != 0 {
		err = fmt.Errorf("%.200s (%s, status %d)", err, resp.Code, resp.StatusCode)
	}
	err = redact.Error(cmp.Or(context.Cause(ctx), err))
	err = requestError{fmt.Errorf("cannot %s bucket %s at %s: %w", operation, s.bucket, s.router.describeTarget(), err)}
	if advice := adviseOnCertificate(err); advice != "" {
		return settingsErrorf("%w; %s", err, advice)
	}

	if resp.StatusCode/100 == 4 {
		s.credentials.Expire() // their file may have changed
	}
	if resp.Code == minio.NoSuchBucket {
		return SettingsError{goneError{err}}
	}
	if resp.StatusCode == http.StatusForbidden {
		return SettingsError{err}
	}
	return err
}

// A watchdog cancels a request that makes no progress.
type watchdog struct {
	timer   *time.Timer
	timeout time.Duration
	cancel  context.CancelCauseFunc
}

func startWatchdog(ctx context.Context, timeout time.Duration) (context.Context, watchdog) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(timeout, func() { cancel(NewTimeoutError(timeout)) })
	return ctx, watchdog{timer, timeout, cancel}
}

func (w watchdog) pause()   { w.timer.Stop() }
func (w watchdog) restart() { w.timer.Reset(w.timeout) }

func (w watchdog) end() {
	w.pause()
	w.cancel(nil)
}

// Put sends a single request, which cannot leave a multipart upload behind. The default checksum is the one that Amazon's SDKs send.
// MD5 costs more CPU time than the broker needs for the records.
func (s *s3Store) Put(ctx context.Context, key string, size int64, open func() io.Reader) (err error) {
	options := minio.PutObjectOptions{DisableContentSha256: true, ServerSideEncryption: s.encryption}
	var contentMD5 string
	switch s.checksum {
	case checksumCRC32:
		options.UserMetadata = make(map[string]string)
		options.UserMetadata[minio.ChecksumCRC32.Key()], err = computeChecksum(crc32.NewIEEE(), open())
	case checksumMD5:
		contentMD5, err = computeChecksum(md5.New(), open())
	}
	if err != nil {
		return err
	}

	ctx, w := startWatchdog(ctx, stallTimeout+time.Duration(size>>20)*drainTimeout)
	defer w.end()
	body := &upload{open: open, watchdog: w, reader: open()}
	_, err = s.client.PutObject(ctx, s.bucket, s.prefix+key, body, size, contentMD5, "", options)
	return cmp.Or(body.detach(), s.explain(ctx, "write to", err))
}

// computeChecksum returns the digest of a body in base64, as a header needs it.
func computeChecksum(digest hash.Hash, body io.Reader) (string, error) {
	_, err := io.Copy(digest, body)
	return base64.StdEncoding.EncodeToString(digest.Sum(nil)), err
}

// An upload is a request body. Package http may still read it after the request has failed.
type upload struct {
	open     func() io.Reader
	watchdog watchdog

	mu     sync.Mutex
	reader io.Reader // nil once detached
	err    error     // of the reader
}

func (u *upload) Read(b []byte) (int, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.reader == nil {
		return 0, io.ErrClosedPipe
	}
	u.watchdog.pause()
	defer u.watchdog.restart()
	n, err := u.reader.Read(b)
	if !errors.Is(err, io.EOF) {
		u.err = err
	}
	return n, err
}

// Seek rewinds the body, which is all that a retry needs.
func (u *upload) Seek(int64, int) (int64, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.reader = u.open()
	return 0, u.err
}

func (u *upload) detach() error {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.reader = nil
	return u.err
}

func (s *s3Store) Get(ctx context.Context, key string) (io.ReadCloser, error) {
	return s.get(ctx, key, minio.GetObjectOptions{})
}

func (s *s3Store) GetRange(ctx context.Context, key string, position, size int64) (io.ReadCloser, error) {
	var options minio.GetObjectOptions
	if err := options.SetRange(position, position+size-1); err != nil {
		return nil, err
	}
	return s.get(ctx, key, options)
}

func (s *s3Store) get(ctx context.Context, key string, options minio.GetObjectOptions) (io.ReadCloser, error) {
	ctx, w := startWatchdog(ctx, stallTimeout)
	body, _, _, err := s.client.GetObject(ctx, s.bucket, s.prefix+key, options)
	if err != nil {
		defer w.end()
		return nil, s.explain(ctx, "read from", err)
	}
	w.pause()
	return &download{body: body, watchdog: w, explain: func(err error) error { return s.explain(ctx, "read from", err) }}, nil
}

type download struct {
	body     io.ReadCloser
	watchdog watchdog
	explain  func(error) error
}

func (d *download) Read(b []byte) (int, error) {
	d.watchdog.restart()
	defer d.watchdog.pause()
	n, err := d.body.Read(b)
	if err == io.EOF {
		return n, err
	}
	return n, d.explain(err)
}

func (d *download) Close() error {
	defer d.watchdog.end()
	return d.body.Close()
}

func (s *s3Store) List(ctx context.Context, dir, after string) iter.Seq2[Entry, error] {
	options := minio.ListObjectsOptions{Prefix: s.prefix + dir, Recursive: true}
	if after != "" {
		options.StartAfter = s.prefix + after
	}
	return func(yield func(Entry, error) bool) {
		ctx, w := startWatchdog(ctx, stallTimeout)
		defer w.end()
		var err error
		var previous string
		for o := range s.client.ListObjectsIter(ctx, s.bucket, options) {
			if err = o.Err; err != nil {
				break
			}
			key := strings.TrimPrefix(o.Key, s.prefix)
			if !isInOrder(previous, key) {
				// Without the keys, many partitions have one error.
				err = newListingError("the server does not list objects in the order of their keys")
				break
			}
			isWanted := key > after && key != previous // Some servers ignore start-after, or repeat the key at which a page begins.
			previous = key
			w.pause()
			if isWanted && !yield(Entry{key, o.Size}, nil) {
				return
			}
			w.restart()
		}
		if err = cmp.Or(err, ctx.Err()); err != nil { // the library ends a canceled listing as if it were complete
			yield(Entry{}, s.explain(ctx, "list", err))
		}
	}
}

func (s *s3Store) Delete(ctx context.Context, key string) error {
	ctx, w := startWatchdog(ctx, stallTimeout)
	defer w.end()
	err := s.explain(ctx, "delete from", s.client.RemoveObject(ctx, s.bucket, s.prefix+key, minio.RemoveObjectOptions{}))
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}

func (s *s3Store) Close() { s.transport.CloseIdleConnections() }
