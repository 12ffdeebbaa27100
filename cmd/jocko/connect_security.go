package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"

	"github.com/travisjeffery/jocko/internal/auth/sasl"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

const (
	profileEnv       = "JOCKO_PROFILE"
	commandConfigEnv = "JOCKO_COMMAND_CONFIG"
	passwordEnv      = "JOCKO_SASL_PASSWORD"
)

func newConnectionHelp() *cobra.Command {
	var s securityFlags
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	s.addDetailFlags(flags)
	registryFlags := pflag.NewFlagSet("", pflag.ContinueOnError)
	new(schemaRegistryFlags).addDetailFlags(registryFlags)
	return &cobra.Command{
		Use: "connection", Short: "TLS and SASL flags, client property files and profiles",
		Long: `Every command that connects to a cluster accepts these flags:

` + flags.FlagUsages() + `
--command-config (or $` + commandConfigEnv + `) reads Kafka's client properties from a file, with
the names of the Java client or of librdkafka: bootstrap.servers, client.id, security.protocol,
ssl.*, sasl.* and config.providers. --profile (or $` + profileEnv + `) reads the same from a saved
profile; see jocko profile. Without either, the current profile applies. Flags override the
properties.

The address is the first of: --bootstrap, the bootstrap.servers of --command-config or --profile,
$` + bootstrapEnv + `, the current profile's, and ` + defaultBootstrap + `. The current profile's
credentials are sent only to its own address.

Commands with --schema-registry (or $` + registryEnv + `) also accept:

` + registryFlags.FlagUsages() + `
Without a file, the password is $` + registryPasswordEnv + ` or is prompted for. The
properties are schema.registry.url, basic.auth.user.info and schema.registry.ssl.*. The URL has
the same precedence as the address, and saved credentials are sent only to the saved URL.`,
	}
}

// securityFlags holds the flags that select a client's TLS and SASL settings.
type securityFlags struct {
	profile, commandConfig        string
	tls                           bool
	ca, cert, key                 string
	user, passwordFile, mechanism string
	delegationToken               bool
	oauthTokenFile                string
}

func (s *securityFlags) addFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&s.profile, "profile", "", "connect with the saved profile `NAME`")
	f.StringVar(&s.commandConfig, "command-config", "",
		"`FILE` with Kafka client properties; for TLS and SASL flags, see jocko help connection")
	cmd.MarkFlagsMutuallyExclusive("profile", "command-config")
	_ = cmd.RegisterFlagCompletionFunc("profile", completeProfiles)
	details := pflag.NewFlagSet("", pflag.ContinueOnError)
	s.addDetailFlags(details)
	details.VisitAll(func(flag *pflag.Flag) { flag.Hidden = true })
	f.AddFlagSet(details)
}

// addDetailFlags adds the flags that are listed in the connection help topic instead of in every command's help.
func (s *securityFlags) addDetailFlags(f *pflag.FlagSet) {
	f.SortFlags = false
	f.BoolVar(&s.tls, "tls", false, "use TLS; implied by the other --tls flags")
	f.StringVar(&s.ca, "tls-ca", "", "`FILE` with the trusted CAs (default: the system's)")
	f.StringVar(&s.cert, "tls-cert", "", "`FILE` with the client certificate, and optionally its key")
	f.StringVar(&s.key, "tls-key", "", "`FILE` with the client's private key")
	f.StringVar(&s.user, "sasl-user", "", "authenticate as `USER`")
	f.StringVar(&s.passwordFile, "sasl-password-file", "", "`FILE` with the password (default: $"+passwordEnv+" or a prompt)")
	f.StringVar(&s.mechanism, "sasl-mechanism", "", "`NAME`: SCRAM-SHA-256 (default), SCRAM-SHA-512 or PLAIN")
	f.BoolVar(&s.delegationToken, "sasl-delegation-token", false, "the user and password are a delegation token's ID and HMAC")
	f.StringVar(&s.oauthTokenFile, "sasl-oauth-token-file", "", "use OAUTHBEARER with the access token in `FILE`")
}

// loadProperties returns the client properties from the connection's file or profile, its flags and the environment.
// bootstrap.servers is always set.
func (c *connection) loadProperties() (config.Map, error) {
	p, _, err := c.loadSavedProperties()
	if err != nil {
		return nil, err
	}
	return p, c.security.apply(c.cmd, p)
}

// loadSavedProperties is like loadProperties, but does not apply the TLS and SASL flags. For explicit, see readFile.
func (c *connection) loadSavedProperties() (p config.Map, explicit bool, err error) {
	if c.rawProperties, explicit, err = c.security.readFile(); err != nil {
		return nil, false, err
	}
	p, err = client.ResolveProperties(c.rawProperties)
	address := cmp.Or(c.bootstrap, os.Getenv(bootstrapEnv))
	switch saved := cmp.Or(p[client.BootstrapServers], c.rawProperties[client.BootstrapServers]); {
	case explicit:
		address = cmp.Or(c.bootstrap, saved, address)
	case address == "":
		address = saved
	case !sharesAddress(address, saved):
		c.rawProperties = nil // the current profile is for another cluster
		return config.Map{client.BootstrapServers: address}, false, nil
	}
	if err != nil {
		return nil, false, err
	}
	p[client.BootstrapServers] = cmp.Or(address, defaultBootstrap)
	return p, explicit, nil
}

func sharesAddress(a, b string) bool {
	return !slices.ContainsFunc(splitAddresses(a), func(addr string) bool { return !slices.Contains(splitAddresses(b), addr) })
}

