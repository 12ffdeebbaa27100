package bucket

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/minio/minio-go/v7"
)

// A gateway in front of an S3 server can respond in the server's place, with a page and the status 200, or with the status 404. The
// library takes the first for a success, and the second for a missing object. So a store has one rule: a response counts only if it
// proves its outcome. Otherwise the store gets the proof from another request, and fails if that has none either.
//
//	Outcome              Proof in the response                            Proof from another request
//	stored               the checksum that was sent (s3_put.go)           a download with the same bytes
//	downloaded           a content type that no page has (s3_get.go)      a listing with the same size
//	deleted              the status 204                                   a listing without the key
//	missing              the error code NoSuchKey                         a listing without the key
//	listed               a document such as ListBucketResult              none
//	the bucket is gone   the error code NoSuchBucket                      none

// An unprovenError describes a response that does not prove its outcome.
type unprovenError struct{ error }

// newUnprovenError takes the rest of a sentence about the response.
func newUnprovenError(format string, args ...any) error {
	return unprovenError{fmt.Errorf("the response %s, so it may be from a gateway instead of the S3 server", fmt.Sprintf(format, args...))}
}

func isUnproven(err error) bool {
	_, isUnproven := errors.AsType[unprovenError](err)
	return isUnproven
}

// isBareNotFound reports whether an error of the library is a status 404 for which the library has made up the error code.
func isBareNotFound(err error) bool {
	resp := minio.ToErrorResponse(err)
	hasErrorDocument := resp.XMLName.Local != "" && resp.Code != ""
	return resp.StatusCode == http.StatusNotFound && !hasErrorDocument
}

// isNoSuchKey reports whether an error of the library is the server's statement that an object does not exist.
func isNoSuchKey(err error) bool {
	return minio.ToErrorResponse(err).Code == minio.NoSuchKey && !isBareNotFound(err)
}

// A responseChecker applies the parts of the rule that need more of a successful response than the library returns.
type responseChecker struct{ next http.RoundTripper }

func (c responseChecker) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := c.next.RoundTrip(req)
	isS3 := signatureScope.MatchString(req.Header.Get("Authorization")) // The library also requests credentials with this transport.
	if err != nil || !isS3 || resp.StatusCode/100 != 2 {
		return resp, err
	}
	switch {
	case !isExpectedStatus(req, resp.StatusCode):
		err = newUnprovenError("to %s has status %d", req.Method, resp.StatusCode)
	case req.URL.Query().Has("list-type"):
		err = checkListingDocument(resp)
	case req.Method == http.MethodPut && resp.ContentLength != 0:
		// The response to an upload has no body. If there is one, the ETag is that of a page.
		if n, _ := io.CopyN(io.Discard, resp.Body, 1); n > 0 {
			resp.Header.Del("ETag")
		}
	}
	if err != nil {
		resp.Body.Close()
		return nil, err
	}
	return resp, nil
}

func isExpectedStatus(req *http.Request, status int) bool {
	if req.Method == http.MethodDelete {
		return status == http.StatusNoContent
	}
	return status == http.StatusOK || status == http.StatusPartialContent && req.Header.Get("Range") != ""
}

// checkListingDocument checks the root element of a response, and leaves the whole body to be read. The library would take any other
// document for an empty and complete listing.
func checkListingDocument(resp *http.Response) error {
	const maxPrologueBytes = 1 << 20
	var consumed bytes.Buffer
	decoder := xml.NewDecoder(io.TeeReader(io.LimitReader(resp.Body, maxPrologueBytes), &consumed))
	for {
		token, err := decoder.RawToken()
		if _, isInvalid := errors.AsType[*xml.SyntaxError](err); isInvalid || err == io.EOF {
			return newUnprovenError("has status 200, but is not a listing")
		}
		if err != nil {
			return err
		}
		root, isElement := token.(xml.StartElement)
		if !isElement {
			continue
		}
		isListing := strings.HasPrefix(root.Name.Local, "ListBucket") || strings.HasPrefix(root.Name.Local, "ListObjects")
		if !isListing { // Not every server calls the element ListBucketResult.
			return newUnprovenError("has status 200, but is the document <%.40s> and not a listing", root.Name.Local)
		}
		resp.Body = readCloser{io.MultiReader(&consumed, resp.Body), resp.Body}
		return nil
	}
}

type readCloser struct {
	io.Reader
	io.Closer
}
