package sasl

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/travisjeffery/jocko/internal/base/redact"
	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/config"
)

const (
	// minRefreshInterval limits the downloads that tokens with unknown key IDs can cause. It is also the interval
	// between retries during an outage.
	minRefreshInterval = 10 * time.Second
	jwksTimeout        = 10 * time.Second
	maxJWKSBytes       = 1 << 20
	maxReportedKeys    = 100
	maxRedirects       = 5
)

// keySet caches an identity provider's public keys (RFC 7517). If a refresh fails, the previous keys stay in use.
type keySet struct {
	Options
	url      *url.URL
	client   *http.Client
	interval time.Duration

	keys     atomic.Pointer[[]jose.JSONWebKey]
	failure  atomic.Pointer[error] // of the last refresh; nil before the first
	requests chan chan struct{}    // refresh requests; run closes each when it has been processed
	skipped  []string              // what the last refresh skipped, and why
}

// loadKeySet downloads the JWKS. As in Kafka, it retries with exponential backoff until the backoffs add up to
// their configured maximum.
func loadKeySet(ctx context.Context, cfg config.Scoped, transport http.RoundTripper, o Options) (*keySet, error) {
	u, err := url.Parse(config.OAuthJWKSEndpointURL.In(cfg))
	if err != nil || !slices.Contains([]string{"https", "http", "file"}, u.Scheme) || u.User != nil {
		return nil, errors.New("must be an https, http or file URL without credentials")
	}
	s := &keySet{
		Options: o, url: u, interval: max(config.OAuthJWKSRefreshMs.In(cfg), time.Second),
		requests: make(chan chan struct{}),
		client: &http.Client{
			Transport: transport,
			Timeout:   jwksTimeout,
			CheckRedirect: func(next *http.Request, via []*http.Request) error {
				if len(via) > maxRedirects || via[len(via)-1].URL.Scheme == "https" && next.URL.Scheme != "https" {
					return errors.New("too many redirects, or a redirect from https to http")
				}
				return nil
			},
		},
	}
	remaining := config.OAuthJWKSRetryBackoffMaxMs.In(cfg)
	backoff := timing.Backoff{Min: max(config.OAuthJWKSRetryBackoffMs.In(cfg), time.Millisecond), Max: remaining}
	var delay time.Duration
	for {
		if err = s.refresh(ctx); err == nil {
			return s, nil
		}
		if remaining <= 0 || u.Scheme == "file" {
			return nil, err
		}
		delay = backoff.Next(delay)
		select {
		case <-time.After(min(delay, remaining)):
			remaining -= delay
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// run refreshes the keys periodically and on request, until ctx is done.
func (s *keySet) run(ctx context.Context) {
	periodic := time.NewTimer(s.interval)
	defer periodic.Stop()
	var last time.Time // end of the last refresh
	for {
		done := make(chan struct{})
		select {
		case <-ctx.Done():
			return
		case <-periodic.C:
		case done = <-s.requests:
			if time.Since(last) < minRefreshInterval {
				close(done)
				continue
			}
		}
		next := s.interval
		err := s.refresh(ctx)
		s.failure.Store(&err)
		if err != nil && ctx.Err() == nil {
			s.Logger.Warn("JWKS refresh failed; keeping the previous keys", "url", redact.Text(s.url.String()),
				"error", redact.Error(err))
			next = min(next, minRefreshInterval)
		}
		last = time.Now()
		periodic.Reset(next)
		close(done)
	}
}

// find returns the keys that may have signed a token. If there are none, the provider may have rotated its keys, so
// find waits for a rate-limited refresh.
func (s *keySet) find(ctx context.Context, keyID, algorithm string) []any {
	if keys := s.findCached(keyID, algorithm); len(keys) > 0 {
		return keys
	}
	done := make(chan struct{})
	select {
	case s.requests <- done:
		select {
		case <-done:
		case <-ctx.Done():
		}
	case <-ctx.Done():
	}
	return s.findCached(keyID, algorithm)
}

// maxCandidateKeys limits the signature checks for a token without a key ID.
const maxCandidateKeys = 8

func (s *keySet) findCached(keyID, algorithm string) (keys []any) {
	for _, k := range *s.keys.Load() {
		if (keyID == "" || k.KeyID == keyID) && (k.Algorithm == "" || k.Algorithm == algorithm) {
			keys = append(keys, k.Key)
		}
	}
	return keys[:min(len(keys), maxCandidateKeys)]
}

// refresh replaces the keys. It skips those that are not public signature keys, and logs each of them once.
func (s *keySet) refresh(ctx context.Context) error {
	text, err := s.download(ctx)
	if err != nil {
		return err
	}
	var set struct{ Keys []json.RawMessage }
	if json.Unmarshal(text, &set) != nil {
		return errors.New("document is not a JWKS")
	}
	var keys []jose.JSONWebKey
	var skipped []string
	for i, raw := range set.Keys {
		key, err := parseJWK(raw)
		if err == nil {
			keys = append(keys, key)
			continue
		}
		reason := fmt.Sprintf("key %d with kid %.200q: %.200s", i+1, key.KeyID, err)
		if len(skipped) == maxReportedKeys {
			continue
		}
		if !slices.Contains(s.skipped, reason) {
			s.Logger.Warn("JWKS key skipped; tokens signed with it are rejected", "url", redact.Text(s.url.String()), "reason", reason)
		}
		skipped = append(skipped, reason)
	}
	s.skipped = skipped
	if len(keys) == 0 {
		return errors.New(strings.Join(append([]string{"JWKS has no public signature key"}, skipped...), "; "))
	}
	s.keys.Store(&keys)
	return nil
}

func (s *keySet) download(ctx context.Context) ([]byte, error) {
	if s.url.Scheme == "file" {
		return s.ReadFile(cmp.Or(s.url.Path, s.url.Opaque))
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.url.String(), nil)
	if err != nil {
		return nil, err
	}
	resp, err := s.client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("endpoint returned HTTP status %d", resp.StatusCode)
	}
	return io.ReadAll(io.LimitReader(resp.Body, maxJWKSBytes))
}
