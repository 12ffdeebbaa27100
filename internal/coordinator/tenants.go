package coordinator

import (
	"context"
	"hash/maphash"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/tenant"
)

// ownerHeader is the record header that names the tenant whose state a record is. It lets the next coordinator charge
// the same account. Kafka and earlier versions ignore it.
var ownerHeader = []byte("jocko.owner")

const (
	// elementCost estimates the memory of one array element of a record, with its entries in indexes, in bytes.
	elementCost = 64
	// maxTenantWrite limits the records, other than tombstones, of one operation of a tenant, in bytes. Each record
	// repeats its group's ID, so they can be thousands of times larger than the request. Kafka limits an offset commit
	// to one batch.
	maxTenantWrite = 8 << 20
)

// A stateKey identifies a record's key, or some soft state, by its hash.
type stateKey uint64

// A charge is the estimated memory of one key, and the tenant that pays for it.
type charge struct {
	owner *tenant.Account
	bytes int64
}

// charges attributes a shard's state to tenants. A key belongs to the last tenant that wrote it. Keys that only
// trusted principals have written have no entry.
type charges struct {
	seed    maphash.Seed
	byKey   map[stateKey]charge
	pending map[record.ProducerID]map[stateKey]charge // of open transactions
}

func newCharges() charges {
	return charges{
		seed: maphash.MakeSeed(), byKey: make(map[stateKey]charge),
		pending: make(map[record.ProducerID]map[stateKey]charge),
	}
}

func (c *charges) hashKey(key []byte) stateKey { return stateKey(maphash.Bytes(c.seed, key)) }

// replaceCharge replaces the charge for a key. The zero charge removes it.
func replaceCharge(in map[stateKey]charge, key stateKey, next charge) {
	old := in[key]
	old.owner.Release(old.bytes)
	next.owner.Charge(next.bytes)
	if next.owner == nil {
		delete(in, key)
	} else {
		in[key] = next
	}
}

// apply records that a record was replayed.
func (c *charges) apply(producer record.ProducerID, key []byte, next charge) {
	if next.bytes == 0 && len(c.byKey) == 0 {
		return
	}
	in := c.byKey
	if producer != record.NoProducerID {
		if c.pending[producer] == nil {
			c.pending[producer] = make(map[stateKey]charge)
		}
		in = c.pending[producer]
	}
	replaceCharge(in, c.hashKey(key), next)
}

func (c *charges) endTxn(producer record.ProducerID, commit bool) {
	for key, held := range c.pending[producer] {
		held.owner.Release(held.bytes)
		if commit {
			replaceCharge(c.byKey, key, held)
		}
	}
	delete(c.pending, producer)
}

func (c *charges) releaseAll() {
	for producer := range c.pending {
		c.endTxn(producer, false)
	}
	for _, held := range c.byKey {
		held.owner.Release(held.bytes)
	}
	*c = newCharges()
}

// estimateMemory returns the bytes that a state machine needs for a record with the given encoded size and number of
// array elements.
func (s *Shard) estimateMemory(key, value protocol.Record, size, elements int) int64 {
	n := size + elements*elementCost
	if s.options.Overhead != nil {
		n += s.options.Overhead(key, value)
	}
	return int64(n)
}

// chargeFor returns the charge for a record of the current operation, which s.encoder has just encoded. The key keeps
// its owner unless a tenant's request writes it.
func (s *Shard) chargeFor(r *Record, key []byte) charge {
	if r.Value == nil {
		return charge{}
	}
	if s.options.ChargesOwnState {
		return charge{owner: r.Owner}
	}
	owner := s.current.owner
	if len(s.charges.byKey) > 0 && (owner == nil || !s.current.fromClient || s.current.keepsOwners) {
		if previous := s.charges.byKey[s.charges.hashKey(key)].owner; previous != nil {
			owner = previous
		}
	}
	if owner == nil {
		return charge{}
	}
	return charge{owner, s.estimateMemory(r.Key, r.Value, int(s.encoder.Size()), s.encoder.Elements())}
}

// headersFor returns the headers of a record with the given charge. They are valid until the next call.
func (s *Shard) headersFor(c charge) []record.Header {
	if c.owner == nil {
		return nil
	}
	s.header[0] = record.Header{Key: ownerHeader, Value: append(s.header[0].Value[:0], c.owner.Principal()...)}
	return s.header[:]
}

