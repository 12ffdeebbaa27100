package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// acceptMarker separates the secrets in cluster.secret. A line break alone does not, because a secret may contain one.
const acceptMarker = "\naccept:"

// The lengths of secrets on ports that other hosts can reach. Random letters and digits then have more than 70 and 100
// bits of entropy.
const (
	minSecretLength = 12
	// RecommendedSecretLength is the length below which a node warns.
	RecommendedSecretLength = 20
)

// ParseSecrets parses cluster.secret or the contents of cluster.secret.file. It returns the secret that this node uses,
// followed by the others that it accepts. It fails if the text is malformed or, unless the inter-node ports are on
// loopback, if any secret is weak. The error lacks a subject, and does not quote the text.
func (c *Cluster) ParseSecrets(text string) ([]string, error) {
	secrets := strings.Split("\n"+text, acceptMarker)
	for i := range secrets {
		secrets[i] = strings.TrimSpace(secrets[i])
	}
	switch {
	case len(secrets) == 1 && secrets[0] == "":
		return nil, errors.New("is empty")
	case slices.Contains(secrets, ""):
		return nil, errors.New(`must contain a secret, followed by lines of the form "accept: SECRET"`)
	case !c.isOnLoopback() && slices.ContainsFunc(secrets, isWeakSecret): // one that is only accepted gives the same access
		return nil, fmt.Errorf("has a secret that is too easy to guess for ports that other hosts can reach: use at "+
			"least %d random characters, as from `head -c 32 /dev/urandom | base64`. In a running cluster, rotate "+
			"the secret before upgrading", RecommendedSecretLength)
	}
	return secrets, nil
}

// HasShortSecret reports whether one of the secrets that ParseSecrets has accepted deserves a warning.
func (c *Cluster) HasShortSecret(secrets []string) bool {
	return !c.isOnLoopback() && slices.ContainsFunc(secrets, func(s string) bool { return len(s) < RecommendedSecretLength })
}

// isWeakSecret reports whether a secret is short, or mostly repeats itself. It cannot tell whether a long one is random.
func isWeakSecret(secret string) bool {
	const n, tolerated = 3, 2 // a random secret rarely repeats a trigram
	trigrams := make(map[string]bool)
	for i := range len(secret) - n + 1 {
		trigrams[secret[i:i+n]] = true
	}
	possible := min(len(secret), RecommendedSecretLength) - n + 1
	return len(secret) < minSecretLength || len(trigrams) < possible-tolerated
}
