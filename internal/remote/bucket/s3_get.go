package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"

	"github.com/minio/minio-go/v7"
)

func (s *s3Store) Get(ctx context.Context, key string) (io.ReadCloser, error) {
	body, _, err := s.get(ctx, key, minio.GetObjectOptions{})
	return body, err
}

func (s *s3Store) GetRange(ctx context.Context, key string, position, size int64) (io.ReadCloser, error) {
	var options minio.GetObjectOptions
	if err := options.SetRange(position, position+size-1); err != nil {
		return nil, err
	}
	body, part, err := s.get(ctx, key, options)
	if err != nil || part.isRange && part.first == position {
		return body, err
	}

	if part.isRange {
		err = s.explain(ctx, "read from", newUnprovenError("has another range than the requested one"))
	} else { // A server may ignore the range, and send the whole object.
		_, err = io.CopyN(io.Discard, body, position)
	}
	if err != nil && err != io.EOF {
		body.Close()
		return nil, err
	}
	return readCloser{io.LimitReader(body, size), body}, nil
}

// A contentRange says which part of an object a response has.
type contentRange struct {
	// isRange means that the body begins at the byte first. Otherwise the body is the whole object.
	isRange bool
	first   int64
	// objectSize is the size of the whole object, or negative if the response does not state it.
	objectSize int64
}

func parseContentRange(header http.Header, contentLength int64) contentRange {
	part := contentRange{objectSize: -1}
	var last int64
	fields, _ := fmt.Sscanf(header.Get("Content-Range"), "bytes %d-%d/%d", &part.first, &last, &part.objectSize) // The size may be *.
	if part.isRange = fields >= 2; !part.isRange {
		part.objectSize = contentLength
	}
	return part
}

// pageType matches the content types of a gateway's pages. Jocko uploads application/octet-stream, but a tool that has copied the
// objects may have chosen any type.
var pageType = regexp.MustCompile(`(?i)^text/|html|xml|json`)

func (s *s3Store) get(ctx context.Context, key string, options minio.GetObjectOptions) (io.ReadCloser, contentRange, error) {
	reading, w := startWatchdog(ctx, stallTimeout)
	explain := func(err error) error { return s.explain(reading, "read from", err) }
	body, info, header, err := s.client.GetObject(reading, s.bucket, s.prefix+key, options)
	w.pause()
	if err != nil {
		defer w.end()
		if isNoSuchKey(err) {
			return nil, contentRange{}, ErrNotFound
		}
		if isBareNotFound(err) {
			if _, listErr := s.findListed(ctx, key); errors.Is(listErr, ErrNotFound) {
				return nil, contentRange{}, ErrNotFound
			}
		}
		return nil, contentRange{}, explain(err)
	}

	d := &download{body: body, watchdog: w, explain: explain}
	part := parseContentRange(header, info.Size)
	if pageType.MatchString(info.ContentType) {
		if listed, err := s.findListed(ctx, key); err != nil || listed.Size != part.objectSize {
			defer d.Close()
			return nil, contentRange{}, cmp.Or(err, explain(newUnprovenError("is a document of the type %.40s, and not the listed object", info.ContentType)))
		}
	}
	return d, part, nil
}

type download struct {
	body     io.ReadCloser
	watchdog *watchdog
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
