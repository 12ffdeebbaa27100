package bucket

import (
	"net/http"
	"sync/atomic"
)

// IsVersioned reports whether the last deletion through a store has only hidden its object behind a delete marker. isKnown is false if
// the store has deleted nothing from an S3 bucket yet. IsVersioned sends no request.
func IsVersioned(store Store) (isVersioned, isKnown bool) {
	if observed, isObserved := store.(observedStore); isObserved {
		store = observed.Store
	}
	s, isS3 := store.(*s3Store)
	if !isS3 {
		return false, false
	}
	hasMarker := s.deletions.hasMarker.Load()
	return hasMarker != nil && *hasMarker, hasMarker != nil
}

// A deletionObserver reads the responses to deletions, whose headers the library discards. A request for the bucket's versioning
// would need another permission, and some servers return a version ID for each upload although they keep no versions.
type deletionObserver struct {
	next http.RoundTripper
	// hasMarker says whether the last successful deletion has created a delete marker. It is nil before the first one.
	hasMarker atomic.Pointer[bool]
}

func (o *deletionObserver) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := o.next.RoundTrip(req)
	if err == nil && req.Method == http.MethodDelete && resp.StatusCode/100 == 2 {
		hasMarker := resp.Header.Get("X-Amz-Delete-Marker") == "true"
		o.hasMarker.Store(&hasMarker)
	}
	return resp, err
}
