package main

import (
	"cmp"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/base/textfile"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/security/auth/certs"
	"github.com/travisjeffery/jocko/internal/security/clientconfig"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newSecurity() *cobra.Command {
	return commandGroup("security", "Generate certificates, secrets and configs for a secure cluster",
		newSecurityInit(), newSecurityIssue())
}

const (
	defaultSecurityDir = "jocko-security"
	caCertificateFile  = "ca.pem"
	caKeyFile          = "ca.key"
	adminUser          = "admin"

	caValidity          = 10 * 365 * 24 * time.Hour
	certificateValidity = 2 * 365 * 24 * time.Hour
)

// securityInit holds the flags of security init.
type securityInit struct {
	dir, installDir, data, profile string
	dryRun                         bool
}

func newSecurityInit() *cobra.Command {
	var s securityInit
	cmd := &cobra.Command{
		Use:   "init HOST[:PORT]...",
		Short: "Generate everything that a cluster needs for TLS, SCRAM and ACLs",
		Long: `Generate the files for a cluster with one node at each address. The default port is 9092. Clients
connect with SASL_SSL, and only the user admin has access until it creates ACLs. Each node
writes audit.log in its log directory.

  ca.pem            the certificate that clients trust, valid for ten years
  ca.key            its key; only jocko security issue needs it
  admin.properties  client properties of the user admin, for jocko and Kafka's tools
  node-N/           server.properties, certificate (valid for two years) and secrets of node N

The paths in server.properties point into node-N. If you copy that directory to another host, give
its path there as --install-dir.`,
		Example: `  jocko security init localhost:9092 localhost:9192 localhost:9292 --profile local
  jocko security init kafka-1 kafka-2 kafka-3 --install-dir /etc/jocko --data /var/lib/jocko`,
		Args: requireArgs("HOST"),
		RunE: s.run,
	}
	f := cmd.Flags()
	f.StringVar(&s.dir, "dir", defaultSecurityDir, "write the files to a new `DIR`")
	f.StringVar(&s.installDir, "install-dir", "", "`DIR` to which each host's node-N directory will be copied")
	f.StringVar(&s.data, "data", "", "each node's log `DIR` (default: data in its directory)")
	f.StringVar(&s.profile, "profile", "", "also save the admin's settings as the current profile `NAME`")
	addDryRunFlag(cmd, &s.dryRun)
	return cmd
}

// nodeAddress is the address of a node's client listener.
type nodeAddress struct {
	host string
	port int
}

func (a nodeAddress) withOffset(ports int) string {
	return net.JoinHostPort(a.host, strconv.Itoa(a.port+ports))
}

func (a nodeAddress) isLoopback() bool {
	ip, err := netip.ParseAddr(a.host)
	return a.host == "localhost" || err == nil && ip.IsLoopback()
}

// serfPortOffset is the distance from a node's client port to its default Serf port.
const serfPortOffset = 7946 - 9092

func (s *securityInit) parseNodes(args []string) (nodes []nodeAddress, err error) {
	for _, arg := range args {
		n := nodeAddress{strings.Trim(arg, "[]"), 9092}
		if host, port, err := net.SplitHostPort(arg); err == nil {
			n.host = host
			n.port, _ = strconv.Atoi(port)
		}
		if ip, err := netip.ParseAddr(n.host); err != nil && !hostName.MatchString(n.host) || ip.IsUnspecified() ||
			n.port+serfPortOffset < 1 || n.port >= 65535 {
			return nil, usagef("%q: want the host name or address that clients connect to, and a port from %d to 65534",
				arg, 1-serfPortOffset)
		}
		for _, o := range nodes {
			switch {
			case o.isLoopback() != n.isLoopback():
				return nil, usagef("%s and %s cannot reach each other: only one is a loopback address", o.host, n.host)
			case o.host == n.host && max(o.port-n.port, n.port-o.port) < 2:
				return nil, usagef("%s: each node also uses the next port, so ports on one host must differ by at least 2", arg)
			case o.host == n.host && s.installDir+s.data != "":
				return nil, usagef("%s has several nodes, which cannot share --install-dir or --data", n.host)
			}
		}
		nodes = append(nodes, n)
	}
	return nodes, nil
}

func (s *securityInit) run(cmd *cobra.Command, args []string) error {
	nodes, err := s.parseNodes(args)
	if err != nil {
		return err
	}
	if s.profile != "" {
		if _, err := profilePath(s.profile); err != nil {
			return err
		}
		if slices.Contains(profileNames(), s.profile) {
			return fmt.Errorf("profile %s already exists: choose another name, or run `jocko profile delete`", s.profile)
		}
	}
	files, admin, err := s.generate(nodes)
	if err != nil {
		return err
	}
	if s.dryRun {
		return s.printPlan(cmd.OutOrStdout(), files)
	}
	if err := writeSecurityDir(s.dir, files); err != nil {
		return err
	}
	connect := " --command-config " + client.ShellQuote(filepath.Join(s.dir, "admin.properties"))
	if s.profile != "" {
		if err := saveProfile(s.profile, admin); err != nil {
			return err
		}
		if err := setCurrentProfile(s.profile); err != nil {
			return err
		}
		connect = ""
	}
	var text strings.Builder
	for i, n := range nodes {
		dir := filepath.Join(s.dir, nodeName(i))
		if s.installDir != "" {
			fmt.Fprintf(&text, "  copy %s to %s:%s, then there:", dir, n.host, s.installDir)
		}
		fmt.Fprintf(&text, "  jocko server %s\n", client.ShellQuote(filepath.Join(cmp.Or(s.installDir, dir), "server.properties")))
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "Wrote %s. Start the nodes:\n%sThen connect as %s:\n  jocko cluster describe%s\n",
		s.dir, text.String(), adminUser, connect)
	return err
}

// printPlan is the dry run of writing files, which are by relative path, and of saving the profile.
func (s *securityInit) printPlan(out io.Writer, files map[string][]byte) error {
	if err := checkNewFile(s.dir); err != nil {
		return explainExistingDir(s.dir, err)
	}
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(files)) {
		fmt.Fprintf(&text, "%s would be written\n", filepath.Join(s.dir, name))
	}
	if s.profile != "" {
		fmt.Fprintf(&text, "profile %s would be saved and used\n", s.profile)
	}
	_, err := io.WriteString(out, text.String())
	return err
}

