package node

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/base/textfile"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/security/auth/kerberos"
	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
)

// authentication is a node's SASL configuration.
type authentication struct {
	servers    map[string]*sasl.Server // by listener
	tokens     *sasl.Tokens            // nil if delegation tokens are disabled
	firstUsers []sasl.Upsertion
}

// loadSASL validates the configuration of the SASL listeners and reads their secrets and keys.
func (n *Node) loadSASL(ctx context.Context, comps *components) (err error) {
	n.sasl.servers = make(map[string]*sasl.Server)
	n.sasl.tokens = sasl.NewTokens(config.TokenSecretKey.In(n.static))
	passwords, replays := sasl.NewPasswords(), new(kerberos.ReplayCache)
	for _, e := range n.endpoints.Listen {
		if !e.Protocol.UsesSASL() {
			continue
		}
		s, err := sasl.NewServer(ctx, n.static, e.Name, sasl.Options{
			Tokens: n.sasl.tokens, Passwords: passwords, Replays: replays,
			Now: n.env.Now, Dial: n.env.Dial, ReadFile: textfile.Read, Logger: n.env.Logger,
		})
		if err != nil {
			return fmt.Errorf("listener %s: %w", e.Name, err)
		}
		n.sasl.servers[e.Name] = s
		if n.sasl.tokens != nil && s.Mechanism(sasl.GSSAPI) != nil {
			n.sasl.tokens.HasKerberosOwners = true
		}
		for _, mechanism := range s.Names() {
			n.metrics.Server.DeclareLogins(e.Name, mechanism)
		}
		comps.add("SASL on listener "+e.Name, s.Run, nil)
	}
	if len(n.sasl.servers) == 0 && config.SASLEnabledMechanisms.IsSet(n.static) && n.role != config.ControllerOnly {
		n.env.Logger.Warn("SASL is configured but no listener uses it; use SASL_SSL or SASL_PLAINTEXT in listeners")
	}
	n.sasl.firstUsers, err = loadFirstUsers(n.static, n.env.FirstUsers)
	return err
}

// loadFirstUsers returns the salted passwords of the bootstrap user and of others, for both SCRAM mechanisms.
func loadFirstUsers(cfg config.Lookup, others map[string]string) (credentials []sasl.Upsertion, err error) {
	passwords := make(map[string]string)
	maps.Copy(passwords, others)
	user, path := config.SASLBootstrapUser.In(cfg), config.SASLBootstrapPasswordFile.In(cfg)
	switch {
	case user == "":
		return nil, fmt.Errorf("%s is empty", config.SASLBootstrapUser.Name)
	case path == "" && user != config.SASLBootstrapUser.Default:
		return nil, fmt.Errorf("%s is set, but %s is not", config.SASLBootstrapUser.Name,
			config.SASLBootstrapPasswordFile.Name)
	case path != "":
		text, err := textfile.Read(path)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", config.SASLBootstrapPasswordFile.Name, err)
		}
		password := strings.TrimRight(string(text), "\r\n")
		if password == "" || strings.Contains(password, "\n") {
			return nil, fmt.Errorf("%s: %s must contain one line with the password",
				config.SASLBootstrapPasswordFile.Name, path)
		}
		passwords[user] = password
	}
	for _, user := range slices.Sorted(maps.Keys(passwords)) {
		for _, mechanism := range sasl.SCRAMTypes {
			u, err := sasl.SaltPassword(user, passwords[user], mechanism)
			if err != nil {
				return nil, err
			}
			credentials = append(credentials, u)
		}
	}
	return credentials, nil
}

// ensureFirstUsers creates the first SCRAM users if the cluster has none.
func (n *Node) ensureFirstUsers(ctx context.Context) error {
	if len(n.sasl.firstUsers) == 0 {
		if n.hasSCRAMListener() && !n.hasSCRAMUsers() {
			n.env.Logger.Warn("SCRAM is enabled but the cluster has no SCRAM user; set sasl.bootstrap.password.file")
		}
		return nil
	}
	return n.peers.retryStartupStep(ctx, n.createFirstUsers)
}

func (n *Node) createFirstUsers(ctx context.Context) error {
	if n.hasSCRAMUsers() {
		n.logMissingFirstUsers()
		return nil
	}
	created, err := n.controllerClient.CreateFirstUsers(ctx, n.sasl.firstUsers)
	if err != nil {
		return fmt.Errorf("creating the first SCRAM user: %w", err)
	}
	for _, u := range n.sasl.firstUsers {
		if created && u.Mechanism == sasl.SCRAMSHA256Type {
			n.env.Logger.Info("first SCRAM user created", "user", u.Name)
		}
	}
	return nil
}

// logMissingFirstUsers explains why a configured user cannot log in.
func (n *Node) logMissingFirstUsers() {
	for _, u := range n.sasl.firstUsers {
		if u.Mechanism == sasl.SCRAMSHA256Type && n.store.Image().SCRAMCredential(u.Name, u.Mechanism) == nil {
			n.env.Logger.Warn("first SCRAM user not created; the cluster has other users", "user", u.Name)
		}
	}
}

func (n *Node) hasSCRAMUsers() bool { return n.store.Image().SCRAMCredentialCount() > 0 }

func (n *Node) hasSCRAMListener() bool {
	for _, s := range n.sasl.servers {
		if s.Mechanism(sasl.SCRAMSHA256) != nil || s.Mechanism(sasl.SCRAMSHA512) != nil {
			return true
		}
	}
	return false
}
