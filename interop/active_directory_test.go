package interop

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/test/kerberostest"
	"github.com/travisjeffery/jocko/test/ports"
	"github.com/travisjeffery/jocko/test/tier"
)

// domainPassword is the password of every account in the domain.
const domainPassword = "Dummy-pass-123"

// domain is the KDC of Samba's domain controller for Active Directory, on loopback. It serves homeRealm.
type domain struct {
	*kdc
	sambaConfig string
}

func startDomain(t *testing.T) *domain {
	tier.Integration(t)
	tier.RequirePrograms(t, "samba", "samba-tool", "ktutil", "kinit", "kcat")
	if os.Getuid() != 0 {
		tier.Missing(t, "Samba's domain controller needs root")
	}
	d := &domain{kdc: &kdc{t: t, dir: t.TempDir(), service: kerberostest.NewService(t, "localhost")}}
	// Provisioning fills this file. If it were missing, Samba would start from the system's configuration.
	d.sambaConfig = filepath.Join(d.dir, "etc", "smb.conf")
	if err := errors.Join(os.Mkdir(filepath.Dir(d.sambaConfig), 0o700), os.WriteFile(d.sambaConfig, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	port := ports.Free(t)
	addr := fmt.Sprint("127.0.0.1:", port)
	d.configFile = writeTemp(t, fmt.Sprintf("[libdefaults]\n default_realm = %s\n dns_lookup_kdc = false\n[realms]\n %[1]s = {\n  kdc = %s\n }\n", homeRealm, addr))
	provision := []string{
		"domain", "provision", "--targetdir=" + d.dir, "--realm=" + homeRealm, "--domain=EXAMPLE", "--server-role=dc", "--dns-backend=NONE",
		"--adminpass=" + domainPassword, "--host-name=dc1", "--host-ip=127.0.0.1",
	}
	for _, option := range []string{
		"interfaces=127.0.0.1", "bind interfaces only=yes", "vfs objects=dfs_samba4 acl_xattr xattr_tdb",
		"xattr_tdb:file=" + filepath.Join(d.dir, "xattr.tdb"), "log file=" + filepath.Join(d.dir, "samba.log"), "pid directory=" + d.dir,
		"ncalrpc dir=" + filepath.Join(d.dir, "ncalrpc"),
	} {
		provision = append(provision, "--option="+option)
	}
	d.manage(provision...)
	// The brokers' account has its host name, a bootstrap alias, and a second service name.
	d.addAccount("broker", "kafka/localhost", "kafka/bootstrap.example.com", "streaming/localhost")
	d.manage("user", "rename", "broker", "--upn=kafka/localhost@"+homeRealm) // as ktpass does, because Kafka logs in with that name
	d.addAccount("web", "HTTP/localhost")
	d.addAccount("alice")
	d.addAccount("billing")
	d.service.Keytab = d.writeKeytab("broker", "kafka/localhost", "aes256").keytab
	d.start(d.command("samba", "--interactive", "--model=single", "--configfile="+d.sambaConfig, "--option=server services=kdc",
		fmt.Sprint("--option=krb5 port=", port), "--option=kpasswd port=0", "--option=kdc default domain supported enctypes=24"), addr)
	return d
}

func (d *domain) manage(args ...string) {
	d.t.Helper()
	output(d.t, d.command("samba-tool", append(args, "--configfile="+d.sambaConfig)...), "")
}

func (d *domain) addAccount(account string, serviceNames ...string) {
	d.manage("user", "create", account, domainPassword)
	for _, name := range serviceNames {
		d.manage("spn", "add", name, account)
	}
}

// writeKeytab writes an account's key of one strength under a name. Like many keytabs from ktpass, it has a wrong key version.
func (d *domain) writeKeytab(account, name, strength string) kerberosUser {
	u := kerberosUser{name, homeRealm, filepath.Join(d.t.TempDir(), "account.keytab")}
	output(d.t, d.command("ktutil"), fmt.Sprintf("addent -password -p %s -k 9 -e %s-cts-hmac-sha1-96 -s %s\n%s\nwkt %s\n",
		u.principal(), strength, homeRealm+account, domainPassword, u.keytab))
	return u
}

// TestKerberosWithActiveDirectory expects the same results from Apache Kafka and from Jocko, except for a deny in another letter case.
func TestKerberosWithActiveDirectory(t *testing.T) {
	d := startDomain(t)
	for _, kind := range []brokers.Kind{brokers.Kafka, brokers.Jocko} {
		t.Run(string(kind), func(t *testing.T) {
			b := startKerberosBroker(t, kind, d.kdc)
			b.addTopicFor("billing", "invoices")
			t.Run("clients", func(t *testing.T) { d.testClients(t, b) })
			t.Run("service names", func(t *testing.T) { d.testServiceNames(t, b) })
			t.Run("letter case", func(t *testing.T) { d.testLetterCase(t, b) })
		})
	}
}

func (b *kerberosBroker) listTopics(u kerberosUser, args ...string) (string, error) {
	return tryOutput(b.jocko(append([]string{"topic", "list", "--sasl-user", u.principal(), "--sasl-keytab", u.keytab}, args...)...), "")
}

func (d *domain) testClients(t *testing.T, b *kerberosBroker) {
	for _, strength := range []string{"aes256", "aes128"} { // The account has both keys, and the keytab only one.
		u := d.writeKeytab("billing", "billing", strength)
		contains(t, b.roundTripJava(t, u, "invoices", 1), "0")
		contains(t, fmt.Sprint(b.listTopics(u)), "invoices")
	}
	u := d.writeKeytab("billing", "billing", "aes256")
	contains(t, output(t, b.kcat(u, "-C", "-q", "-c", "1", "-t", "invoices"), ""), "0")

	afterKinit, kinit := b.jocko("topic", "list", "--sasl-mechanism", "GSSAPI"), d.command("kinit", "billing")
	kinit.Env = afterKinit.Env
	output(t, kinit, domainPassword+"\n")
	contains(t, output(t, afterKinit, ""), "invoices")
	contains(t, fmt.Sprint(b.listTopics(d.writeKeytab("web", "billing", "aes256"))), "the key in the keytab differs")
}

func (d *domain) testServiceNames(t *testing.T, b *kerberosBroker) {
	u := d.writeKeytab("billing", "billing", "aes256")
	// In this JVM, the brokers' address has the name of the alias.
	throughAlias := brokers.Java(b.ctx, javaClassPath(t), "RoundTrips", b.writeProperties(u), "invoices", "1", "0")
	throughAlias.Args = slices.Insert(throughAlias.Args, 1, d.javaOption(), "-Djdk.net.hosts.file="+writeTemp(t, "127.0.0.1 bootstrap.example.com"))
	contains(t, output(t, throughAlias, ""), "0")

	const secondName = "sasl.kerberos.service.name=streaming"
	contains(t, output(t, b.kcat(u, "-L", "-X", secondName), ""), "invoices")
	contains(t, fmt.Sprint(b.listTopics(u, "-X", secondName)), "invoices")
	contains(t, fmt.Sprint(b.listTopics(u, "-X", "sasl.kerberos.service.name=HTTP")), "SASL_AUTHENTICATION_FAILED")
}

func (d *domain) testLetterCase(t *testing.T, b *kerberosBroker) {
	b.check(b.adm.CreateACLs(b.ctx, kadm.NewACLs().Deny("User:alice").Topics("payroll").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpAll)))
	b.addTopicFor("*", "payroll")
	b.addTopicFor("alice", "notes")
	for name, want := range map[string]string{
		"alice": "notes",
		"Alice": map[brokers.Kind]string{brokers.Kafka: "payroll", brokers.Jocko: ""}[b.nodes[0].Kind],
	} {
		listed, err := b.listTopics(d.writeKeytab("alice", name, "aes256"))
		visible := slices.DeleteFunc([]string{"notes", "payroll"}, func(topic string) bool { return !strings.Contains(listed, topic) })
		if got := strings.Join(visible, " "); err != nil || got != want {
			t.Errorf("%s sees %q, want %q: %v", name, got, want, err)
		}
	}
}