// explainExistingDir returns err, which is from the creation of dir, or advice if that exists.
func explainExistingDir(dir string, err error) error {
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s already exists: choose another --dir, or add certificates with `jocko security issue`", dir)
	}
	return err
}

func nodeName(index int) string { return "node-" + strconv.Itoa(index+1) }

// generate returns the contents of the files by relative path, and the admin's client properties.
func (s *securityInit) generate(nodes []nodeAddress) (files map[string][]byte, admin config.Map, err error) {
	ca, err := certs.NewAuthority("Jocko CA "+rand.Text()[:8], caValidity)
	if err != nil {
		return nil, nil, err
	}
	password, secret, tokenKey := rand.Text(), rand.Text()+rand.Text(), rand.Text()+rand.Text()
	files = map[string][]byte{caCertificateFile: ca.Certificate, caKeyFile: ca.Key}
	var bootstrap []string
	for i, n := range nodes {
		pair, err := ca.Issue(nodeName(i), certificateValidity, withLoopbackNames(n.host)...)
		if err != nil {
			return nil, nil, err
		}
		dir, err := filepath.Abs(filepath.Join(s.dir, nodeName(i)))
		if err != nil {
			return nil, nil, err
		}
		server := s.serverProperties(nodes, i, cmp.Or(s.installDir, dir))
		server[config.TokenSecretKey.Name] = tokenKey
		for name, data := range map[string][]byte{
			"server.properties": config.FormatProperties(server), "keystore.pem": pair.Keystore(),
			"ca.pem": ca.Certificate, "cluster.secret": []byte(secret + "\n"), "admin.password": []byte(password + "\n"),
		} {
			files[filepath.Join(nodeName(i), name)] = data
		}
		bootstrap = append(bootstrap, n.withOffset(0))
	}
	admin = config.Map{
		clientconfig.BootstrapServers: strings.Join(bootstrap, ","), clientconfig.SecurityProtocol: config.ProtocolSASLSSL.String(),
		clientconfig.SASLMechanism: clientconfig.DefaultMechanism,
		"ssl.truststore.type":      "PEM", "ssl.truststore.certificates": string(ca.Certificate),
	}
	clientconfig.SetPassword(admin, adminUser, password, false)
	files["admin.properties"] = config.FormatProperties(admin)
	return files, admin, nil
}

// withLoopbackNames returns the hosts, with all usual names of the loopback interface if they include one.
func withLoopbackNames(hosts ...string) []string {
	if slices.ContainsFunc(hosts, func(host string) bool { return nodeAddress{host: host}.isLoopback() }) {
		hosts = append(hosts, "localhost", "127.0.0.1", "::1")
	}
	return slices.Compact(slices.Sorted(slices.Values(hosts)))
}

