package bucket

import (
	"bytes"
	"cmp"
	"context"
	"crypto/fips140"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"hash/crc32"
	"io"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/minio/minio-go/v7"
)

// Put sends a single request, which cannot leave a multipart upload behind. If the response does not prove that the server has stored
// the bytes that were sent, Put reads the object back.
func (s *s3Store) Put(ctx context.Context, key string, size int64, open func() io.Reader) (err error) {
	sent := digest{algorithm: s.uploads.chooseAlgorithm()}
	if sent.algorithm != checksumNone {
		if sent, err = s.computeDigest(sent.algorithm, open()); err != nil {
			return err
		}
	}
	response, err := s.send(ctx, key, size, open, sent)
	if err != nil || s.uploads.isProof(response, sent) {
		return err
	}

	written := sent
	if sent.algorithm == checksumNone {
		if written, err = s.computeDigest(checksumCRC32, open()); err != nil {
			return err
		}
	}
	if err := s.readBack(ctx, key, written); err != nil {
		return err
	}
	s.uploads.learnFrom(response, sent)
	return nil
}

func (s *s3Store) send(ctx context.Context, key string, size int64, open func() io.Reader, sent digest) (minio.UploadInfo, error) {
	options := minio.PutObjectOptions{DisableContentSha256: true, ServerSideEncryption: s.encryption}
	var contentMD5 string
	switch sent.algorithm {
	case checksumCRC32:
		options.UserMetadata = map[string]string{minio.ChecksumCRC32.Key(): sent.formatHeader()}
	case checksumMD5:
		contentMD5 = sent.formatHeader()
	}
	ctx, w, end := s.link.watchUpload(ctx, size)
	defer end()
	body := &upload{open: open, watchdog: w, reader: open()}
	response, err := s.client.PutObject(ctx, s.bucket, s.prefix+key, body, size, contentMD5, "", options)
	return response, cmp.Or(body.detach(), s.explain(ctx, "write to", err))
}

// readBack fails unless the object has the given digest. It deletes an object with other bytes, because a listing would take that for
// the repair of a missing object.
func (s *s3Store) readBack(ctx context.Context, key string, written digest) error {
	body, err := s.Get(ctx, key)
	if errors.Is(err, ErrNotFound) {
		return s.explain(ctx, "write to", newUnprovenError("reports an upload that the bucket does not have"))
	}
	if err != nil {
		return err
	}
	defer body.Close()
	stored, err := s.computeDigest(written.algorithm, body)
	if err != nil || bytes.Equal(stored.sum, written.sum) {
		return err
	}
	_ = s.Delete(ctx, key) // The error of the upload matters more.
	return s.explain(ctx, "write to", errors.New("the server has stored other bytes than were sent, and has not verified their checksum"))
}

// A digest is the checksum of a body. algorithm is a value of the URL's parameter checksum, and sum is nil for checksumNone.
type digest struct {
	algorithm string
	sum       []byte
}

// computeDigest fails only with an error of body.
func (s *s3Store) computeDigest(algorithm string, body io.Reader) (d digest, err error) {
	d.algorithm = algorithm
	if algorithm == checksumCRC32 {
		h := crc32.NewIEEE()
		_, err = io.Copy(h, body)
		d.sum = h.Sum(nil)
		return d, err
	}
	fips140.WithoutEnforcement(func() { d.sum, err = s.md5Lanes.sum(body) }) // MD5 detects only accidents here, which FIPS 140 permits.
	return d, err
}

func (d digest) formatHeader() string { return base64.StdEncoding.EncodeToString(d.sum) }

// An uploadChecker chooses the checksum of each upload, and decides whether a response proves the upload. It begins with CRC32, because
// MD5 costs more CPU time than the broker needs for the records. It is safe for concurrent use.
//
// It learns about the server only from an upload that was read back intact, so a gateway's page teaches it nothing.
type uploadChecker struct {
	// configured is the URL's parameter checksum, which may be empty.
	configured string
	// ignoresCRC32 means that the server has responded with an ETag, but without the CRC32 that a server repeats if it has verified it.
	ignoresCRC32 atomic.Bool
	// hasOpaqueETags means that the server's ETags are not the MD5 of the object, as with SSE-KMS.
	hasOpaqueETags atomic.Bool
}

func (c *uploadChecker) chooseAlgorithm() string {
	if c.ignoresCRC32.Load() {
		return cmp.Or(c.configured, checksumMD5)
	}
	return cmp.Or(c.configured, checksumCRC32)
}

func (c *uploadChecker) isProof(response minio.UploadInfo, sent digest) bool {
	switch {
	case sent.algorithm == checksumCRC32:
		return response.ChecksumCRC32 == sent.formatHeader()
	case sent.algorithm == checksumMD5 && !c.hasOpaqueETags.Load():
		return strings.EqualFold(response.ETag, hex.EncodeToString(sent.sum))
	}
	return response.ETag != "" // The server has verified Content-MD5, or the operator wants no checksum.
}

// learnFrom takes a response that was no proof, although its upload is intact.
func (c *uploadChecker) learnFrom(response minio.UploadInfo, sent digest) {
	switch {
	case response.ETag == "": // No checksum would get a proof from this server.
	case sent.algorithm == checksumCRC32:
		c.ignoresCRC32.Store(true)
	case sent.algorithm == checksumMD5:
		c.hasOpaqueETags.Store(true)
	}
}

// An upload is a request body. Package http may still read it after the request has failed.
type upload struct {
	open     func() io.Reader
	watchdog *watchdog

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
