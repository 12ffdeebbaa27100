package interop

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/test/kerberostest"
	"github.com/travisjeffery/jocko/test/ports"
	"github.com/travisjeffery/jocko/test/tier"
)

// The brokers are in homeRealm, whose KDC accepts the users of partnerRealm and guestRealm. The brokers' rules give no name to the
// users of guestRealm. partnerRealm trusts distantRealm, whose users thus reach the brokers through two trusts. So do
// the users of farRealm, but only the clients' and the brokers' krb5.conf has their path.
const (
	homeRealm    = kerberostest.Realm
	partnerRealm = "PARTNER.COM"
	guestRealm   = "GUEST.COM"
	distantRealm = "DISTANT.PARTNER.COM"
	farRealm     = "FAR.ORG"
)

// ticketLifetime is the lifetime of the tickets of addShortLivedUser.
const ticketLifetime = 12 * time.Second

// kdc is a KDC of MIT Kerberos on loopback, which serves all of these realms.
type kdc struct {
	*daemon
	t             *testing.T
	dir           string
	configFile    string // krb5.conf of the clients and the brokers
	ownConfigFile string // that of the KDC
	// service has the brokers' keytab, and can issue tickets that the KDC would not.
	service *kerberostest.Service
}

func startKDC(t *testing.T) *kdc {
	tier.Integration(t)
	tier.RequirePrograms(t, "krb5kdc", "kdb5_util", "kadmin.local", "kinit", "kcat")
	k := &kdc{t: t, dir: t.TempDir(), service: kerberostest.NewService(t, "localhost")}
	addr := ports.FreeAddr(t)
	realms := []string{homeRealm, partnerRealm, guestRealm, distantRealm, farRealm}
	text := "[libdefaults]\n default_realm = " + homeRealm + "\n dns_lookup_kdc = false\n" +
		"[domain_realm]\n localhost = " + homeRealm + "\n[logging]\n kdc = STDERR\n" +
		"[capaths]\n " + distantRealm + " = {\n  " + homeRealm + " = " + partnerRealm + "\n }\n[realms]\n"
	for _, realm := range realms {
		text += fmt.Sprintf(" %s = {\n  kdc = %s\n  kdc_listen = %[2]s\n  kdc_tcp_listen = %[2]s\n  database_name = %[3]s\n"+
			"  key_stash_file = %[3]s.stash\n  default_principal_flags = +preauth\n  reject_bad_transit = false\n }\n", realm, addr, filepath.Join(k.dir, realm))
	}
	k.ownConfigFile = writeTemp(t, text)
	k.configFile = writeTemp(t, text+"[capaths]\n "+farRealm+" = {\n  "+homeRealm+" = "+partnerRealm+"\n }\n")
	args := []string{"-n"}
	for _, realm := range realms {
		output(t, k.command("kdb5_util", "-r", realm, "-P", "master", "create", "-s"), "")
		args = append(args, "-r", realm)
	}
	for trusted, trusting := range map[string]string{partnerRealm: homeRealm, guestRealm: homeRealm, distantRealm: partnerRealm, farRealm: partnerRealm} {
		k.administer(trusted, "addprinc", "-pw", "trust", "krbtgt/"+trusting+"@"+trusted)
		k.administer(trusting, "addprinc", "-pw", "trust", "krbtgt/"+trusting+"@"+trusted)
	}
	k.administer(homeRealm, "addprinc", "-pw", k.service.Key.Password, k.service.Key.Name)
	if err := os.Remove(k.service.Keytab); err != nil {
		t.Fatal(err)
	}
	k.administer(homeRealm, "ktadd", "-norandkey", "-k", k.service.Keytab, k.service.Key.Name)
	server := k.command("krb5kdc", args...)
	server.Env = append(server.Env, "KRB5_CONFIG="+os.DevNull) // KRB5_KDC_PROFILE has all settings.
	k.start(server, addr)
	return k
}

// start runs a KDC, and waits until it listens on addr.
func (k *kdc) start(server *exec.Cmd, addr string) {
	k.daemon = startDaemon(k.t, filepath.Base(server.Path), server)
	retryFor(k.t, time.Minute, func() error {
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

// command returns a command that uses this KDC, and has an empty ticket cache of its own.
func (k *kdc) command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Env = append(os.Environ(), "KRB5_CONFIG="+k.configFile, "KRB5_KDC_PROFILE="+k.ownConfigFile,
		"KRB5CCNAME=FILE:"+filepath.Join(k.t.TempDir(), "krb5cc"))
	return cmd
}

// javaOption makes a JVM use this KDC.
func (k *kdc) javaOption() string { return "-Djava.security.krb5.conf=" + k.configFile }

func (k *kdc) administer(realm string, args ...string) {
	k.t.Helper()
	output(k.t, k.command("kadmin.local", append([]string{"-r", realm}, args...)...), "")
}

// kerberosUser is a client's principal with its keytab.
type kerberosUser struct{ name, realm, keytab string }

// addUser creates a principal of the form name@REALM. options are those of kadmin's addprinc.
func (k *kdc) addUser(principal string, options ...string) kerberosUser {
	name, realm, _ := strings.Cut(principal, "@")
	u := kerberosUser{name, realm, filepath.Join(k.t.TempDir(), "user.keytab")}
	k.administer(realm, append(append([]string{"addprinc", "-randkey"}, options...), principal)...)
	k.administer(realm, "ktadd", "-norandkey", "-k", u.keytab, principal)
	return u
}

// addShortLivedUser creates a principal in homeRealm whose tickets expire after ticketLifetime.
func (k *kdc) addShortLivedUser(name string) kerberosUser {
	return k.addUser(name+"@"+homeRealm, "-maxlife", ticketLifetime.String())
}

// countLogins returns how many ticket-granting tickets the KDC has issued to a user.
func (k *kdc) countLogins(u kerberosUser) int { return k.countOutcomes(u, "ISSUE") }

// countOutcomes returns how many of a user's requests for a ticket-granting ticket have had an outcome.
func (k *kdc) countOutcomes(u kerberosUser, outcome string) (count int) {
	for line := range strings.Lines(k.text()) {
		if strings.Contains(line, "AS_REQ") && strings.Contains(line, outcome) && strings.Contains(line, " "+u.principal()+" for") {
			count++
		}
	}
	return count
}

func (u kerberosUser) principal() string { return u.name + "@" + u.realm }

// jaas returns the user's value of sasl.jaas.config.
func (u kerberosUser) jaas() string {
	return fmt.Sprintf("com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true keyTab=%q principal=%q;",
		u.keytab, u.principal())
}
