package bucket_test

import (
	"bytes"
	"cmp"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/remote/bucket"
)

const crc32Header = "X-Amz-Checksum-Crc32"

// A memoryServer is an S3 server that verifies Content-MD5. Its zero value behaves like Amazon S3, and each trait is a deviation.
type memoryServer struct {
	ignoresCRC32, hasOpaqueETags, lacksETags, lacksErrorCodes, ignoresRanges bool
	contentType                                                              string

	mu      sync.Mutex
	objects map[string][]byte
	// requests has the method of each request, or for an upload the checksum that it has.
	requests []string
	// flipsBits corrupts each upload on its way. gateway, unless it is nil, responds instead of the server.
	flipsBits bool
	gateway   http.HandlerFunc
}

func (m *memoryServer) open(t *testing.T, parameters string) bucket.Store {
	m.objects = make(map[string][]byte)
	return openStoreAt(t, serveTLS(t, m.serve, "s3.example.com"), exampleURL+parameters)
}

func (m *memoryServer) change(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

func (m *memoryServer) takeRequests() (requests string) {
	m.change(func() { requests, m.requests = strings.Join(m.requests, " "), nil })
	return requests
}

func (m *memoryServer) serve(w http.ResponseWriter, r *http.Request) {
	m.mu.Lock()
	defer m.mu.Unlock()
	key := strings.TrimPrefix(r.URL.Path, "/backups/")
	object, exists := m.objects[key]
	switch {
	case m.gateway != nil:
		m.gateway(w, r)
	case r.Method == http.MethodPut:
		m.store(w, r, key)
	case r.Method == http.MethodDelete:
		delete(m.objects, key)
		w.WriteHeader(http.StatusNoContent)
	case key == "":
		m.requests = append(m.requests, "list")
		fmt.Fprint(w, `<?xml version="1.0" encoding="UTF-8"?>`+"\n<ListBucketResult>")
		for _, key := range slices.Sorted(maps.Keys(m.objects)) {
			if strings.HasPrefix(key, r.URL.Query().Get("prefix")) {
				fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size><StorageClass>STANDARD</StorageClass></Contents>", key, len(m.objects[key]))
			}
		}
		fmt.Fprint(w, "</ListBucketResult>")
	case !exists && m.lacksErrorCodes:
		w.WriteHeader(http.StatusNotFound)
	case !exists:
		respondWith(http.StatusNotFound, "application/xml", "<Error><Code>NoSuchKey</Code></Error>")(w, r)
	default:
		m.requests = append(m.requests, "get")
		if m.ignoresRanges {
			r.Header.Del("Range")
		}
		w.Header().Set("Content-Type", cmp.Or(m.contentType, "application/octet-stream"))
		http.ServeContent(w, r, "", time.Now(), bytes.NewReader(object))
	}
}

func (m *memoryServer) store(w http.ResponseWriter, r *http.Request, key string) {
	body, _ := io.ReadAll(r.Body)
	if m.flipsBits {
		body[0] ^= 1
	}
	sum := md5.Sum(body)
	switch {
	case r.Header.Get(crc32Header) != "":
		m.requests = append(m.requests, "crc32")
	case r.Header.Get("Content-MD5") == "":
		m.requests = append(m.requests, "none")
	case r.Header.Get("Content-MD5") == base64.StdEncoding.EncodeToString(sum[:]):
		m.requests = append(m.requests, "md5")
	default:
		respondWith(http.StatusBadRequest, "application/xml", "<Error><Code>BadDigest</Code></Error>")(w, r)
		return
	}
	m.objects[key] = body
	if !m.ignoresCRC32 {
		w.Header().Set(crc32Header, r.Header.Get(crc32Header))
	}
	if m.hasOpaqueETags {
		sum[0]++
	}
	if !m.lacksETags {
		w.Header().Set("ETag", fmt.Sprintf(`"%x"`, sum))
	}
}

// respondWith returns a handler that sends a document with the headers of a static file.
func respondWith(status int, contentType, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", contentType)
		w.Header().Set("ETag", `"5f3a-1c2"`)
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	}
}

