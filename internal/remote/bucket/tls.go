package bucket

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"

	"github.com/travisjeffery/jocko/internal/base/textfile"
)

// caBundleEnv is the environment variable in which Amazon's tools expect the path of a PEM file with a private CA.
const caBundleEnv = "AWS_CA_BUNDLE"

// newTLSConfig returns a config that trusts the system's CAs and those in AWS_CA_BUNDLE. Amazon's SDKs trust only the latter, which
// breaks the requests for a role's credentials. newTLSConfig returns a SettingsError if the file is unreadable or has no certificate.
func newTLSConfig() (*tls.Config, error) {
	roots, err := x509.SystemCertPool()
	if err != nil { // A minimal container has no CAs.
		roots = x509.NewCertPool()
	}
	if path := os.Getenv(caBundleEnv); path != "" {
		bundle, err := textfile.Read(path)
		if err != nil {
			return nil, settingsErrorf("cannot read the file that %s names: %w", caBundleEnv, err)
		}
		if !roots.AppendCertsFromPEM(bundle) {
			return nil, settingsErrorf("%s names %s, which has no certificate in PEM format", caBundleEnv, path)
		}
	}
	return &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}, nil
}

// adviseOnCertificate returns what the operator can do if err is about the server's certificate, and otherwise "".
func adviseOnCertificate(err error) string {
	switch {
	case !errors.As(err, new(*tls.CertificateVerificationError)):
		return ""
	case errors.As(err, new(x509.HostnameError)):
		return "use an endpoint whose host name the certificate lists, and addressing=path unless the certificate also covers the bucket's name"
	case errors.As(err, new(x509.CertificateInvalidError)):
		return "check the server's certificate and this host's clock"
	}
	return "to trust a private CA, set the environment variable " + caBundleEnv + " to a PEM file with the CA's certificate"
}
