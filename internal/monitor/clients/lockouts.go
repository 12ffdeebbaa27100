package clients

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/simplelru"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/security/auth"
)

// An episode of rejections is a lockout once it has minAttempts over minLockoutSpan. A person who mistypes a password makes fewer
// attempts, although the tool may open several connections for each.
const (
	minAttempts    = 3
	minLockoutSpan = 30 * time.Second
	// attemptLength is the time within which rejections count as one attempt.
	attemptLength = 5 * time.Second
	// episodeGap is the time without a rejection that ends an episode. It exceeds the longest restart delay of Kubernetes.
	episodeGap = 15 * time.Minute
	// minQuietTime is how long a lockout is reported after its latest rejection. That of a slow job is reported for two of its intervals.
	minQuietTime = time.Minute

	// maxRelapses is how often a client may fail again after it has logged in. Beyond that, it is probably two applications with the same
	// client ID, of which one has an old password.
	maxRelapses = 4

	// maxSuspects bounds the users and addresses with episodes, and maxEpisodes the episodes of each.
	maxSuspects = 1000
	maxEpisodes = 8
)

// A Rejection is a failed login or a denied request.
type Rejection struct {
	Kind     health.Kind // health.LoginFailing or health.AccessDenied
	User     string      // the name that the client has claimed or proved; empty if it is unknown
	ClientID string      // may be empty
	Address  netip.Addr
	// Reason is why a login failed, or the permission that is missing, such as "WRITE on topic orders".
	Reason string
	Topic  string // that Reason names, if any
	// IsResolved, if not nil, reports whether the request would now succeed. It must not block.
	IsResolved func() bool
}

// A suspect is who may be locked out: a user from any address, or else the unknown users of one address.
type suspect struct {
	kind    health.Kind
	user    string
	address netip.Addr
}

func (r *Rejection) identifySuspect() suspect {
	if r.User == "" {
		return suspect{kind: r.Kind, address: r.Address}
	}
	return suspect{kind: r.Kind, user: r.User}
}

// An episode is a series of rejections. A suspect has one for its logins, or one for each missing permission.
type episode struct {
	latest            Rejection
	first, last       time.Time
	count             int64
	attempts          int
	lastAttempt       time.Time
	interval          time.Duration // the longest between two attempts, which halves with each further attempt
	hasOtherAddresses bool
	hasLoggedIn       bool // since latest
	relapses          int  // rejections that have followed a login
}

// Lockouts finds the clients that keep being rejected. It is safe for concurrent use, and a nil Lockouts notes nothing.
type Lockouts struct {
	mu       sync.Mutex
	episodes *simplelru.LRU // from a suspect to its []*episode
}

// NewLockouts returns a Lockouts that has seen no rejection.
func NewLockouts() *Lockouts {
	episodes, _ := simplelru.NewLRU(maxSuspects, nil) // it fails only for a size below 1
	return &Lockouts{episodes: episodes}
}

// NoteRejection counts a rejection.
func (l *Lockouts) NoteRejection(r Rejection) {
	if l == nil {
		return
	}
	r.User, r.ClientID, r.Reason, r.Topic = copyName(r.User), copyName(r.ClientID), copyName(r.Reason), copyName(r.Topic)
	now, who := time.Now(), r.identifySuspect()
	l.mu.Lock()
	defer l.mu.Unlock()
	episodes := slices.DeleteFunc(l.listEpisodesLocked(who), func(e *episode) bool { return now.Sub(e.last) > episodeGap })
	i := slices.IndexFunc(episodes, func(e *episode) bool { return r.Kind == health.LoginFailing || e.latest.Reason == r.Reason })
	if i < 0 && len(episodes) == maxEpisodes {
		// A client that is denied a thousand topics keeps the episodes of its first ones, which would otherwise never become lockouts.
		episodes = slices.DeleteFunc(episodes, func(e *episode) bool { return now.Sub(e.last) > e.measureQuietTime() })
	}
	if i < 0 && len(episodes) < maxEpisodes {
		i = len(episodes)
		episodes = append(episodes, &episode{latest: r, first: now, attempts: 1, lastAttempt: now})
	}
	if i >= 0 {
		episodes[i].add(r, now)
	}
	l.episodes.Add(who, episodes)
}

// copyName returns the beginning of a name, without keeping the rest in memory.
func copyName(name string) string { return strings.Clone(name[:min(len(name), MaxNameBytes)]) }

func (l *Lockouts) listEpisodesLocked(who suspect) []*episode {
	value, _ := l.episodes.Peek(who)
	episodes, _ := value.([]*episode)
	return episodes
}