func getRange(t *testing.T, store bucket.Store, key string, position, size int64) ([]byte, error) {
	body, err := store.GetRange(t.Context(), key, position, size)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return io.ReadAll(body)
}

func TestHonestServersPayOnlyForTheProofThatTheyLack(t *testing.T) {
	for _, c := range []struct {
		name, parameters string
		server           *memoryServer
		// uploads has the requests for four uploads, and downloads has those for a whole object and for a range.
		uploads, downloads string
	}{
		{"verifies CRC32", "", &memoryServer{}, "crc32 crc32 crc32 crc32", "get get"},
		{"SSE-KMS", "", &memoryServer{hasOpaqueETags: true}, "crc32 crc32 crc32 crc32", "get get"},
		{"ignores CRC32", "", &memoryServer{ignoresCRC32: true}, "crc32 get md5 md5 md5", "get get"},
		{"ignores CRC32, with SSE-KMS", "", &memoryServer{ignoresCRC32: true, hasOpaqueETags: true}, "crc32 get md5 get md5 md5", "get get"},
		{"only CRC32", "&checksum=crc32", &memoryServer{ignoresCRC32: true}, "crc32 get crc32 get crc32 get crc32 get", "get get"},
		{"only MD5", "&checksum=md5", &memoryServer{}, "md5 md5 md5 md5", "get get"},
		{"no checksum", "&checksum=none", &memoryServer{}, "none none none none", "get get"},
		{"no checksum and no ETag", "&checksum=none", &memoryServer{lacksETags: true}, "none get none get none get none get", "get get"},
		{"guesses content types", "", &memoryServer{contentType: "text/plain"}, "crc32 crc32 crc32 crc32", "get list get list"},
		{
			"minimal", "", &memoryServer{ignoresCRC32: true, lacksETags: true, lacksErrorCodes: true, ignoresRanges: true},
			"crc32 get crc32 get crc32 get crc32 get", "get get",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			store := c.server.open(t, c.parameters)
			for i := range 4 {
				must(t, put(t, store, fmt.Sprint("d/key", i), []byte("0123456789")))
			}
			if got := c.server.takeRequests(); got != c.uploads {
				t.Errorf("the uploads took the requests %q, want %q", got, c.uploads)
			}
			whole, err := get(t, store, "d/key0")
			must(t, err)
			part, err := getRange(t, store, "d/key0", 3, 4)
			must(t, err)
			if got := c.server.takeRequests(); got != c.downloads || string(whole) != "0123456789" || string(part) != "3456" {
				t.Errorf("got %q and %q with the requests %q, want the requests %q", whole, part, got, c.downloads)
			}
			if _, err := get(t, store, "d/key"); !errors.Is(err, bucket.ErrNotFound) {
				t.Errorf("a missing object whose key begins those of others: got %v", err)
			}
		})
	}
}

func TestGatewayProvesNothing(t *testing.T) {
	const page = "<!DOCTYPE html><html><body><h1>Down for maintenance</h1></body></html>"
	for name, gateway := range map[string]http.HandlerFunc{
		"page":           respondWith(http.StatusOK, "text/html", page),
		"accepted page":  respondWith(http.StatusAccepted, "text/html", page),
		"JSON":           respondWith(http.StatusOK, "application/json", `{"status": "maintenance"}`),
		"error document": respondWith(http.StatusOK, "application/xml", "<Error><Code>InternalError</Code></Error>"),
		"no route":       respondWith(http.StatusNotFound, "text/plain", "404 page not found"),
		"missing page":   respondWith(http.StatusNotFound, "text/html", page),
		"empty response": func(http.ResponseWriter, *http.Request) {},
	} {
		t.Run(name, func(t *testing.T) {
			var requests sync.WaitGroup // The library waits between its attempts, so the requests run concurrently.
			defer requests.Wait()
			for _, parameters := range []string{"", "&checksum=md5", "&checksum=none"} {
				server := &memoryServer{hasOpaqueETags: true}
				store := server.open(t, parameters)
				must(t, put(t, store, "d/old", []byte("old")))
				server.change(func() { server.gateway = gateway })
				for operation, request := range map[string]func() error{
					"Put":      func() error { return put(t, store, "d/new", []byte("new")) },
					"Get":      func() error { _, err := get(t, store, "d/old"); return err },
					"GetRange": func() error { _, err := getRange(t, store, "d/old", 1, 2); return err },
					"List":     func() error { _, err := list(t, store, "d/", ""); return err },
					"Delete":   func() error { return store.Delete(t.Context(), "d/old") },
				} {
					requests.Go(func() {
						err := request()
						if !bucket.IsRequestError(err) || errors.Is(err, bucket.ErrNotFound) || errors.As(err, new(bucket.SettingsError)) {
							t.Errorf("%s%s: got %v, want an error that a retry may end", operation, parameters, err)
						}
					})
				}
			}
		})
	}
}

