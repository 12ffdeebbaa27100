package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/travisjeffery/jocko/internal/security/renewal"
)

const (
	// roleTimeout limits a request for the credentials of a role. Outside a cloud, nothing may respond.
	roleTimeout = 5 * time.Second
	// credentialsTimeout limits a whole attempt to get credentials. It is below stallTimeout, so that the bucket is not blamed.
	credentialsTimeout = stallTimeout * 3 / 4

	credentialAdvice = "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_SHARED_CREDENTIALS_FILE, or use an IAM role"
)

// stsRefusalCodes are the errors with which AWS STS rejects a web identity token, or its use for the role.
var stsRefusalCodes = []string{"AccessDenied", "InvalidIdentityToken", "ExpiredTokenException", "IDPRejectedClaim"}

// Credentials are the AWS credentials of this process: the keys in its environment, or else those of a profile, or else those of its role.
// A source that is configured but unusable is an error, because the next source is another identity. The zero value is ready to use. It is
// safe for concurrent use.
type Credentials struct {
	cache renewal.Cache[credentials.Value]
	// hasUsedProfile keeps a deleted file from selecting the role. Only requests use it, and the cache runs one at a time.
	hasUsedProfile bool
}

// get fails with a *renewal.Error.
func (c *Credentials) get(ctx context.Context, transport http.RoundTripper) (credentials.Value, error) {
	keys, _ := new(credentials.EnvAWS).RetrieveWithCredContext(nil) // It never fails.
	switch {
	case keys.AccessKeyID != "" && keys.SecretAccessKey != "":
		return keys, nil
	case keys.AccessKeyID != "" || keys.SecretAccessKey != "":
		return keys, &renewal.Error{Err: errors.New("only one of AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY has a value"), IsRefusal: true}
	}
	files := findProfileFiles()
	return c.cache.Get(ctx, renewal.Request[credentials.Value]{
		Service: "the source of the AWS credentials", Timeout: credentialsTimeout,
		Version: renewal.FileVersion(files.credentials.path, files.config.path),
		Send: func(ctx context.Context) (credentials.Value, time.Time, error) {
			keys, err := c.request(ctx, files, transport)
			return keys, keys.Expiration, err
		},
	})
}

func (c *Credentials) request(ctx context.Context, files profileFiles, transport http.RoundTripper) (credentials.Value, error) {
	p, err := files.readProfile(c.hasUsedProfile)
	if err != nil {
		return credentials.Value{}, renewal.Refused(err, renewal.SettingsWait)
	}
	if p == nil {
		return requestRole(ctx, transport)
	}
	keys, err := p.requestKeys(ctx, transport)
	if err == nil {
		c.hasUsedProfile = true
		return keys, nil
	}
	err = fmt.Errorf("cannot use the AWS profile %s: %w", p.name, err)
	if isOutage := ctx.Err() != nil || errors.As(err, new(*url.Error)); isOutage {
		return keys, err
	}
	return keys, renewal.Refused(err, renewal.SettingsWait)
}

// requestRole returns the credentials of the pod's, the task's or the instance's role.
func requestRole(ctx context.Context, transport http.RoundTripper) (credentials.Value, error) {
	refuse := func(format string, args ...any) (credentials.Value, error) {
		return credentials.Value{}, renewal.Refused(fmt.Errorf(format, args...), renewal.SettingsWait)
	}
	var service string
	switch {
	case os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != "":
		service = "AWS STS"
	case os.Getenv("AWS_ROLE_ARN") != "":
		return refuse("AWS_ROLE_ARN is set, but AWS_WEB_IDENTITY_TOKEN_FILE is not")
	case cmp.Or(os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI"), os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")) != "":
		service = "the container's credentials endpoint"
	case strings.EqualFold(os.Getenv("AWS_EC2_METADATA_DISABLED"), "true"):
		return refuse("found no credentials (%s)", credentialAdvice)
	}
	role := credentials.IAM{Client: &http.Client{Transport: transport, Timeout: roleTimeout}}
	keys, err := role.RetrieveWithCredContext(&credentials.CredContext{Context: ctx})
	if err == nil && (keys.AccessKeyID == "" || keys.SecretAccessKey == "") {
		err = errors.New("the response has no keys")
	}
	rejection, _ := errors.AsType[credentials.ErrorResponse](err)
	switch {
	case err == nil:
		return keys, nil
	case slices.Contains(stsRefusalCodes, rejection.STSError.Code):
		return refuse("%s refuses the role: %.200s (%s)", service, err, rejection.STSError.Code)
	case service == "":
		return keys, fmt.Errorf("found no credentials (%s), and the instance metadata service has supplied none for a role: %w", credentialAdvice, err)
	}
	return keys, fmt.Errorf("%s has supplied no credentials for the role: %w", service, err)
}

// credentialProvider adapts Credentials to the library.
type credentialProvider struct {
	credentials *Credentials
	transport   http.RoundTripper
}

// RetrieveWithCredContext implements credentials.Provider.
func (p credentialProvider) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	return p.credentials.get(cmp.Or(cc.Context, context.Background()), p.transport)
}

// Retrieve implements credentials.Provider.
func (p credentialProvider) Retrieve() (credentials.Value, error) {
	return p.RetrieveWithCredContext(new(credentials.CredContext))
}

// IsExpired implements credentials.Provider. It turns off the library's own cache, which discards valid credentials if their renewal fails.
func (credentialProvider) IsExpired() bool { return true }