func (e *episode) add(r Rejection, now time.Time) {
	if gap := now.Sub(e.lastAttempt); gap >= attemptLength {
		e.attempts++
		e.lastAttempt, e.interval = now, max(gap, e.interval/2)
	}
	e.hasOtherAddresses = e.hasOtherAddresses || r.Address != e.latest.Address
	if e.hasLoggedIn {
		e.relapses++
	}
	e.latest, e.last, e.hasLoggedIn = r, now, false
	e.count++
}

// NoteLogin ends the lockout whose latest rejection went to the client that has now logged in. Another application
// of the same user may still have the old password.
func (l *Lockouts) NoteLogin(user, clientID string, address netip.Addr) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, who := range []suspect{{kind: health.LoginFailing, user: user}, {kind: health.LoginFailing, address: address}} {
		for _, e := range l.listEpisodesLocked(who) {
			e.hasLoggedIn = e.hasLoggedIn || e.latest.Address == address && e.latest.ClientID == clientID
		}
	}
}

func (e *episode) measureQuietTime() time.Duration {
	return min(max(minQuietTime, 2*e.interval), episodeGap)
}

func (e *episode) isLockout(now time.Time) bool {
	isPersistent := e.attempts >= minAttempts && e.last.Sub(e.first) >= minLockoutSpan
	hasStopped := now.Sub(e.last) > e.measureQuietTime()
	isResolved := e.hasLoggedIn && e.relapses <= maxRelapses || e.latest.IsResolved != nil && e.latest.IsResolved()
	return isPersistent && !hasStopped && !isResolved
}

// maxFaultsPerSuspect keeps a client that is denied many topics from filling the report.
const maxFaultsPerSuspect = 3

// Faults returns a fault of the given broker for each lockout, the most rejected first.
func (l *Lockouts) Faults(broker int32) (faults []health.Fault) {
	now := time.Now()
	var lockouts []episode
	l.mu.Lock()
	for _, who := range l.episodes.Keys() {
		limit := len(lockouts) + maxFaultsPerSuspect
		for _, e := range l.listEpisodesLocked(who.(suspect)) {
			if len(lockouts) < limit && e.isLockout(now) {
				lockouts = append(lockouts, *e)
			}
		}
	}
	l.mu.Unlock()
	slices.SortStableFunc(lockouts, func(a, b episode) int {
		return cmp.Or(cmp.Compare(b.count, a.count), cmp.Compare(a.latest.User, b.latest.User))
	})
	for i := range lockouts[:min(len(lockouts), health.MaxSubjects)] {
		e := &lockouts[i]
		faults = append(faults, health.Fault{Kind: e.latest.Kind, Subject: health.Subject{Broker: broker, Topic: e.latest.Topic, Detail: e.describe(now)}})
	}
	return faults
}

func (e *episode) describe(now time.Time) string {
	who := e.latest.describeUser() + " at " + e.latest.Address.String()
	if e.hasOtherAddresses {
		who += " and other addresses"
	}
	if e.latest.ClientID != "" {
		who += fmt.Sprintf(" (client ID %q)", e.latest.ClientID)
	}
	when := fmt.Sprintf("%d times in %s, most recently %s ago", e.count, config.HumanDuration(now.Sub(e.first)), config.HumanDuration(now.Sub(e.last)))
	if e.latest.Kind == health.LoginFailing {
		return fmt.Sprintf("%s has failed to log in %s: %s", who, when, e.latest.Reason)
	}
	return fmt.Sprintf("%s was denied %s: it lacks %s", who, when, e.latest.Reason)
}

// plainName matches the usual names of users, but no generated password.
var plainName = regexp.MustCompile(`^[a-z._@-]+[0-9]{0,2}$`)

// describeUser shortens the name of an unknown user that may be a password, as in a client whose two settings are swapped.
func (r *Rejection) describeUser() string {
	switch {
	case r.User == "":
		return "a client"
	case strings.HasPrefix(r.Reason, "unknown user") && !plainName.MatchString(r.User):
		return fmt.Sprintf("a user whose name begins with %.3q", r.User)
	}
	return fmt.Sprintf("user %q", r.User)
}

// ExplainDenial sets Reason and Topic. hasDeny means that an ACL with the permission DENY has matched.
func (r *Rejection) ExplainDenial(op auth.Operation, resource auth.Resource, hasDeny bool) {
	r.Reason = fmt.Sprintf("%v on %v %.150q", op, resource.Type, resource.Name)
	if hasDeny {
		r.Reason += ", which an ACL denies"
	}
	if resource.Type == auth.Topic {
		r.Topic = resource.Name
	}
}

// ParseAddress returns the IP address in host:port, or the zero Addr if there is none.
func ParseAddress(hostPort string) netip.Addr {
	address, _ := netip.ParseAddrPort(hostPort) // an in-process connection has no address
	return address.Addr().Unmap()
}