// headerSize returns an upper bound on the encoded size of headersFor.
func (c charge) headerSize() int {
	if c.owner == nil {
		return 0
	}
	return 10 + len(ownerHeader) + len(c.owner.Principal())
}

// growth adds up by how much the records of one operation enlarge a tenant's state.
type growth struct {
	payer    *tenant.Account
	bytes    int64
	written  int
	addsKeys bool              // some key is new to the payer
	credited map[stateKey]bool // keys that shrink, which must count only once
}

// addGrowth adds a record. It fails once the records are too large for one operation.
func (s *Shard) addGrowth(g *growth, key []byte, next charge) error {
	if !s.current.fromClient || next.owner == nil && len(s.charges.byKey) == 0 {
		return nil
	}
	if next.owner != nil {
		g.payer = next.owner
		g.written += int(s.encoder.Size())
	}
	if g.written > maxTenantWrite && s.current.owner != nil && !s.current.mayGrow {
		return g.payer.Reject(tenant.RequestSize, protocol.Reject(protocol.ErrPolicyViolation,
			"The request would write more than 8 MiB of coordinator records."))
	}
	hash := s.charges.hashKey(key)
	old := s.charges.byKey[hash]
	isNew := next.owner != nil && old.owner != next.owner
	g.addsKeys = g.addsKeys || isNew
	switch {
	case s.current.transactional, isNew: // the old charge is not the payer's to save
		g.bytes += next.bytes
	case next.bytes >= old.bytes:
		g.bytes += next.bytes - old.bytes
	case !g.credited[hash]:
		if g.credited == nil {
			g.credited = make(map[stateKey]bool)
		}
		g.credited[hash] = true
		g.bytes += next.bytes - old.bytes
	}
	return nil
}

// admitGrowth returns an error if a tenant may not write the records that g adds up.
func (s *Shard) admitGrowth(g *growth) error {
	if !s.current.mayGrow {
		if err := checkShare(g.payer, g.bytes, s.current.usesHeadroom || !g.addsKeys); err != nil {
			return err
		}
	}
	// An operation may check its records again after it has changed soft state, and must not be rejected then.
	if g.written == 0 || s.current.owner == nil || s.current.admittedBytes > 0 {
		return nil
	}
	if err := s.current.owner.AdmitWrite(g.written, s.tenantWriteRate(), s.log); err != nil {
		return err
	}
	s.current.admittedBytes = g.written
	return nil
}

// tenantWriteRate returns the bytes per second that one tenant may write. It is computed once per round.
func (s *Shard) tenantWriteRate() int64 {
	if s.writeRate == 0 {
		s.writeRate = tenant.WriteRate(s.log.SpareBytes())
	}
	return s.writeRate
}

// settleWrites counts what an operation has written against its tenant's rate, and delays its response if the tenant is
// ahead. An operation without records, such as most heartbeats, is never delayed.
func (s *Shard) settleWrites(o *op) {
	written := s.current.writtenBytes
	if o.owner == nil || written == 0 && s.current.admittedBytes == 0 {
		return
	}
	if written > 0 {
		written += record.HeaderSize // it may have a batch to itself
	}
	delay := o.owner.CountWrite(written-s.current.admittedBytes, s.tenantWriteRate(), s.log)
	if o.promise != nil {
		o.promise.delay = delay
	}
}

func checkShare(a *tenant.Account, bytes int64, useHeadroom bool) error {
	if useHeadroom {
		return a.CheckHeadroom(bytes)
	}
	return a.Check(bytes)
}

// actor describes on whose behalf the shard is running an operation or replaying a record.
type actor struct {
	owner         *tenant.Account
	fromClient    bool // someone waits for a response, so the records can be rejected
	transactional bool

	usesHeadroom bool // see UseHeadroom
	mayGrow      bool // see AllowGrowth
	keepsOwners  bool // the keys that it writes stay with the tenants that own them

	admittedBytes int // counted against the owner's write rate before they were written
	writtenBytes  int // of its records, before compression
}

// Tenant returns the tenant that sent the current operation, armed its timer or owns the record being loaded. It is nil
// for a trusted principal.
func (s *Shard) Tenant() *tenant.Account { return s.current.owner }

// AllowGrowth exempts the records of the current operation from their owner's share. It is for changes that must
// succeed so that state can be released later, such as ending a transaction.
//
// A tenant whose share is full does not take over keys this way, or one tenant could pass any amount of state to another.
func (s *Shard) AllowGrowth() {
	s.current.mayGrow = true
	s.current.keepsOwners = s.current.owner.Remaining() <= 0
}

