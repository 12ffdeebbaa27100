package bucket_test

import (
	"context"
	"crypto/md5"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/internal/security/auth/certs"
	"github.com/travisjeffery/jocko/test/s3server"
)

// The tests in this file check what a store sends, and how it handles responses that the real servers of contract_test.go do not give.

func TestMain(m *testing.M) {
	// The tests connect every host name to a local server, so they must not use the settings of the machine.
	for _, name := range strings.Fields("HTTP_PROXY http_proxy HTTPS_PROXY https_proxy AWS_ENDPOINT_URL AWS_ENDPOINT_URL_S3 AWS_REGION AWS_DEFAULT_REGION AWS_CA_BUNDLE") {
		os.Unsetenv(name)
	}
	m.Run()
}

// serveTLS starts a server with a certificate for the hosts, sets AWS_CA_BUNDLE to the certificate's CA, and returns the address.
func serveTLS(t *testing.T, handle http.HandlerFunc, hosts ...string) string {
	ca, err := certs.NewAuthority("private CA", time.Hour)
	must(t, err)
	issued, err := ca.Issue("s3", time.Hour, hosts...)
	must(t, err)
	pair, err := tls.X509KeyPair(issued.Certificate, issued.Key)
	must(t, err)
	t.Setenv("AWS_CA_BUNDLE", writeFile(t, ca.Certificate))
	s3server.ReadWrite.Setenv(t)

	server := httptest.NewUnstartedServer(handle)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

func writeFile(t *testing.T, content []byte) string {
	path := filepath.Join(t.TempDir(), "ca.pem")
	must(t, os.WriteFile(path, content, 0o600))
	return path
}

// openStoreAt returns a store that connects to addr, whichever host it wants.
func openStoreAt(t *testing.T, addr, url string) bucket.Store {
	t.Helper()
	store, err := bucket.Open(url, bucket.Options{Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, addr)
	}})
	must(t, err)
	t.Cleanup(store.Close)
	return store
}

func wantSettingsError(t *testing.T, err error, text string) {
	t.Helper()
	if !errors.As(err, new(bucket.SettingsError)) || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want a SettingsError with %q", err, text)
	}
}

// confirmUpload responds like a server that has verified an upload's checksum.
func confirmUpload(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	w.Header().Set("ETag", fmt.Sprintf(`"%x"`, md5.Sum(body)))
	w.Header().Set(crc32Header, r.Header.Get(crc32Header))
}

const exampleURL = "s3://backups/prod?region=r&endpoint=https://s3.example.com"

func TestPrivateCA(t *testing.T) {
	addr := serveTLS(t, confirmUpload, "s3.example.com")
	must(t, put(t, openStoreAt(t, addr, exampleURL), "key", nil))
	otherHost := openStoreAt(t, addr, "s3://backups?region=r&endpoint=https://other.example.com")
	wantSettingsError(t, put(t, otherHost, "key", nil), "use an endpoint whose host name the certificate lists")

	t.Setenv("AWS_CA_BUNDLE", "")
	wantSettingsError(t, put(t, openStoreAt(t, addr, exampleURL), "key", nil), "set the environment variable AWS_CA_BUNDLE")

	for path, cause := range map[string]string{
		filepath.Join(t.TempDir(), "missing.pem"): "cannot read the file that AWS_CA_BUNDLE names",
		writeFile(t, []byte("not PEM")):           "has no certificate in PEM format",
	} {
		t.Setenv("AWS_CA_BUNDLE", path)
		_, err := bucket.Open(exampleURL, bucket.Options{})
		wantSettingsError(t, err, cause)
	}
}

