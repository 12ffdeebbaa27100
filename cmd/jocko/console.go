package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/ops"
	"github.com/travisjeffery/jocko/internal/security/auth/certs"
	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
	"github.com/travisjeffery/jocko/internal/security/clientconfig"
	"github.com/travisjeffery/jocko/internal/security/hostcheck"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/console"
)

// consoleCommand holds the flags of jocko console.
type consoleCommand struct {
	conn                     connection
	registry                 schemaRegistryFlags
	oidc                     console.ProviderOptions
	oidcSecretFile           string
	listen, cert, key        string
	hosts                    []string
	readOnly, login, noLogin bool
	behindProxy              bool
}

func newConsole() *cobra.Command {
	var c consoleCommand
	cmd := &cobra.Command{
		Use:   "console",
		Short: "Serve the web console for any Kafka cluster",
		Long: `Serve the web console for any Kafka cluster until interrupted. A Jocko broker already serves it on
its admin port.

By default, the printed URL contains a random token, and a user with the token acts with this
command's credentials. With --login, each user logs in with their own SASL credentials instead, and
only the TLS settings are shared. With --no-login, everyone who can reach --listen acts with this
command's credentials.

An address other than loopback requires --login or --no-login and, if the cluster uses TLS,
--listen-cert or --behind-proxy.`,
		Example: `  jocko console --bootstrap kafka-1:9092
  jocko console --profile production --read-only
  jocko console --bootstrap kafka-1:9093 --tls-ca ca.pem --login --listen :8090 --listen-cert console.pem`,
		Args: maxArgs(0),
		RunE: c.run,
	}
	f := cmd.Flags()
	f.StringVar(&c.listen, "listen", "127.0.0.1:8090", "`host:port` to serve on")
	f.StringVar(&c.cert, "listen-cert", "", "serve HTTPS with the certificate, and optionally its key, in the PEM `FILE`")
	f.StringVar(&c.key, "listen-key", "", "PEM `FILE` with the private key of --listen-cert")
	f.StringSliceVar(&c.hosts, "allowed-hosts", nil, "host `names` that browsers may use, besides localhost and IP addresses")
	f.BoolVar(&c.readOnly, "read-only", false, "reject every change")
	f.BoolVar(&c.login, "login", false, "require users to log in with SASL")
	f.BoolVar(&c.noLogin, "no-login", false, "require neither a login nor a token, also from other hosts")
	f.BoolVar(&c.behindProxy, "behind-proxy", false, "serve other hosts without TLS, because a proxy terminates it")
	cmd.MarkFlagsMutuallyExclusive("login", "no-login")
	f.StringVar(&c.oidc.Issuer, "oidc-issuer", "", "with --login, offer single sign-on at the OpenID Connect provider `URL`")
	f.StringVar(&c.oidc.ClientID, "oidc-client-id", "", "the console's client `ID` at the provider")
	f.StringVar(&c.oidcSecretFile, "oidc-client-secret-file", "", "`FILE` with the client secret, unless the client is public")
	f.StringSliceVar(&c.oidc.Scopes, "oidc-scopes", []string{"openid"}, "`scopes` to request")
	f.StringArrayVar(&c.oidc.Parameters, "oidc-parameter", nil, "add `name=value` to requests to the provider; may be repeated")
	f.StringVar(&c.oidc.Truststore, "oidc-ca", "", "`FILE` with the CAs of the provider (default: the system's)")
	cmd.MarkFlagsRequiredTogether("oidc-issuer", "oidc-client-id")
	c.registry.register(cmd)
	c.conn.addFlags(cmd)
	_ = f.MarkHidden("timeout") // applies only to the first connection
	return cmd
}

func (c *consoleCommand) run(cmd *cobra.Command, _ []string) error {
	if _, _, err := net.SplitHostPort(c.listen); err != nil {
		return usagef("--listen %s: want host:port, such as 127.0.0.1:8090", c.listen)
	}
	if c.key != "" && c.cert == "" {
		return usagef("--listen-key requires --listen-cert")
	}
	if !console.IsLoopback(c.listen) && !c.login && !c.noLogin {
		return usagef("--listen %s is reachable from other hosts: add --login, or --no-login to give them this "+
			"command's access", c.listen)
	}
	opt, err := c.options(cmd)
	if err != nil {
		return err
	}
	if err := c.checkTLS(); err != nil {
		return err
	}
	handler := console.New(opt)
	defer handler.Close()
	scheme, serve := "http", ops.Options{
		Addr: c.listen, AddrName: "--listen", Listen: net.Listen, Ready: func() error { return nil }, Log: opt.Log,
		Mount: mountConsole(handler), Hosts: hostcheck.Rule{Hosts: opt.Hosts, Setting: opt.HostsSetting},
	}
	if c.cert != "" {
		files := config.Map{config.SSLKeystoreLocation.Name: c.cert, config.SSLKeyLocation.Name: c.key}
		pairs, err := certs.LoadKeystore(files, printWarnings(cmd))
		if err != nil {
			return fmt.Errorf("--listen-cert: %w", err)
		}
		scheme, serve.TLS = "https", &tls.Config{Certificates: pairs}
	}
	server, err := ops.Listen(serve)
	if err != nil {
		return errors.New(err.Error()) // unwrapped, it would be described as a failed connection to a broker
	}
	fmt.Fprintf(cmd.OutOrStdout(), "The console for %s is at %s\n", strings.Join(opt.Seeds(), ", "),
		console.URLWithToken(console.URL(scheme, server.Addr().String()), opt.Token))
	return server.Run(cmd.Context())
}

