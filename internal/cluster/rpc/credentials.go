package rpc

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"strings"

	"github.com/travisjeffery/jocko/internal/metrics"
)

// Credentials authenticate this node to its peers and its peers to this node. FromSecret and FromFiles create them.
type Credentials interface {
	// certificate returns the certificate that this node presents.
	certificate() (*tls.Certificate, error)
	// placeholder returns a certificate for the same key that reveals nothing, or nil if certificate needs no protection.
	placeholder() *tls.Certificate
	// verify checks a peer's non-empty certificate chain, leaf first, and returns a rejection or nil.
	verify(chain []*x509.Certificate) error
}

// rejection is the operator-facing reason why an inter-node connection was rejected.
type rejection struct {
	reason metrics.RejectReason
	text   string
}

func (r rejection) Error() string { return r.text }

// maxRejectionLen is in bytes. Names in an untrusted certificate can be arbitrarily long.
const maxRejectionLen = 400

func reject(reason metrics.RejectReason, format string, args ...any) error {
	text := fmt.Sprintf(format, args...)
	if len(text) > maxRejectionLen {
		text = strings.ToValidUTF8(text[:maxRejectionLen], "") + "..."
	}
	return rejection{reason, text}
}
