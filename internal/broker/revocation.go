package broker

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
	"github.com/travisjeffery/jocko/internal/server"
)

// This file closes the connections whose credential is deleted (decision 0062).

var errRevoked = errors.New("credential was deleted")

// A login is the part of a SASL session that a metadata change can end. The zero value is not registered.
type login struct {
	credential sasl.Credential // written only by Start, under logins.mu
	revoked    atomic.Bool     // never reset, so restoring a credential does not restore its sessions
	// closesItself means that the current request may revoke this login, and that Start closes the connection after the
	// response if it has.
	closesItself atomic.Bool
}

// logins holds the connections that authenticated with a credential in the cluster metadata. The zero value is empty.
type logins struct {
	mu           sync.Mutex
	byCredential map[sasl.Credential]map[*login]*server.Conn
}

// register binds a login to a credential, in place of its previous one. It reports false if the credential has been
// changed or deleted since the mechanism read it.
func (all *logins) register(l *login, conn *server.Conn, credential sasl.Credential, store *metadata.Store) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	// An image is stored before revoke is called with it, so either this check or that call sees a concurrent change.
	if credential.IsStale(store.Image()) {
		return false
	}
	all.removeLocked(l)
	l.credential = credential
	if credential == (sasl.Credential{}) {
		return true
	}
	if all.byCredential == nil {
		all.byCredential = make(map[sasl.Credential]map[*login]*server.Conn)
	}
	if all.byCredential[credential] == nil {
		all.byCredential[credential] = make(map[*login]*server.Conn)
	}
	all.byCredential[credential][l] = conn
	return true
}

// remove forgets the login of a closed connection.
func (all *logins) remove(l *login) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.removeLocked(l)
}

func (all *logins) removeLocked(l *login) {
	delete(all.byCredential[l.credential], l)
	if len(all.byCredential[l.credential]) == 0 {
		delete(all.byCredential, l.credential)
	}
}

// revoke ends the logins whose credential a change has revoked. It does not block, and takes one lookup for each
// credential in use, however many connections share it.
func (all *logins) revoke(img *metadata.Image, delta *metadata.Delta) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for credential, conns := range all.byCredential {
		if !credential.IsRevoked(img, delta.RemovesCredential) {
			continue
		}
		for l, conn := range conns {
			// The flag is set first: Start clears closesItself and then reads it, so one of the two closes the connection.
			l.revoked.Store(true)
			if !l.closesItself.Load() {
				conn.Close(metrics.ClosedRevoked)
			}
		}
		delete(all.byCredential, credential)
	}
}

// isRevoked reports whether the credential with which the client logged in has been deleted.
func (c *connection) isRevoked() bool { return c.sasl != nil && c.sasl.login.revoked.Load() }

// deferRevocation lets the current request receive its response even if it revokes the client's own credential. The
// handler must call end before it returns.
func (c *connection) deferRevocation() (end func()) {
	if c.sasl == nil {
		return func() {}
	}
	c.sasl.login.closesItself.Store(true)
	return func() { c.sasl.login.closesItself.Store(false) }
}