func TestEndpointIsUsedAsGiven(t *testing.T) {
	for url, want := range map[string]string{
		"s3://backups?region=eu-west-1&endpoint=https://s3.eu-west-1.amazonaws.com":     "backups.s3.eu-west-1.amazonaws.com",
		"s3://backups?region=eu-west-1&endpoint=https://s3.eu-west-1.amazonaws.com:443": "backups.s3.eu-west-1.amazonaws.com",
		"s3://backups?region=eu-west-1&endpoint=https://s3.eu-west-1.amazonaws.com:844": "backups.s3.eu-west-1.amazonaws.com:844",
		"s3://backups?region=eu-west-1&endpoint=https://s3.amazonaws.com":               "backups.s3.amazonaws.com",
		"s3://backups?endpoint=https://s3.eu-future-1.amazonaws.com":                    "backups.s3.eu-future-1.amazonaws.com",
		"s3://backups?endpoint=https://s3.dualstack.eu-future-1.amazonaws.com":          "backups.s3.dualstack.eu-future-1.amazonaws.com",
		"s3://backups?endpoint=https://s3-fips.us-gov-east-1.amazonaws.com":             "backups.s3-fips.us-gov-east-1.amazonaws.com",
		"s3://backups?endpoint=https://bucket.vpce-1.s3.eu-west-1.vpce.amazonaws.com":   "backups.bucket.vpce-1.s3.eu-west-1.vpce.amazonaws.com",
		"s3://backups?region=auto&endpoint=https://storage-own.p.googleapis.com":        "storage-own.p.googleapis.com",
		"s3://backups?region=r&endpoint=https://s3.example.com:9000/":                   "s3.example.com:9000",
		// A wildcard certificate does not cover a name with a dot.
		"s3://my.backups?endpoint=https://s3.eu-future-1.amazonaws.com": "s3.eu-future-1.amazonaws.com",
		// Without an endpoint, the region decides. The server reports the last one.
		"s3://backups?region=eu-west-1":   "backups.s3.eu-west-1.amazonaws.com",
		"s3://backups?region=eu-future-1": "backups.s3.eu-future-1.amazonaws.com",
		"s3://backups?region=cn-north-1":  "backups.s3.cn-north-1.amazonaws.com.cn",
		"s3://backups":                    "backups.s3.eu-future-2.amazonaws.com",
	} {
		t.Run(url, func(t *testing.T) {
			hostname, _, _ := strings.Cut(want, ":")
			addr := serveTLS(t, func(w http.ResponseWriter, r *http.Request) {
				switch {
				case r.URL.Query().Has("location") && r.Host == "backups.s3.amazonaws.com":
					fmt.Fprint(w, "<LocationConstraint>eu-future-2</LocationConstraint>")
				case r.Host != want:
					t.Errorf("the request went to %s, want %s", r.Host, want)
				case r.Method == http.MethodDelete:
					w.WriteHeader(http.StatusForbidden)
				default:
					confirmUpload(w, r)
				}
			}, hostname, "backups.s3.amazonaws.com")
			store := openStoreAt(t, addr, url)
			must(t, put(t, store, "key", nil))
			wantSettingsError(t, store.Delete(t.Context(), "key"), " at https://"+want+": ")
		})
	}
}

func TestClosedConnectionNamesOnlyTheEndpoint(t *testing.T) {
	addr := serveTLS(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, "*.s3.eu-west-1.amazonaws.com")
	_, err := get(t, openStoreAt(t, addr, "s3://backups?region=eu-west-1"), "key")
	if want := "cannot read from bucket backups at https://backups.s3.eu-west-1.amazonaws.com: the server closed the connection"; fmt.Sprint(err) != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestParametersShapeTheRequests(t *testing.T) {
	const (
		byPath = "s3.example.com/backups/prod/key"
		crc32  = " X-Amz-Checksum-Crc32=NSRBwg=="
		keyARN = "arn:aws:kms:eu-west-1:123456789012:key/1234abcd-12ab"
	)
	for url, want := range map[string]string{
		exampleURL:                         byPath + crc32,
		exampleURL + "&addressing=virtual": "backups.s3.example.com/prod/key" + crc32,
		"s3://backups/prod?region=eu-west-1&addressing=path": "s3.eu-west-1.amazonaws.com/backups/prod/key" + crc32,
		exampleURL + "&checksum=crc32":                       byPath + crc32,
		exampleURL + "&checksum=md5":                         byPath + " Content-Md5=kAFQmDzST7DWlj99KOF/cg==",
		exampleURL + "&checksum=none":                        byPath,
		exampleURL + "&sse=AES256":                           byPath + crc32 + " X-Amz-Server-Side-Encryption=AES256",
		exampleURL + "&sse=aws:kms":                          byPath + crc32 + " X-Amz-Server-Side-Encryption=aws:kms",
		exampleURL + "&sse=aws:kms&sse-kms-key-id=" + keyARN: byPath + crc32 +
			" X-Amz-Server-Side-Encryption=aws:kms X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id=" + keyARN,
	} {
		t.Run(url, func(t *testing.T) {
			addr := serveTLS(t, func(w http.ResponseWriter, r *http.Request) {
				got := r.Host + r.URL.Path
				for _, name := range slices.Sorted(maps.Keys(r.Header)) {
					if name == "Content-Md5" || strings.Contains(name, "Checksum") || strings.Contains(name, "Encryption") {
						got += " " + name + "=" + r.Header.Get(name)
					}
				}
				wantOfMethod := want
				if r.Method == http.MethodGet {
					wantOfMethod, _, _ = strings.Cut(want, " ")
				}
				if got != wantOfMethod {
					t.Errorf("%s:\ngot  %s\nwant %s", r.Method, got, wantOfMethod)
				}
				confirmUpload(w, r)
				w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
			}, "s3.example.com", "*.s3.example.com", "s3.eu-west-1.amazonaws.com")
			store := openStoreAt(t, addr, url)
			must(t, put(t, store, "key", []byte("abc")))
			_, err := get(t, store, "key")
			must(t, err)
		})
	}
}

func TestInvalidParametersAreRejectedWithoutTheirValues(t *testing.T) {
	for query, cause := range map[string]string{
		"hunter2=a":                                   "only query parameters are endpoint, region, addressing, checksum, sse and sse-kms-key-id",
		"addressing=hunter2":                          "addressing must be path or virtual",
		"checksum=hunter2":                            "checksum must be crc32, md5 or none",
		"sse=hunter2":                                 "sse must be AES256 or aws:kms",
		"sse=AES256&sse-kms-key-id=hunter2":           "sse-kms-key-id needs sse=aws:kms",
		"sse=aws:kms&sse-kms-key-id=hunter2%0A":       "must be the ID, the alias or the ARN of a key",
		"addressing=virtual&endpoint=http://[::1]:90": "needs an endpoint with a host name",
		"endpoint=hunter2":                            "the endpoint must be https://HOST:PORT",
	} {
		_, err := bucket.Open("s3://backups?"+query, bucket.Options{})
		wantSettingsError(t, err, cause)
		if strings.Contains(fmt.Sprint(err), "hunter2") {
			t.Errorf("the error quotes the URL: %v", err)
		}
	}
}

// serveListing returns a store whose server lists the keys that list chooses from those that were written, oldest first.
func serveListing(t *testing.T, list func(written []string, startAfter string) []string) bucket.Store {
	var mu sync.Mutex
	var written []string
	addr := serveTLS(t, func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		key := strings.TrimPrefix(r.URL.Path, "/backups/")
		switch r.Method {
		case http.MethodPut:
			written = append(written, key)
			confirmUpload(w, r)
		case http.MethodDelete:
			written = slices.DeleteFunc(written, func(k string) bool { return k == key })
			w.WriteHeader(http.StatusNoContent)
		default:
			fmt.Fprint(w, "<ListBucketResult>")
			for _, key := range list(slices.Clone(written), r.URL.Query().Get("start-after")) {
				fmt.Fprintf(w, "<Contents><Key>%s</Key></Contents>", key)
			}
			fmt.Fprint(w, "</ListBucketResult>")
		}
	}, "s3.example.com")
	return openStoreAt(t, addr, exampleURL)
}

