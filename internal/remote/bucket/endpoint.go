package bucket

import (
	"errors"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/signer"
)

// amazonGlobalHost serves the request for a bucket's region, if the operator has set neither an endpoint nor a region.
const amazonGlobalHost = "s3.amazonaws.com"

// parseEndpoint returns the scheme and the host of an endpoint, without a default port. It fails with a SettingsError.
func parseEndpoint(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Hostname() == "" || strings.Trim(u.Path, "/") != "" {
		return nil, settingsErrorf("the endpoint must be https://HOST:PORT or http://HOST:PORT, without a path")
	}
	defaultPort := map[string]string{"https": ":443", "http": ":80"}[u.Scheme]
	return &url.URL{Scheme: u.Scheme, Host: strings.TrimSuffix(u.Host, defaultPort)}, nil
}

// findAmazonHost returns the host of Amazon S3 in a region, which may be empty.
func findAmazonHost(region string) string {
	switch {
	case region == "":
		return amazonGlobalHost
	case strings.HasPrefix(region, "cn-"):
		return "s3." + region + ".amazonaws.com.cn"
	}
	return "s3." + region + ".amazonaws.com"
}

// findLibraryHost returns the host to configure in the library. The library rejects Google's regional and private endpoints, so it
// gets the public one, and the endpointTransport corrects that.
func findLibraryHost(endpoint *url.URL) string {
	if strings.HasSuffix(endpoint.Hostname(), ".googleapis.com") {
		return "storage.googleapis.com"
	}
	return endpoint.Host
}

// An endpointTransport sends each S3 request to the configured endpoint. The library replaces an Amazon endpoint with a host from
// its own table: a dual-stack host, which bypasses a VPC endpoint, or the host of us-east-1 for a region that the table lacks.
// No option turns that off, so the transport restores the host, and signs the request again.
type endpointTransport struct {
	next        http.RoundTripper
	credentials *credentials.Credentials
	endpoint    *url.URL
	// followsRegion means that the operator has set no endpoint, so requests go to Amazon's host in the bucket's region.
	followsRegion bool
	// bucketLabel precedes the endpoint's host. It is the bucket's name and a dot with virtual-hosted addressing, and otherwise empty.
	bucketLabel string

	// lastHost is the host of the last request, or nil. It changes only while the bucket's region is being looked up.
	lastHost atomic.Pointer[string]
}

// signatureScope captures the region in the Authorization header of an S3 request.
var signatureScope = regexp.MustCompile(`/\d{8}/([^/]+)/s3/aws4_request,`)

func (t *endpointTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	scope := signatureScope.FindStringSubmatch(req.Header.Get("Authorization"))
	if scope == nil {
		return t.next.RoundTrip(req)
	}
	region := scope[1]
	host := t.bucketLabel + t.endpoint.Host
	if t.followsRegion && !req.URL.Query().Has("location") {
		host = t.bucketLabel + findAmazonHost(region)
	}
	t.lastHost.Store(&host)

	if req.URL.Host != host {
		// The library has just used these credentials, so they are almost always in the cache.
		c, err := t.credentials.GetWithContext(&credentials.CredContext{Context: req.Context()})
		if err != nil {
			return nil, err
		}
		req = req.Clone(req.Context())
		req.URL.Host = host
		req.Host = host
		req = signer.SignV4(*req, c.AccessKeyID, c.SecretAccessKey, c.SessionToken, region)
	}

	resp, err := t.next.RoundTrip(req)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) { // The library's message for these would name its own host.
		return nil, errors.New("the server closed the connection")
	}
	return resp, err
}

// describeTarget returns the scheme and the host that the requests go to.
func (t *endpointTransport) describeTarget() string {
	if host := t.lastHost.Load(); host != nil {
		return t.endpoint.Scheme + "://" + *host
	}
	return t.endpoint.Scheme + "://" + t.bucketLabel + t.endpoint.Host
}