// readFile reads the selected properties file or profile, without resolving it. explicit is false if that is the
// current profile, or if there is none.
func (s *securityFlags) readFile() (p config.Map, explicit bool, err error) {
	path, profile := s.commandConfig, s.profile
	if path == "" && profile == "" {
		path, profile = os.Getenv(commandConfigEnv), os.Getenv(profileEnv)
	}
	if path != "" {
		p, err = client.ReadRawProperties(path)
		return p, true, err
	}
	explicit = profile != ""
	if profile = cmp.Or(profile, currentProfile()); profile == "" {
		return make(config.Map), false, nil
	}
	p, err = readProfile(profile)
	return p, explicit, err
}

// apply overrides p with the flags. cmd is used for a password prompt, and may be nil.
func (s *securityFlags) apply(cmd *cobra.Command, p config.Map) error {
	protocol, err := client.ParseProtocol(p)
	if err != nil {
		return err
	}
	useTLS, useSASL := s.tls || s.ca+s.cert+s.key != "", s.user+s.oauthTokenFile != ""
	if useTLS || useSASL {
		p[client.SecurityProtocol] = securityProtocol(useTLS || protocol.UsesTLS(), useSASL || protocol.UsesSASL()).String()
	}
	applyTLSFiles(p, "ssl.", s.ca, s.cert, s.key)
	if s.mechanism != "" {
		p[client.SASLMechanism] = strings.ToUpper(s.mechanism)
	}
	switch {
	case s.user != "" && s.oauthTokenFile != "":
		return usagef("--sasl-user and --sasl-oauth-token-file cannot be used together")
	case s.user == "" && (s.passwordFile != "" || s.delegationToken):
		return usagef("--sasl-user is missing")
	case s.oauthTokenFile != "":
		path, err := filepath.Abs(s.oauthTokenFile)
		p[client.SASLMechanism], p[client.OAuthTokenEndpoint] = sasl.OAuthBearer, "file:"+path
		return err
	case s.user != "":
		password, err := readPassword(cmd, "sasl", s.user, s.passwordFile, passwordEnv)
		p[client.SASLMechanism] = cmp.Or(p[client.SASLMechanism], client.DefaultMechanism)
		client.SetPassword(p, s.user, password, s.delegationToken)
		return err
	case s.mechanism != "" && !protocol.UsesSASL():
		return usagef("--sasl-user is missing")
	}
	return nil
}

// applyTLSFiles replaces the TLS properties that start with prefix with the given PEM files, which may be "".
func applyTLSFiles(p config.Map, prefix, ca, cert, key string) {
	if ca != "" {
		deleteProperties(p, prefix+"truststore.")
		p[prefix+"truststore.location"], p[prefix+"truststore.type"] = ca, "PEM"
	}
	if cert != "" {
		deleteProperties(p, prefix+"key")
		p[prefix+"keystore.location"], p[prefix+"keystore.type"] = cert, "PEM"
	}
	if key != "" {
		p[prefix+"key.location"] = key
	}
}

func securityProtocol(useTLS, useSASL bool) config.SecurityProtocol {
	switch {
	case useTLS && useSASL:
		return config.ProtocolSASLSSL
	case useTLS:
		return config.ProtocolSSL
	}
	return config.ProtocolSASLPlaintext
}

func deleteProperties(p config.Map, prefix string) {
	maps.DeleteFunc(p, func(name, _ string) bool { return strings.HasPrefix(name, prefix) })
}

// readPassword returns the password for the flag --PREFIX-user from a file, a variable or a prompt. cmd may be nil.
func readPassword(cmd *cobra.Command, prefix, user, file, variable string) (string, error) {
	switch {
	case file != "":
		return readPasswordFile(file, nil)
	case os.Getenv(variable) != "":
		return os.Getenv(variable), nil
	case cmd == nil || !term.IsTerminal(int(os.Stdin.Fd())):
		return "", usagef("--%[1]s-user needs --%[1]s-password-file or $%[2]s", prefix, variable)
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "Password for %s: ", user)
	password, err := term.ReadPassword(int(os.Stdin.Fd()))
	fmt.Fprintln(cmd.ErrOrStderr())
	return string(password), err
}

// readPasswordFile returns a file's contents without the final line break. If stdin is not nil, the path "-" reads it.
func readPasswordFile(path string, stdin io.Reader) (string, error) {
	var text []byte
	var err error
	if path == "-" && stdin != nil {
		text, err = io.ReadAll(stdin)
	} else {
		text, err = os.ReadFile(path)
	}
	password := strings.TrimRight(string(text), "\r\n")
	if err == nil && password == "" {
		err = errors.New("the password in " + path + " is empty")
	}
	return password, err
}

// writeSecretFile creates a file that only its owner can read. It fails if the file exists.
func writeSecretFile(path string, data []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Close())
}

// replaceSecretFile atomically creates or replaces a file that only its owner can read.
func replaceSecretFile(path string, data []byte) error {
	f, err := os.CreateTemp(filepath.Dir(path), ".jocko-*")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	_, err = f.Write(data)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}

// encodeClientProperties returns p as a properties file that works in any directory.
func encodeClientProperties(p config.Map) (text []byte, err error) {
	p = maps.Clone(p)
	for name, path := range p {
		if strings.HasSuffix(name, ".location") && path != "" && !config.Reference.MatchString(path) {
			if p[name], err = filepath.Abs(path); err != nil {
				return nil, err
			}
		}
	}
	return config.FormatProperties(p), nil
}
