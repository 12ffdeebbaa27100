package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/travisjeffery/jocko/internal/base/redact"
	"github.com/travisjeffery/jocko/internal/security/renewal"
)

const (
	// invalidObjectState is the error code for the download of an archived object.
	invalidObjectState = "InvalidObjectState"
	// standardClass is the storage class of an upload that names none.
	standardClass = "STANDARD"
)

// staleTokenCodes are the error codes with which S3 rejects temporary credentials, although their status is not 403.
var staleTokenCodes = []string{"ExpiredToken", "InvalidToken", "TokenRefreshRequired"}

// MaxIdleConnections is the number of connections to a store that are kept for later requests. A caller that runs more
// requests at once pays for a new connection with each of the others.
const MaxIdleConnections = 512

type s3Store struct {
	client      *minio.Core
	transport   *http.Transport
	router      *endpointTransport // wraps transport
	deletions   *deletionObserver  // wraps router, through a responseChecker
	credentials *Credentials
	bucket      string
	prefix      string // empty, or ends in a slash
	link        link
	uploads     uploadChecker
	md5Lanes    md5Lanes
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

	s := &s3Store{bucket: u.Host, prefix: strings.TrimPrefix(strings.Trim(u.Path, "/")+"/", "/")}
	s.uploads.configured = p.checksum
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
	s.credentials = cmp.Or(o.Credentials, new(Credentials))
	signingKeys := credentials.New(credentialProvider{s.credentials, s.transport})

	s.router = &endpointTransport{next: s.transport, credentials: signingKeys, endpoint: endpoint, followsRegion: givenEndpoint == ""}
	lookup := minio.BucketLookupPath
	isVirtualByDefault := s3utils.IsVirtualHostSupported(*endpoint, s.bucket)
	if p.addressing == addressingVirtual || p.addressing == "" && isVirtualByDefault {
		lookup = minio.BucketLookupDNS
		s.router.bucketLabel = s.bucket + "."
	}
	s.deletions = &deletionObserver{next: responseChecker{next: s.router}}
	s.client, err = minio.NewCore(findLibraryHost(endpoint), &minio.Options{
		Creds: signingKeys, Secure: isSecure, Transport: s.deletions, MaxRetries: 3, Region: region, BucketLookup: lookup,
	})
	if err != nil {
		return nil, SettingsError{err}
	}
	return s, nil
}

// explain adds the bucket and the store's error code to the error of a request that had the context.
func (s *s3Store) explain(ctx context.Context, operation string, err error) error {
	if err == nil {
		return nil
	}
	if failure, ok := errors.AsType[*renewal.Error](err); ok { // The bucket has received no request.
		err = requestError{fmt.Errorf("cannot %s bucket %s: %w", operation, s.bucket, redact.Error(failure))}
		if failure.IsRefusal {
			return SettingsError{err}
		}
		return err
	}
	resp := minio.ToErrorResponse(err)
	if request, ok := errors.AsType[*url.Error](err); ok && err == error(request) {
		err = request.Err // without the key, many partitions have one error
	}
	if isBareNotFound(err) {
		resp.Code, err = "", newUnprovenError("has status 404, but no S3 error code")
	} else if resp.StatusCode != 0 {
		err = fmt.Errorf("%.200s (%s, status %d)", err, resp.Code, resp.StatusCode)
	}
	err = redact.Error(cmp.Or(context.Cause(ctx), err))
	err = requestError{fmt.Errorf("cannot %s bucket %s at %s: %w", operation, s.bucket, s.router.describeTarget(), err)}
	if advice := adviseOnCertificate(err); advice != "" {
		return settingsErrorf("%w; %s", err, advice)
	}

	if resp.StatusCode == http.StatusForbidden || slices.Contains(staleTokenCodes, resp.Code) {
		if failure := s.credentials.cache.NoteRejection(); failure != nil {
			err = fmt.Errorf("%w; the request has used old credentials, because there are no new ones: %w", err, redact.Error(failure))
		}
	}
	if resp.Code == minio.NoSuchBucket {
		return SettingsError{goneError{err}}
	}
	if resp.Code == invalidObjectState {
		return SettingsError{archivedError{err}}
	}
	if resp.StatusCode == http.StatusForbidden {
		return SettingsError{err}
	}
	return err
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
			entry := Entry{Key: key, Size: o.Size}
			if o.StorageClass != standardClass {
				entry.StorageClass = o.StorageClass
			}
			if isWanted && !yield(entry, nil) {
				return
			}
			w.restart()
		}
		if err = cmp.Or(err, ctx.Err()); err != nil { // the library ends a canceled listing as if it were complete
			yield(Entry{}, s.explain(ctx, "list", err))
		}
	}
}

// findListed returns the entry of an object from a listing, or ErrNotFound. It settles what another response has left unproven.
func (s *s3Store) findListed(ctx context.Context, key string) (Entry, error) {
	for e, err := range s.List(ctx, key, "") { // To S3, a directory is just the beginning of a key.
		if err != nil || e.Key == key {
			return e, err
		}
	}
	return Entry{}, ErrNotFound
}

func (s *s3Store) Delete(ctx context.Context, key string) error {
	deleting, w := startWatchdog(ctx, stallTimeout)
	err := s.client.RemoveObject(deleting, s.bucket, s.prefix+key, minio.RemoveObjectOptions{})
	if isNoSuchKey(err) {
		err = nil
	}
	err = s.explain(deleting, "delete from", err)
	w.end()
	if isUnproven(err) {
		if _, listErr := s.findListed(ctx, key); errors.Is(listErr, ErrNotFound) {
			return nil
		}
	}
	return err
}

func (s *s3Store) Close() { s.transport.CloseIdleConnections() }