func TestListingToleratesHarmlessDeviations(t *testing.T) {
	// The server ignores start-after, repeats a key, and sorts each directory instead of whole keys.
	store := serveListing(t, func([]string, string) []string {
		return []string{"prod/d/1", "prod/d/2", "prod/d/3", "prod/d/3", "prod/d/a/1", "prod/d/a.old/1"}
	})
	wantListing(t, store, "d/", "d/2", []bucket.Entry{{Key: "d/3"}, {Key: "d/a/1"}, {Key: "d/a.old/1"}})
}

func TestCheckListing(t *testing.T) {
	sort := func(keys []string) []string { return slices.Sorted(slices.Values(keys)) }
	for _, c := range []struct {
		server, cause string
		list          func(written []string, startAfter string) []string
	}{
		{"ignores start-after", "", func(written []string, _ string) []string { return sort(written) }},
		{"lists by time", "does not list objects in the order of their keys", func(written []string, _ string) []string { return written }},
		{"lists nothing after a missing key", "listing lacks the object", func(written []string, startAfter string) []string {
			if startAfter != "" {
				return nil
			}
			return sort(written)
		}},
	} {
		t.Run(c.server, func(t *testing.T) {
			store := serveListing(t, c.list)
			err := bucket.CheckListing(t.Context(), store, "d/")
			if c.cause == "" {
				must(t, err)
			} else {
				wantSettingsError(t, err, c.cause)
			}
			wantListing(t, store, "d/", "", nil)
		})
	}
}

func TestIsVersionedFollowsTheLastDeletion(t *testing.T) {
	store := openStoreAt(t, serveTLS(t, func(w http.ResponseWriter, r *http.Request) {
		confirmUpload(w, r)
		w.Header().Set("X-Amz-Version-Id", "1")
		if strings.HasSuffix(r.URL.Path, "hidden") {
			w.Header().Set("X-Amz-Delete-Marker", "true")
		}
		if r.Method == http.MethodDelete {
			w.WriteHeader(http.StatusNoContent)
		}
	}, "s3.example.com"), exampleURL)
	must(t, put(t, store, "hidden", nil))
	if _, isKnown := bucket.IsVersioned(store); isKnown {
		t.Error("the versioning is known before any deletion")
	}
	for _, key := range []string{"hidden", "removed"} {
		must(t, store.Delete(t.Context(), key))
		if isVersioned, isKnown := bucket.IsVersioned(store); !isKnown || isVersioned != (key == "hidden") {
			t.Errorf("after deleting %s: got %v, %v", key, isVersioned, isKnown)
		}
	}
}