func TestGatewayDoesNotChangeTheChecksum(t *testing.T) {
	server := new(memoryServer)
	store := server.open(t, "")
	server.change(func() { server.gateway = respondWith(http.StatusOK, "text/plain", "") })
	if put(t, store, "key", []byte("x")) == nil {
		t.Error("an empty page with an ETag counts as an upload")
	}
	server.change(func() { server.gateway = nil })
	must(t, put(t, store, "key", []byte("x")))
	if got := server.takeRequests(); got != "crc32" {
		t.Errorf("the next upload took the requests %q", got)
	}
}

func TestIgnoredChecksumHidesNoCorruption(t *testing.T) {
	server := &memoryServer{ignoresCRC32: true}
	store := server.open(t, "")
	for _, cause := range []string{"has stored other bytes", "BadDigest"} { // The intact upload in between changes the checksum to MD5.
		server.change(func() { server.flipsBits = true })
		if err := put(t, store, "d/corrupt", []byte("x")); !strings.Contains(fmt.Sprint(err), cause) {
			t.Errorf("got %v, want an error with %q", err, cause)
		}
		server.change(func() { server.flipsBits = false })
		must(t, put(t, store, "d/intact", []byte("x")))
		wantListing(t, store, "d/", "", []bucket.Entry{{Key: "d/intact", Size: 1}})
	}
}

// The uploads share one computation of MD5, and each has another length.
func TestConcurrentUploadsHaveTheirOwnMD5(t *testing.T) {
	server := new(memoryServer)
	store := server.open(t, "&checksum=md5")
	const count = 40
	var uploads sync.WaitGroup
	for i := range count {
		uploads.Go(func() {
			if err := put(t, store, fmt.Sprint("d/key", i), bytes.Repeat([]byte{byte(i)}, 1+i*9001)); err != nil {
				t.Error(err)
			}
		})
	}
	uploads.Wait()
	if got := server.takeRequests(); got != strings.Repeat("md5 ", count-1)+"md5" {
		t.Errorf("the uploads took the requests %q", got)
	}
}

func TestOnlyTheServersErrorCodeCounts(t *testing.T) {
	server := new(memoryServer)
	store := server.open(t, "")
	respondWithCode := func(status int, code string) {
		server.change(func() {
			server.gateway = respondWith(status, "application/xml", "<Error><Code>"+code+"</Code></Error>")
		})
	}
	respondWithCode(http.StatusNotFound, "NoSuchBucket")
	if _, err := list(t, store, "d/", ""); !bucket.IsGone(err) {
		t.Errorf("NoSuchBucket: got %v", err)
	}
	respondWithCode(http.StatusNotFound, "NoSuchKey")
	must(t, store.Delete(t.Context(), "key"))
	respondWithCode(http.StatusForbidden, "InvalidObjectState")
	if _, err := get(t, store, "key"); !bucket.IsArchived(err) {
		t.Errorf("InvalidObjectState: got %v", err)
	}
}