// UseHeadroom lets the current operation use its tenant's headroom; see tenant.Account.CheckHeadroom. It is for the
// requests of existing members. An operation that only overwrites its tenant's keys may do so anyway.
func (s *Shard) UseHeadroom() { s.current.usesHeadroom = true }

// SoftKey identifies memory that no record accounts for.
type SoftKey struct {
	Kind string // keeps apart the keys whose other fields a client can make equal
	ID   string // group ID
	Sub  string // member ID
}

func (c *charges) hashSoftKey(key SoftKey) stateKey { return stateKey(maphash.Comparable(c.seed, key)) }

// CheckSoftState returns POLICY_VIOLATION if SetSoftState would take the current tenant beyond its share.
func (s *Shard) CheckSoftState(key SoftKey, bytes int) error {
	n := int64(bytes)
	if old := s.charges.byKey[s.charges.hashSoftKey(key)]; old.owner == s.current.owner {
		n -= old.bytes
	}
	return checkShare(s.current.owner, n, s.current.usesHeadroom)
}

// SetSoftState charges the current tenant for memory that no record accounts for. It replaces the earlier charge with
// the same key, and 0 bytes remove it. All charges are released with the state machine.
func (s *Shard) SetSoftState(key SoftKey, bytes int) {
	var next charge
	if bytes > 0 {
		next = charge{s.current.owner, int64(bytes)}
	}
	replaceCharge(s.charges.byKey, s.charges.hashSoftKey(key), next)
}

// maxTenantOps limits the operations that one tenant has in a shard's inbox, and so how many of them another tenant's
// operation can wait for.
const maxTenantOps = 4

// maxPause limits how long a slot is withheld. An operation can be slow through no fault of its tenant, whose heartbeats
// need the slots too.
const maxPause = time.Second

type authorizationKey struct{}

// WithAuthorization returns a context with which a tenant's operation calls authorize once its turn has come, on the
// caller's goroutine. An error fails the operation. A tenant controls how long it waits for its turn, and could
// otherwise use permissions that were revoked meanwhile (decision 0056).
func WithAuthorization(ctx context.Context, authorize func() error) context.Context {
	return context.WithValue(ctx, authorizationKey{}, authorize)
}

func reauthorize(ctx context.Context) error {
	if authorize, ok := ctx.Value(authorizationKey{}).(func() error); ok {
		return authorize()
	}
	return nil
}

// turns holds a semaphore for each tenant that is using a shard. It is safe for concurrent use.
type turns struct {
	mu       sync.Mutex
	byTenant map[*tenant.Account]*turn
}

type turn struct {
	slots chan struct{}
	users int // hold a slot or wait for one
}

// takeTurn waits until the owner of an operation may enqueue it, and then authorizes it again.
func (s *Shard) takeTurn(ctx context.Context, o *op) error {
	if o.owner == nil {
		return nil
	}
	t := s.turns.join(o.owner)
	select {
	case t.slots <- struct{}{}:
		o.turn = t
		err := reauthorize(ctx)
		if err != nil {
			s.endTurn(o, 0)
		}
		return err
	case <-s.ended:
		s.turns.leave(o.owner, t)
		return protocol.ErrNotCoordinator
	case <-ctx.Done():
		s.turns.leave(o.owner, t)
		return protocol.ErrRequestTimedOut
	}
}

// endTurn returns the slot of an operation that has run for the given time. The pause before that is as long as the
// tenant's other slots may run, plus as much again for all of them, which leaves the others half of the shard's time.
func (s *Shard) endTurn(o *op, ran time.Duration) {
	t := o.turn
	if t == nil {
		return
	}
	tenant.Pace(min((2*maxTenantOps-1)*ran, maxPause), func() {
		<-t.slots
		s.turns.leave(o.owner, t)
	})
}

func (ts *turns) join(a *tenant.Account) *turn {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	t := ts.byTenant[a]
	if t == nil {
		if ts.byTenant == nil {
			ts.byTenant = make(map[*tenant.Account]*turn)
		}
		t = &turn{slots: make(chan struct{}, maxTenantOps)}
		ts.byTenant[a] = t
	}
	t.users++
	return t
}

func (ts *turns) leave(a *tenant.Account, t *turn) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	t.users--
	if t.users == 0 {
		delete(ts.byTenant, a)
	}
}
