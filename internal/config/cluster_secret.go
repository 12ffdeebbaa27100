package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// acceptMarker separates the secrets in cluster.secret. A line break alone does not, because a secret may contain one.
const acceptMarker = "\naccept:"

// minSecretLength is the length at which random letters and digits have more than 100 bits of entropy.
const minSecretLength = 20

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
			"the secret before upgrading", minSecretLength)
	}
	return secrets, nil
}

// isWeakSecret reports whether a secret is short, or mostly repeats itself. It cannot tell whether a long one is random.
func isWeakSecret(secret string) bool {
	const n, tolerated = 3, 4 // a random secret rarely repeats a trigram
	trigrams := make(map[string]bool)
	for i := range len(secret) - n + 1 {
		trigrams[secret[i:i+n]] = true
	}
	return len(secret) < minSecretLength || len(trigrams) < minSecretLength-tolerated
}
