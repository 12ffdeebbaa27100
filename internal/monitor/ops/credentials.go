package ops

import (
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"net/http"
	"strings"
)

// Credentials are the bearer tokens (RFC 6750) and basic credentials (RFC 7617) that may use the endpoint. They are
// immutable.
type Credentials struct {
	digests [][sha256.Size]byte // of equal length, so that comparison reveals nothing
}

// ParseCredentials parses a file in which each line is either user:password or a token without a colon. Blank lines
// and lines that start with # are ignored. There must be at least one entry. Errors do not quote the file.
func ParseCredentials(file []byte) (*Credentials, error) {
	c := new(Credentials)
	for i, line := range strings.Split(string(file), "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		scheme := "bearer "
		if user, password, ok := strings.Cut(line, ":"); ok {
			if user == "" || password == "" {
				return nil, fmt.Errorf("line %d has an empty user name or password", i+1)
			}
			scheme = "basic "
		}
		c.digests = append(c.digests, sha256.Sum256([]byte(scheme+line)))
	}
	if len(c.digests) == 0 {
		return nil, errors.New("contains no token and no user:password")
	}
	return c, nil
}

// Match reports whether the request's Authorization header holds one of the credentials.
func (c *Credentials) Match(r *http.Request) bool {
	var presented string
	if user, password, ok := r.BasicAuth(); ok {
		presented = "basic " + user + ":" + password
	} else if scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "bearer") {
		presented = "bearer " + token
	}
	digest, match := sha256.Sum256([]byte(presented)), 0
	for _, d := range c.digests {
		match |= subtle.ConstantTimeCompare(d[:], digest[:])
	}
	return match == 1
}
