package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"

	"github.com/travisjeffery/jocko/internal/base/textfile"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
	"github.com/travisjeffery/jocko/internal/security/clientconfig"
)

const (
	profileEnv       = "JOCKO_PROFILE"
	commandConfigEnv = "JOCKO_COMMAND_CONFIG"
	passwordEnv      = "JOCKO_SASL_PASSWORD"
)

// overridesFlag is the long name of -X, which is the one in Kafka's tools (KIP-1147).
const overridesFlag = "command-property"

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
ssl.*, sasl.*, config.providers and, for reading records, isolation.level. --profile (or
$` + profileEnv + `) reads the same from a saved profile; see jocko profile. Without either, the
current profile applies.

-X key=value overrides one of these properties, as in kcat. It also accepts rpk's brokers, user,
pass, tls.enabled, tls.ca, tls.cert and tls.key, and rejects a property that has no effect. Other
users of the host can read a command line, so prefer a file for passwords. The flags above override
both the file and -X.

The address is the first of: --bootstrap, the bootstrap.servers of -X, --command-config or --profile,
$` + bootstrapEnv + `, the current profile's, and ` + defaultBootstrap + `. The current profile's
credentials are sent only to its own address.

The cluster's own schema registry is reached through the same connection. For an external one,
commands with --schema-registry (or $` + registryEnv + `) also accept:

