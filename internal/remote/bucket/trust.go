package bucket

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"regexp"
)

const amazonRegionPattern = `[a-z]{2,4}(-[a-z]+)+-\d+`

var (
	amazonRegion = regexp.MustCompile(`^` + amazonRegionPattern + `$`)
	// amazonS3Host matches S3's global, regional, FIPS, dual-stack and VPC endpoints. Other names below amazonaws.com, such as
	// those of instances and load balancers, belong to Amazon's customers.
	amazonS3Host = regexp.MustCompile(`^(s3|s3(-fips)?(\.dualstack)?\.` + amazonRegionPattern +
		`|bucket\.vpce-[a-z0-9-]+\.s3\.` + amazonRegionPattern + `\.vpce)\.amazonaws\.com(\.cn)?$`)
)

// findOwnEndpoint returns the endpoint in this process's environment, or "".
func findOwnEndpoint() string {
	return cmp.Or(os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"))
}

// CheckForeignURL checks a URL that the owner of this process's credentials has not chosen. It fails, with the reason, unless a
// store at that URL sends the credentials only to Amazon S3 over TLS, or to the endpoint in this process's environment. It also
// fails like CheckURL.
func CheckForeignURL(rawURL string) error {
	u, err := parseURL(rawURL)
	if err != nil || u.Scheme != "s3" {
		return err
	}
	p, _ := parseParameters(u.RawQuery) // parseURL has checked them
	ownText := findOwnEndpoint()
	if p.endpoint == "" && ownText == "" {
		if p.region != "" && !amazonRegion.MatchString(p.region) { // The region becomes a part of the host name.
			return fmt.Errorf("%q is not a region of Amazon S3", p.region)
		}
		return nil
	}
	endpoint, err := parseEndpoint(cmp.Or(p.endpoint, ownText))
	if err != nil {
		return err
	}
	own, err := parseEndpoint(ownText)
	isOwn := err == nil && *own == *endpoint
	switch {
	case endpoint.Scheme == "https" && amazonS3Host.MatchString(endpoint.Host):
		return nil
	case !isOwn:
		return fmt.Errorf("the endpoint %s is neither Amazon S3 nor your AWS_ENDPOINT_URL", endpoint)
	case p.addressing == addressingVirtual:
		return errors.New("with addressing=virtual, the bucket's name selects another host than your AWS_ENDPOINT_URL")
	}
	return nil
}