// serverProperties returns the configuration of a node whose files are in dir.
func (s *securityInit) serverProperties(nodes []nodeAddress, index int, dir string) config.Map {
	n := nodes[index]
	bind, adminPort := nodeAddress{"", n.port}, 9680
	if n.isLoopback() {
		bind.host = strings.Replace(n.host, "localhost", "127.0.0.1", 1)
	}
	var join []string
	for i, o := range nodes {
		join = append(join, o.withOffset(serfPortOffset))
		if i < index && (o.host == n.host || n.isLoopback()) {
			adminPort++
		}
	}
	data := cmp.Or(s.data, filepath.Join(dir, "data"))
	p := config.Map{
		"node.id":                      strconv.Itoa(index + 1),
		"listeners":                    "SASL_SSL://" + bind.withOffset(0),
		"advertised.listeners":         "SASL_SSL://" + n.withOffset(0),
		"admin.listener":               "127.0.0.1:" + strconv.Itoa(adminPort),
		"log.dirs":                     data,
		"audit.log.file":               filepath.Join(data, "audit.log"), // dir may be read-only
		"ssl.keystore.location":        filepath.Join(dir, "keystore.pem"),
		"ssl.truststore.location":      filepath.Join(dir, "ca.pem"), // the console connects to the other brokers
		"sasl.enabled.mechanisms":      "SCRAM-SHA-256,SCRAM-SHA-512",
		"sasl.bootstrap.password.file": filepath.Join(dir, "admin.password"),
		"authorizer.class.name":        config.StandardAuthorizer,
		"super.users":                  "User:" + adminUser,
	}
	if len(nodes) > 1 {
		p["cluster.join"], p["cluster.bootstrap.expect"] = strings.Join(join, ","), strconv.Itoa(len(nodes))
		p["cluster.secret.file"] = filepath.Join(dir, "cluster.secret")
	}
	return p
}

// writeSecurityDir creates a private directory with the given files. It never overwrites one, and leaves nothing behind
// on failure.
func writeSecurityDir(dir string, files map[string][]byte) error {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return explainExistingDir(dir, err)
	}
	for name, data := range files {
		path := filepath.Join(dir, name)
		if err := cmp.Or(os.MkdirAll(filepath.Dir(path), 0o700), writeSecretFile(path, data)); err != nil {
			return errors.Join(err, os.RemoveAll(dir))
		}
	}
	return nil
}

func newSecurityIssue() *cobra.Command {
	var dir, out string
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "issue NAME [HOST...]",
		Short: "Issue or renew a certificate with the generated CA",
		Long: `Write a PEM keystore with a new key and a certificate for CN=NAME, valid for two years.

A broker's certificate must list the hosts through which clients reach the broker. If you give no
HOST, the command copies the hosts from the keystore that --out replaces. If --out is a new file, the
certificate then has no hosts, so it works only for a client of a listener with mutual TLS.

A broker reloads its keystore when you replace the file on the broker's host.`,
		Example: `  jocko security issue node-1 --out jocko-security/node-1/keystore.pem
  jocko security issue alice --out alice.pem`,
		Args: requireArgs("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			certificate, certificateErr := textfile.Read(filepath.Join(dir, caCertificateFile))
			key, keyErr := textfile.Read(filepath.Join(dir, caKeyFile))
			if err := cmp.Or(certificateErr, keyErr); err != nil {
				return err
			}
			ca, err := certs.ParseAuthority(certs.KeyPair{Certificate: certificate, Key: key})
			if err != nil {
				return fmt.Errorf("%s: %w", dir, err)
			}
			hosts, err := replacedHosts(out)
			if err != nil {
				return err
			}
			if len(args) > 1 {
				hosts = withLoopbackNames(args[1:]...)
			}
			pair, err := ca.Issue(args[0], certificateValidity, hosts...)
			if err != nil {
				return err
			}
			if dryRun {
				if err := checkParent(out); err != nil {
					return err
				}
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s would be written, for the hosts: %s\n", out, orDash(strings.Join(hosts, ", ")))
				return err
			}
			if err := replaceSecretFile(out, pair.Keystore()); err != nil {
				return err
			}
			if len(hosts) == 0 {
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "Wrote %s for a client. It lists no hosts, so a broker cannot use it: "+
					"for a broker, add its hosts after the name.\n", out)
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "Wrote %s for a broker with the hosts %s.\n", out, strings.Join(hosts, ", "))
			return err
		},
	}
	cmd.Flags().StringVar(&dir, "dir", defaultSecurityDir, "`DIR` that jocko security init created")
	cmd.Flags().StringVar(&out, "out", "", "write the keystore to `FILE`, replacing it")
	addDryRunFlag(cmd, &dryRun)
	_ = cmd.MarkFlagRequired("out")
	return cmd
}

// replacedHosts returns the hosts in the certificate of an existing keystore. It fails if the file is something else,
// such as the CA's key, which must not be overwritten.
func replacedHosts(path string) (hosts []string, err error) {
	data, err := textfile.Read(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(data, data)
	if err != nil || pair.Leaf.IsCA {
		return nil, fmt.Errorf("%s exists and is not the PEM keystore of a broker or client", path)
	}
	for _, ip := range pair.Leaf.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return append(hosts, pair.Leaf.DNSNames...), nil
}

var hostName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)
