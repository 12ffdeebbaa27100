package node

import (
	"errors"
	"fmt"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/serf"
	"github.com/travisjeffery/jocko/internal/config"
)

// loadSecrets reads the cluster's shared secrets. There is a single empty one if none is set, which is allowed only on
// loopback addresses.
func (p *peers) loadSecrets() (err error) {
	if path := config.ClusterSecretFile.In(p.n.static); path != "" {
		p.secretFile = &secretFile{
			key: config.ClusterSecretFile.Name, path: path, fs: p.n.env.FS, log: p.n.env.Logger,
			apply: func(contents []byte) (err error) {
				p.secrets, err = p.parseSecrets(string(contents))
				return err
			},
		}
		return p.secretFile.load()
	}
	p.secrets = []string{""}
	if text := config.ClusterSecret.In(p.n.static); text != "" {
		if p.secrets, err = p.parseSecrets(text); err != nil {
			return fmt.Errorf("%s %w", config.ClusterSecret.Name, err)
		}
	}
	return nil
}

// parseSecrets is config.Cluster.ParseSecrets with a warning for a short secret.
func (p *peers) parseSecrets(text string) ([]string, error) {
	secrets, err := p.conf.ParseSecrets(text)
	if p.conf.HasShortSecret(secrets) {
		p.n.env.Logger.Warn("cluster secret is short", "recommended_length", config.RecommendedSecretLength)
	}
	return secrets, err
}

// watchSecrets reloads cluster.secret.file. The transport and gossip must exist.
func (p *peers) watchSecrets(comps *components) {
	if p.secretFile != nil {
		p.secretFile.apply = p.rotateSecrets
		comps.add("cluster secret", poll(nil, p.secretFile.reload), nil)
	}
}

// rotateSecrets applies new contents of cluster.secret.file. It rejects a change that would disconnect this node from
// the nodes that have not seen it yet.
func (p *peers) rotateSecrets(contents []byte) error {
	next, err := p.parseSecrets(string(contents))
	switch {
	case err != nil:
		return err
	case !slices.Contains(p.secrets, next[0]):
		return errors.New(`the new secret must first be added on an "accept:" line`)
	case !slices.Contains(next, p.secrets[0]):
		return errors.New(`the previous secret must stay on an "accept:" line until all nodes use the new one`)
	}
	if err := p.serf.SetKeys(gossipKeys(next)); err != nil {
		return err
	}
	if p.derived != nil {
		if err := p.derived.Set(next...); err != nil {
			return err
		}
		p.transport.CloseUntrusted(p.derived.Issued)
	}
	p.secrets = next
	return nil
}

// gossipKeys returns the keys derived from the secrets, or nil if there is no secret.
func gossipKeys(secrets []string) (keys [][]byte) {
	for _, secret := range secrets {
		if key := serf.Key([]byte(secret)); key != nil {
			keys = append(keys, key)
		}
	}
	return keys
}
