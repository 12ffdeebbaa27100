package server

import (
	"errors"
	"fmt"
	"sync"

	"github.com/travisjeffery/jocko/internal/base/admission"
	"github.com/travisjeffery/jocko/internal/security/tenant"
)

// tenantConnections divides the connection slots between tenants (decision 0057).
type tenantConnections struct {
	mu             sync.Mutex
	byAccount      map[*tenant.Account]connectionCounts
	connections    connectionCounts
	maxConnections int            // 0 means no limit
	maxPerListener map[string]int // likewise
}

// connectionCounts counts connections in total and by listener. The zero value is ready to use.
type connectionCounts struct {
	total      int
	byListener map[string]int
}

func (c *connectionCounts) add(listener string, n int) {
	if c.byListener == nil {
		c.byListener = make(map[string]int)
	}
	c.total += n
	c.byListener[listener] += n
}

// hasReachedShare reports whether a tenant that has own of all tenants' connections may not open another under a limit.
// Slots are cheap and one application may need nearly all of them, so a tenant leaves only a tenth, rounded up.
func hasReachedShare(own, all, limit int) bool {
	left := limit - (all - own)
	return limit > 0 && own >= max(left*9/10, 1)
}

// setMaxConnections applies the lower of the limits on all connections, and those of the listeners. It does not close any.
func (p *tenantConnections) setMaxConnections(limits admission.Limits) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.maxPerListener = limits.PerListener
	p.maxConnections = limits.Connections
	if limits.Descriptors > 0 && (p.maxConnections == 0 || limits.Descriptors < p.maxConnections) {
		p.maxConnections = limits.Descriptors
	}
}

// SetPrincipal charges the connection's later requests and responses to a principal, whose account is nil if it is trusted.
// It may be called once, in Opened or in the Start that authenticates the connection. It fails if the principal is a tenant
// with too many connections; the caller must then close this one.
func (c *Conn) SetPrincipal(name string, account *tenant.Account) error {
	c.memory.setPrincipal(name)
	if account == nil {
		return nil
	}
	p := &c.srv.tenants
	p.mu.Lock()
	defer p.mu.Unlock()
	own := p.byAccount[account]
	if hasReachedShare(own.total, p.connections.total, p.maxConnections) {
		return account.Reject(tenant.Connections, errors.New("the principal has reached its share of max.connections"))
	}
	listener := c.Listener()
	if hasReachedShare(own.byListener[listener], p.connections.byListener[listener], p.maxPerListener[listener]) {
		return account.Reject(tenant.Connections,
			fmt.Errorf("the principal has reached its share of max.connections of listener %s", listener))
	}
	p.addLocked(account, listener, 1)
	c.account = account
	return nil
}

// clearPrincipal undoes SetPrincipal after the connection's last request.
func (c *Conn) clearPrincipal() {
	c.memory.setPrincipal("")
	if c.account == nil {
		return
	}
	p := &c.srv.tenants
	p.mu.Lock()
	defer p.mu.Unlock()
	p.addLocked(c.account, c.Listener(), -1)
}

func (p *tenantConnections) addLocked(account *tenant.Account, listener string, n int) {
	if p.byAccount == nil {
		p.byAccount = make(map[*tenant.Account]connectionCounts)
	}
	own := p.byAccount[account]
	own.add(listener, n)
	p.byAccount[account] = own
	if own.total == 0 {
		delete(p.byAccount, account)
	}
	p.connections.add(listener, n)
}
