package rpc

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"strings"

	"github.com/travisjeffery/jocko/internal/metrics"
)

// Credentials say who may speak on the plane, and prove to other nodes that this one may.
// FromSecret and FromFiles make them.
type Credentials interface {
	// certificate is what this node shows.
	certificate() (*tls.Certificate, error)
	// verify returns why the node that showed a chain, its own certificate first, isn't let in: a
	// refusal, or nil. The chain isn't empty.
	verify(chain []*x509.Certificate) error
}

// refusal is why a connection between nodes isn't made, in words for an operator.
type refusal struct {
	why  metrics.Refusal
	text string
}

func (r refusal) Error() string { return r.text }

// longestRefusal is in bytes. Names in a stranger's certificate may be any length.
const longestRefusal = 400

func refuse(why metrics.Refusal, format string, args ...any) error {
	text := fmt.Sprintf(format, args...)
	if len(text) > longestRefusal {
		text = strings.ToValidUTF8(text[:longestRefusal], "") + "..."
	}
	return refusal{why, text}
}