` + registryFlags.FlagUsages() + `
Without a file, the password is $` + registryPasswordEnv + ` or is prompted for. The
properties are schema.registry.url, basic.auth.user.info and schema.registry.ssl.*. The URL has
the same precedence as the address, and saved credentials are sent only to the saved URL.`,
	}
}

// securityFlags holds the flags that select a client's TLS and SASL settings.
type securityFlags struct {
	profile, commandConfig        string
	overrides                     []string // -X, as key=value
	tls                           bool
	ca, cert, key                 string
	user, passwordFile, mechanism string
	delegationToken               bool
	oauthTokenFile                string
	keytab                        string
}

func (s *securityFlags) addFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&s.profile, "profile", "", "connect with the saved profile `NAME`")
	f.StringVar(&s.commandConfig, "command-config", "",
		"`FILE` with Kafka client properties; for TLS and SASL flags, see jocko help connection")
	f.StringArrayVarP(&s.overrides, overridesFlag, "X", nil, "set a client property as `key=value`; may be repeated")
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
	f.StringVar(&s.mechanism, "sasl-mechanism", "", "`NAME`: SCRAM-SHA-256 (default), SCRAM-SHA-512, PLAIN, or GSSAPI for the ticket of kinit")
	f.BoolVar(&s.delegationToken, "sasl-delegation-token", false, "the user and password are a delegation token's ID and HMAC")
	f.StringVar(&s.oauthTokenFile, "sasl-oauth-token-file", "", "use OAUTHBEARER with the access token in `FILE`")
	f.StringVar(&s.keytab, "sasl-keytab", "", "use GSSAPI with the keytab `FILE`; --sasl-user is the principal (preview)")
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

// loadSavedProperties is like loadProperties, but does not apply the TLS and SASL flags. explicit is true if the user
// selected a file or a profile, and false for the current profile or none.
func (c *connection) loadSavedProperties() (p config.Map, explicit bool, err error) {
	overrides, err := clientconfig.ParseOverrides(c.security.overrides)
	if err != nil {
		return nil, false, usagef("-X: %w", err)
	}
	for _, name := range []string{clientconfig.BootstrapServers, registryURL} { // an empty address would select the saved one
		if overrides.Has(name) && overrides.Get(name) == "" {
			return nil, false, usagef("-X: %s is empty, as from an unset variable", name)
		}
	}
	path, profile, explicit := c.security.selectSource()
	c.profile = profile
	raw, err := readProperties(path, profile)
	if err != nil {
		return nil, false, err
	}

	// An unresolvable reference is reported below, unless the profile turns out to be for another cluster.
	resolved, _ := clientconfig.ResolveProperties(raw)
	saved := cmp.Or(resolved[clientconfig.BootstrapServers], raw[clientconfig.BootstrapServers])
	given := cmp.Or(c.bootstrap, overrides.Get(clientconfig.BootstrapServers))
	address := cmp.Or(given, os.Getenv(bootstrapEnv))
	switch {
	case explicit:
		address = cmp.Or(given, saved, address)
	case address == "":
		address = saved
	case !sharesAddress(address, saved):
		raw = nil // the current profile is for another cluster
		c.profile = ""
	}

	if c.rawProperties, err = overrides.Apply(raw); err != nil {
		return nil, false, err
	}
	if p, err = clientconfig.ResolveProperties(c.rawProperties); err != nil {
		return nil, false, err
	}
	p[clientconfig.BootstrapServers] = cmp.Or(address, defaultBootstrap)
	return p, explicit, nil
}

func sharesAddress(a, b string) bool {
	return !slices.ContainsFunc(splitAddresses(a), func(addr string) bool { return !slices.Contains(splitAddresses(b), addr) })
}

// selectSource returns the properties file or the profile that applies. At most one of them is not "". explicit is false
// if that is the current profile, or if there is none.
func (s *securityFlags) selectSource() (path, profile string, explicit bool) {
	path, profile = s.commandConfig, s.profile
	if path == "" && profile == "" {
		path, profile = os.Getenv(commandConfigEnv), os.Getenv(profileEnv)
	}
	switch {
	case path != "":
		return path, "", true
	case profile != "":
		return "", profile, true
	}
	return "", currentProfile(), false
}

// readProperties reads a properties file or else a profile, without resolving it. Without either, it returns nil.
func readProperties(path, profile string) (config.Map, error) {
	switch {
	case path != "":
		return clientconfig.ReadRawProperties(path)
	case profile != "":
		return readProfile(profile)
	}
	return nil, nil
}

// apply overrides p with the flags. cmd is used for a password prompt, and may be nil.
func (s *securityFlags) apply(cmd *cobra.Command, p config.Map) error {
	protocol, err := clientconfig.ParseProtocol(p)
	if err != nil {
		return err
	}
	useKerberos := s.keytab != "" || strings.EqualFold(s.mechanism, sasl.GSSAPI)
	useTLS, useSASL := s.tls || s.ca+s.cert+s.key != "", useKerberos || s.user+s.oauthTokenFile != ""
	if useTLS || useSASL {
		clientconfig.SetProtocol(p, useTLS || protocol.UsesTLS(), useSASL || protocol.UsesSASL())
	}
	applyTLSFiles(p, "ssl.", s.ca, s.cert, s.key)
	if s.mechanism != "" {
		p[clientconfig.SASLMechanism] = strings.ToUpper(s.mechanism)
	}
	switch {
	case useKerberos:
		return s.applyKerberos(p)
	case s.user != "" && s.oauthTokenFile != "":
		return usagef("--sasl-user and --sasl-oauth-token-file cannot be used together")
	case s.user == "" && (s.passwordFile != "" || s.delegationToken):
		return usagef("--sasl-user is missing")
	case s.oauthTokenFile != "":
		path, err := filepath.Abs(s.oauthTokenFile)
		p[clientconfig.SASLMechanism], p[clientconfig.OAuthTokenEndpoint] = sasl.OAuthBearer, "file:"+path
		return err
	case s.user != "":
		password, err := readPassword(cmd, "sasl", s.user, s.passwordFile, passwordEnv)
		if saved := p[clientconfig.SASLMechanism]; saved == "" || clientconfig.MechanismName(p) == sasl.GSSAPI { // GSSAPI takes no password
			p[clientconfig.SASLMechanism] = clientconfig.DefaultMechanism
		}
		clientconfig.SetPassword(p, s.user, password, s.delegationToken)
		return err
	case s.mechanism != "" && !protocol.UsesSASL():
		return usagef("--sasl-user is missing")
	}
	return nil
}

// applyKerberos makes p log in with the keytab of the flags or, without one, with the Kerberos settings that p already has.
func (s *securityFlags) applyKerberos(p config.Map) error {
	switch {
	case s.mechanism != "" && !strings.EqualFold(s.mechanism, sasl.GSSAPI):
		return usagef("--sasl-keytab is for the mechanism GSSAPI, and not for %s", s.mechanism)
	case s.passwordFile != "" || s.oauthTokenFile != "" || s.delegationToken:
		return usagef("GSSAPI takes neither a password nor a token: run kinit, or use --sasl-keytab")
	case s.keytab != "" && s.user == "":
		return usagef("--sasl-keytab needs the Kerberos principal in --sasl-user")
	}
	p[clientconfig.SASLMechanism] = sasl.GSSAPI
	clientconfig.UseTicketCache(p) // instead of a saved password, or the JAAS file in KAFKA_OPTS; a keytab takes precedence
	if s.keytab != "" {
		p[clientconfig.KerberosKeytab] = s.keytab
	}
	if s.user != "" {
		p[clientconfig.KerberosPrincipal] = s.user
	}
	return nil
}

// applyTLSFiles replaces the TLS properties that start with prefix with the given PEM files, which may be "".
func applyTLSFiles(p config.Map, prefix, ca, cert, key string) {
	if ca != "" {
		clientconfig.DeleteProperties(p, prefix+"truststore.")
		p[prefix+"truststore.location"], p[prefix+"truststore.type"] = ca, "PEM"
	}
	if cert != "" {
		clientconfig.DeleteProperties(p, prefix+"key")
		p[prefix+"keystore.location"], p[prefix+"keystore.type"] = cert, "PEM"
	}
	if key != "" {
		p[prefix+"key.location"] = key
	}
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
		text, err = textfile.Decode(io.ReadAll(stdin))
	} else {
		text, err = textfile.Read(path)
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

// checkNewFile is the dry run of creating a file or a directory. It fails if that exists, or if its parent does not.
func checkNewFile(path string) error {
	if _, err := os.Lstat(path); err == nil {
		return &fs.PathError{Op: "create", Path: path, Err: fs.ErrExist}
	}
	return checkParent(path)
}

// checkParent returns an error unless the parent of path is a directory.
func checkParent(path string) error {
	// The suffix makes a parent that is a file an error.
	_, err := os.Stat(filepath.Dir(filepath.Clean(path)) + string(filepath.Separator))
	return err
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
		if strings.HasSuffix(name, ".location") || name == clientconfig.KerberosKeytab || name == clientconfig.KerberosConfigFile {
			if p[name], err = makeAbsolute(path); err != nil {
				return nil, err
			}
		}
	}
	// A keytab's name that has a type, as in FILE:/path, stays as it is.
	if jaas, _ := sasl.ParseJAAS(p[clientconfig.SASLJAASConfig]); jaas.Options["keyTab"] != "" && !strings.Contains(jaas.Options["keyTab"], ":") {
		if jaas.Options["keyTab"], err = makeAbsolute(jaas.Options["keyTab"]); err != nil {
			return nil, err
		}
		p[clientconfig.SASLJAASConfig] = jaas.Format()
	}
	return config.FormatProperties(p), nil
}

// makeAbsolute returns the absolute form of a path, unless the path is empty or has a reference to a config provider.
func makeAbsolute(path string) (string, error) {
	if path == "" || config.Reference.MatchString(path) {
		return path, nil
	}
	return filepath.Abs(path)
}
