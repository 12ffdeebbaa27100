package sasl

import (
	"context"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"net/netip"
	"sync"
	"time"

	lru "github.com/hashicorp/golang-lru"
	"golang.org/x/sync/semaphore"

	"github.com/travisjeffery/jocko/internal/protocol"
)

const (
	// idleFactor is how much longer key derivation stays idle than it ran. It limits it to a quarter of one core.
	idleFactor = 3
	// maxVerifiedPasswords bounds the cache, which has at most one entry per stored credential.
	maxVerifiedPasswords = 16384
)

// Passwords checks clear-text passwords against SCRAM credentials. Unlike in SCRAM, the broker must derive the key,
// and for a peer that is not authenticated. It is safe for concurrent use.
//
//   - Derivations run one at a time, with pauses. Addresses alternate, so one cannot starve the others.
//   - A password that was verified is cached, so a flood does not delay users who have logged in before.
//   - Every failure takes the same work, whether or not the user exists and whatever its iteration count.
type Passwords struct {
	derive   func(password string, c *protocol.UserScramCredentialRecord) (storedKey []byte)
	cacheKey []byte
	verified *lru.Cache // a credential's stored key -> the HMAC of its password

	slot    *semaphore.Weighted // its queue has at most one attempt per network
	idleEnd time.Time           // guarded by slot

	mu     sync.Mutex
	queues map[netip.Prefix]*networkQueue
}

// networkQueue holds the attempts from one IPv4 address or IPv6 /64.
type networkQueue struct {
	head     *semaphore.Weighted
	attempts int // guarded by Passwords.mu
}

// passwordAttempt is what a client sent.
type passwordAttempt struct {
	user, password string
	peer           netip.Addr
	isDecoy        bool // the user's credentials do not apply
}

// NewPasswords returns a Passwords with an empty cache.
func NewPasswords() *Passwords {
	verified, _ := lru.New(maxVerifiedPasswords) // fails only for a size that is not positive
	return &Passwords{
		derive: deriveStoredKey, cacheKey: []byte(rand.Text()), verified: verified,
		slot: semaphore.NewWeighted(1), queues: make(map[netip.Prefix]*networkQueue),
	}
}

// HasPassword reports whether a credential was made from password. It has none of the limits of a login, and is only
// for passwords that the operator supplies.
func HasPassword(c *protocol.UserScramCredentialRecord, password string) bool {
	return hmac.Equal(deriveStoredKey(password, c), c.StoredKey)
}

// deriveStoredKey returns the stored key that c would have with the password, or nil in FIPS 140-only mode if that
// rejects its parameters.
func deriveStoredKey(password string, c *protocol.UserScramCredentialRecord) []byte {
	h := scramHash(c.Mechanism)
	salted, err := pbkdf2.Key(h, password, c.Salt, int(c.Iterations), h().Size())
	if err != nil {
		return nil
	}
	return NewCredential(&Upsertion{Mechanism: c.Mechanism, SaltedPassword: salted}).StoredKey
}

// verify returns the user's credential, of one of the given mechanisms, that the password matches, or nil. It fails
// with the error of ctx.
func (p *Passwords) verify(ctx context.Context, creds Credentials, mechanisms []int8, a passwordAttempt,
) (*protocol.UserScramCredentialRecord, error) {
	own := make(map[int8]*protocol.UserScramCredentialRecord)
	for _, mechanism := range mechanisms {
		if c := creds.SCRAMCredential(a.user, mechanism); c != nil && !a.isDecoy {
			own[mechanism] = c
		}
	}
	digest := computeHMAC(sha256.New, p.cacheKey, a.user+"\x00"+a.password)
	if c := p.findVerified(own, digest); c != nil {
		return c, nil
	}
	release, err := p.acquireSlot(ctx, a.peer)
	if err != nil {
		return nil, err
	}
	defer release()
	if c := p.findVerified(own, digest); c != nil { // a client opens several connections at once
		return c, nil
	}
	select {
	case <-time.After(time.Until(p.idleEnd)):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	start := time.Now()
	defer func() { p.idleEnd = time.Now().Add(idleFactor * time.Since(start)) }()

	padding := findMaxIterations(creds)
	for _, mechanism := range mechanisms {
		c := own[mechanism]
		if c == nil {
			continue
		}
		if key := p.derive(a.password, c); key != nil && hmac.Equal(key, c.StoredKey) {
			p.verified.Add(string(c.StoredKey), digest)
			return c, nil
		}
		padding[mechanism] -= c.Iterations
	}
	for _, mechanism := range mechanisms {
		if n := padding[mechanism]; n > 0 {
			p.derive(a.password, &protocol.UserScramCredentialRecord{Mechanism: mechanism, Salt: p.cacheKey, Iterations: n})
		}
	}
	return nil, nil
}

// findVerified returns the credential whose password is known to have the digest, or nil. A new password has a new
// stored key, so nothing needs to be invalidated.
func (p *Passwords) findVerified(own map[int8]*protocol.UserScramCredentialRecord, digest []byte) *protocol.UserScramCredentialRecord {
	for _, c := range own {
		if known, ok := p.verified.Get(string(c.StoredKey)); ok && hmac.Equal(known.([]byte), digest) {
			return c
		}
	}
	return nil
}

// findMaxIterations returns the highest iteration count of each mechanism that has a credential.
func findMaxIterations(creds Credentials) map[int8]int32 {
	highest := make(map[int8]int32)
	for c := range creds.SCRAMCredentials() {
		highest[c.Mechanism] = max(highest[c.Mechanism], c.Iterations)
	}
	return highest
}

// acquireSlot waits for the right to derive keys. Unless it fails with the error of ctx, the caller must call release.
func (p *Passwords) acquireSlot(ctx context.Context, peer netip.Addr) (release func(), err error) {
	peer = peer.Unmap()
	network, _ := peer.Prefix(min(peer.BitLen(), 64)) // the length is valid for the address
	queue := p.joinQueue(network)
	if err := queue.head.Acquire(ctx, 1); err != nil {
		p.leaveQueue(network)
		return nil, err
	}
	leave := func() {
		queue.head.Release(1)
		p.leaveQueue(network)
	}
	if err := p.slot.Acquire(ctx, 1); err != nil {
		leave()
		return nil, err
	}
	return func() {
		p.slot.Release(1)
		leave()
	}, nil
}

func (p *Passwords) joinQueue(network netip.Prefix) *networkQueue {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.queues[network] == nil {
		p.queues[network] = &networkQueue{head: semaphore.NewWeighted(1)}
	}
	p.queues[network].attempts++
	return p.queues[network]
}

func (p *Passwords) leaveQueue(network netip.Prefix) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.queues[network].attempts--
	if p.queues[network].attempts == 0 {
		delete(p.queues, network)
	}
}