// checkTLS rejects flags with which passwords and records that the cluster encrypts would cross the network in plaintext.
// It must be called after options.
func (c *consoleCommand) checkTLS() error {
	if c.cert != "" || c.behindProxy || console.IsLoopback(c.listen) {
		return nil
	}
	protocol, err := clientconfig.ParseProtocol(c.conn.properties)
	if err == nil && protocol.UsesTLS() {
		return usagef("the cluster uses TLS, but --listen %s does not: add --listen-cert, or --behind-proxy if a "+
			"proxy terminates TLS", c.listen)
	}
	return err
}

// options returns the console's options. Without --login, it checks that the cluster accepts the credentials.
func (c *consoleCommand) options(cmd *cobra.Command) (opt console.Options, err error) {
	opt = console.Options{
		Seeds: c.conn.addresses, ReadOnly: c.readOnly, Hosts: append(c.hosts, c.listen), HostsSetting: "--allowed-hosts",
		Version: buildVersion().Version, Log: newServerLog(cmd.ErrOrStderr(), false, new(slog.LevelVar)),
		BehindProxy: c.behindProxy,
	}
	if !c.login && !c.noLogin { // other accounts on this host can reach loopback, and so can other hosts through a proxy
		opt.Token = rand.Text()
		opt.RejectProxied = "The console has no login, so it rejects requests from a proxy. Start it with --login or --no-login."
	}
	if c.login {
		if opt.Mechanisms, err = c.removeCredentials(); err != nil {
			return opt, err
		}
	} else if err := c.conn.admin(cmd.Context(), func(context.Context, client.Client) error { return nil }); err != nil {
		return opt, err
	}
	c.oidc.Warn = printWarnings(cmd)
	if opt.Provider, err = c.newProvider(opt.Mechanisms); err != nil {
		return opt, err
	}
	if opt.Client, err = c.conn.options(); err != nil {
		return opt, err
	}
	protocol, err := clientconfig.ParseProtocol(c.conn.properties)
	if err != nil {
		return opt, err
	}
	committed, err := clientconfig.ReadsCommitted(c.conn.properties)
	if err != nil {
		return opt, err
	}
	opt.ReadUncommitted = !committed
	opt.TLS = protocol.UsesTLS()
	if protocol.UsesSASL() {
		opt.ClientMechanism = clientconfig.MechanismName(c.conn.properties)
	}
	opt.Registry, err = c.registry.external(0)
	return opt, err
}

// newProvider returns the provider for single sign-on, or nil without --oidc-issuer.
func (c *consoleCommand) newProvider(mechanisms []string) (_ *console.Provider, err error) {
	switch {
	case c.oidc.Issuer == "":
		return nil, nil
	case !slices.Contains(mechanisms, sasl.OAuthBearer):
		return nil, usagef("--oidc-issuer requires --login, and no SASL mechanism other than OAUTHBEARER")
	case c.oidcSecretFile != "":
		if c.oidc.ClientSecret, err = readPasswordFile(c.oidcSecretFile, nil); err != nil {
			return nil, err
		}
	}
	provider, err := console.NewProvider(c.oidc)
	if err != nil {
		return nil, fmt.Errorf("single sign-on: %w", err)
	}
	return provider, nil
}

// removeCredentials loads the connection's properties without SASL, and returns the mechanisms to offer instead.
func (c *consoleCommand) removeCredentials() (mechanisms []string, err error) {
	if c.conn.security.user+c.conn.security.oauthTokenFile+c.conn.security.keytab != "" {
		return nil, usagef("--login cannot be combined with SASL credentials")
	}
	mechanism := c.conn.security.mechanism
	c.conn.security.mechanism = ""
	p, err := c.conn.loadProperties()
	if err != nil {
		return nil, err
	}
	protocol, err := clientconfig.ParseProtocol(p)
	p[clientconfig.SecurityProtocol] = config.ProtocolPlaintext.String()
	if protocol.UsesTLS() {
		p[clientconfig.SecurityProtocol] = config.ProtocolSSL.String()
	}
	c.conn.properties, mechanisms = p, []string{sasl.SCRAMSHA256, sasl.SCRAMSHA512, sasl.Plain, sasl.OAuthBearer}
	if mechanism = strings.ToUpper(cmp.Or(mechanism, p[clientconfig.SASLMechanism])); slices.Contains(mechanisms, mechanism) {
		mechanisms = []string{mechanism}
	} else if mechanism != "" {
		err = usagef("SASL mechanism %s: want one of %s", mechanism, strings.Join(mechanisms, ", "))
	}
	return mechanisms, err
}

// mountConsole returns the value of ops.Options.Mount that serves a console.
func mountConsole(h http.Handler) map[string]http.Handler {
	mount := make(map[string]http.Handler)
	for _, pattern := range console.Patterns {
		mount[pattern] = h
	}
	return mount
}
