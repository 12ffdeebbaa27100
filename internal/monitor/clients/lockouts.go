package clients

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/simplelru"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/health"
)

// An episode of rejections is a lockout once it has minAttempts over minLockoutSpan. A person who mistypes a password makes fewer
// attempts, although the tool may open several connections for each.
const (
	minAttempts    = 4
	minLockoutSpan = 30 * time.Second
	// attemptLength is the time within which rejections count as one attempt.
	attemptLength = 5 * time.Second
	// episodeGap is the time without a rejection that ends an episode. It exceeds the longest restart delay of Kubernetes.
	episodeGap = 15 * time.Minute
	// minQuietTime is how long a lockout is reported after its latest rejection. That of a slow job is reported for two of its intervals.
	minQuietTime = time.Minute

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
	r.User, r.ClientID, r.Reason = copyName(r.User), copyName(r.ClientID), copyName(r.Reason)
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
	e.latest, e.last = r, now
	e.count++
}

// NoteLogin ends the episodes of failed logins whose latest rejection went to the client that has now logged in. Another application
// of the same user may still have the old password.
func (l *Lockouts) NoteLogin(user, clientID string, address netip.Addr) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, who := range []suspect{{kind: health.LoginFailing, user: user}, {kind: health.LoginFailing, address: address}} {
		if slices.ContainsFunc(l.listEpisodesLocked(who), func(e *episode) bool {
			return e.latest.Address == address && e.latest.ClientID == clientID
		}) {
			l.episodes.Remove(who)
		}
	}
}

func (e *episode) measureQuietTime() time.Duration {
	return min(max(minQuietTime, 2*e.interval), episodeGap)
}

func (e *episode) isLockout(now time.Time) bool {
	isPersistent := e.attempts >= minAttempts && e.last.Sub(e.first) >= minLockoutSpan
	hasEnded := now.Sub(e.last) > e.measureQuietTime() || e.latest.IsResolved != nil && e.latest.IsResolved()
	return isPersistent && !hasEnded
}

// Faults returns a fault of the given broker for each user or address that is locked out, the most rejected first.
func (l *Lockouts) Faults(broker int32) (faults []health.Fault) {
	now := time.Now()
	var lockouts [][]episode
	l.mu.Lock()
	for _, who := range l.episodes.Keys() {
		var current []episode
		for _, e := range l.listEpisodesLocked(who.(suspect)) {
			if e.isLockout(now) {
				current = append(current, *e)
			}
		}
		if current != nil {
			lockouts = append(lockouts, current)
		}
	}
	l.mu.Unlock()
	slices.SortFunc(lockouts, func(a, b []episode) int {
		return cmp.Or(cmp.Compare(b[0].count, a[0].count), cmp.Compare(a[0].latest.User, b[0].latest.User))
	})
	for _, episodes := range lockouts[:min(len(lockouts), health.MaxSubjects)] {
		subject := health.Subject{Broker: broker, Detail: describeLockout(episodes, now)}
		faults = append(faults, health.Fault{Kind: episodes[0].latest.Kind, Subject: subject})
	}
	return faults
}

// describeLockout describes the first of a suspect's episodes, and names the reasons of all.
func describeLockout(episodes []episode, now time.Time) string {
	e := &episodes[0]
	who := "a client"
	if e.latest.User != "" {
		who = fmt.Sprintf("user %q", e.latest.User)
	}
	who += " at " + e.latest.Address.String()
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
	var missing []string
	for i := range episodes {
		missing = append(missing, episodes[i].latest.Reason)
	}
	return fmt.Sprintf("%s was denied %s: it lacks %s", who, when, health.Abbreviate(missing, 3))
}

// DescribePermission returns the Reason of a denial. The operation and the type of the resource are Kafka's names.
func DescribePermission(operation, resourceType, name string) string {
	return fmt.Sprintf("%s on %s %.200q", operation, resourceType, name)
}

// ParseAddress returns the IP address in host:port, or the zero Addr if there is none.
func ParseAddress(hostPort string) netip.Addr {
	address, _ := netip.ParseAddrPort(hostPort) // an in-process connection has no address
	return address.Addr().Unmap()
}
