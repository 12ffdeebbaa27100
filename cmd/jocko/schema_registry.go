package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/security/auth/certs"
	"github.com/travisjeffery/jocko/internal/security/clientconfig"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

const (
	registryEnv         = "JOCKO_SCHEMA_REGISTRY"
	registryPasswordEnv = "JOCKO_SCHEMA_REGISTRY_PASSWORD"

	// The client properties of Confluent's serializers.
	registryURL      = clientconfig.SchemaRegistryPrefix + "url"
	registryUserInfo = clientconfig.SchemaRegistryPrefix + "basic.auth.user.info"
	registrySSL      = clientconfig.SchemaRegistryPrefix + "ssl."
)

// schemaRegistryFlags holds the flags that select a schema registry.
type schemaRegistryFlags struct {
	cmd                *cobra.Command
	url                string
	user, passwordFile string
	ca, cert, key      string
}

// register adds the flags to cmd. If cmd also has the connection flags, their profile or properties file applies.
func (s *schemaRegistryFlags) register(cmd *cobra.Command) {
	s.cmd = cmd
	cmd.Flags().StringVar(&s.url, "schema-registry", "",
		"use the schema registry at `URL` instead of the cluster's own; see jocko help connection")
	_ = cmd.RegisterFlagCompletionFunc("schema-registry", cobra.NoFileCompletions)
	details := pflag.NewFlagSet("", pflag.ContinueOnError)
	s.addDetailFlags(details)
	details.VisitAll(func(flag *pflag.Flag) { flag.Hidden = true })
	cmd.Flags().AddFlagSet(details)
}

// addDetailFlags adds the flags that are listed in the connection help topic.
func (s *schemaRegistryFlags) addDetailFlags(f *pflag.FlagSet) {
	f.SortFlags = false
	f.StringVar(&s.user, "schema-registry-user", "", "authenticate as `USER`")
	f.StringVar(&s.passwordFile, "schema-registry-password-file", "", "`FILE` with the password")
	f.StringVar(&s.ca, "schema-registry-ca", "", "`FILE` with the trusted CAs (default: the system's)")
	f.StringVar(&s.cert, "schema-registry-cert", "", "`FILE` with the client certificate")
	f.StringVar(&s.key, "schema-registry-key", "", "`FILE` with the client's private key")
}

// external returns a client of the registry that the flags or the client properties name, or nil if they name none.
func (s *schemaRegistryFlags) external(timeout time.Duration) (*schemaregistry.Client, error) {
	p, err := s.loadProperties()
	if err != nil {
		return nil, err
	}
	return newExternalRegistry(p, timeout, printWarnings(s.cmd))
}

// use calls f with the external registry, which needs no broker, or else with the cluster's own.
func (s *schemaRegistryFlags) use(ctx context.Context, conn *connection, f func(*schemaregistry.Client) error) error {
	registry, err := s.external(conn.timeout)
	if err != nil {
		return err
	}
	if registry != nil {
		return f(registry)
	}
	return conn.adminWithoutDeadline(ctx, func(_ context.Context, adm client.Client) error {
		return f(schemaregistry.ForCluster(adm))
	})
}

// forCluster is like use for a command that is already connected.
func (s *schemaRegistryFlags) forCluster(adm client.Client) (*schemaregistry.Client, error) {
	registry, err := s.external(adm.Timeout())
	return cmp.Or(registry, schemaregistry.ForCluster(adm)), err
}

// isDisabled reports whether --schema-registry is given as empty, which turns decoding off.
func (s *schemaRegistryFlags) isDisabled() bool {
	return s.cmd.Flags().Changed("schema-registry") && s.url == ""
}

// newExternalRegistry returns a client for schema.registry.* properties, or nil if they have no URL. A timeout of 0
// selects the default.
func newExternalRegistry(p config.Map, timeout time.Duration, warn certs.Warn) (*schemaregistry.Client, error) {
	if p[registryURL] == "" {
		return nil, nil
	}
	c := schemaregistry.Config{URL: p[registryURL], Timeout: timeout}
	c.Username, c.Password, _ = strings.Cut(p[registryUserInfo], ":")
	ssl := make(config.Map)
	for name, value := range p {
		if name, ok := strings.CutPrefix(name, registrySSL); ok {
			ssl["ssl."+name] = value
		}
	}
	secure, err := certs.NewClient(ssl, warn)
	if err != nil {
		return nil, fmt.Errorf("schema registry: %w", err)
	}
	c.Transport = secure.Transport(nil)
	registry, err := schemaregistry.NewClient(c)
	if err != nil {
		return nil, &usageError{err}
	}
	return registry, nil
}

// loadProperties returns the schema.registry.* properties. The URL has the same precedence as the bootstrap address,
// and saved credentials apply only to the URL that they were saved with.
func (s *schemaRegistryFlags) loadProperties() (config.Map, error) {
	flag := func(name string) string {
		value, _ := s.cmd.Flags().GetString(name)
		return value
	}
	conn := connection{
		bootstrap: flag("bootstrap"), security: securityFlags{profile: flag("profile"), commandConfig: flag("command-config")},
	}
	if overrides := s.cmd.Flags().Lookup(overridesFlag); overrides != nil {
		conn.security.overrides = overrides.Value.(pflag.SliceValue).GetSlice()
	}
	saved, explicit, err := conn.loadSavedProperties()
	if err != nil {
		return nil, err
	}
	address := cmp.Or(os.Getenv(registryEnv), saved[registryURL])
	switch {
	case s.cmd.Flags().Changed("schema-registry"):
		address = s.url
	case explicit || slices.ContainsFunc(conn.security.overrides, setsRegistryURL):
		address = cmp.Or(saved[registryURL], address)
	}
	p := make(config.Map)
	if address == "" {
		if s.user+s.passwordFile+s.ca+s.cert+s.key != "" {
			return nil, usagef("--schema-registry is missing")
		}
		return p, nil
	}
	if sharesAddress(address, saved[registryURL]) || explicit && saved[registryURL] == "" {
		for name, value := range saved {
			if strings.HasPrefix(name, clientconfig.SchemaRegistryPrefix) {
				p[name] = value
			}
		}
	}
	p[registryURL] = address
	return p, s.apply(p)
}

// setsRegistryURL reports whether an argument of -X selects the registry.
func setsRegistryURL(override string) bool { return strings.HasPrefix(override, registryURL+"=") }

// apply overrides p with the credentials and TLS flags.
func (s *schemaRegistryFlags) apply(p config.Map) error {
	applyTLSFiles(p, registrySSL, s.ca, s.cert, s.key)
	if s.user == "" {
		if s.passwordFile != "" {
			return usagef("--schema-registry-user is missing")
		}
		return nil
	}
	password, err := readPassword(s.cmd, "schema-registry", s.user, s.passwordFile, registryPasswordEnv)
	p[registryUserInfo] = s.user + ":" + password
	return err
}
