package interop

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/jcmturner/gokrb5/v8/asn1tools"
	"github.com/jcmturner/gokrb5/v8/iana/chksumtype"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
	"github.com/travisjeffery/jocko/test/kerberostest"
	"github.com/travisjeffery/jocko/test/ports"
)

// kerberosBroker is a broker with ACLs whose listener CLIENT requires Kerberos. The test administers it through another listener.
type kerberosBroker struct {
	*migration
	kdc     *kdc
	addr    string // of CLIENT; clients look up the name localhost for the principal
	options brokers.Options
}

// startKerberosBroker starts Kafka or Jocko with the same configuration, which takes the JAAS file and krb5.conf from JVM options.
func startKerberosBroker(t *testing.T, kind brokers.Kind, k *kdc) *kerberosBroker {
	port, clientPort, controllerPort := portWithFreeGossipPort(t), ports.Free(t), ports.Free(t)
	b := &kerberosBroker{migration: newMigration(t), kdc: k, addr: fmt.Sprint("127.0.0.1:", clientPort)}
	javaOptions := []string{k.javaOption(), "-Djava.security.auth.login.config=" + writeTemp(t, "KafkaServer {"+k.service.JAAS()+"};")}
	b.options = brokers.Options{
		Dir: t.TempDir(), Port: port, Heap: "384m", Java: javaOptions, Env: []string{"KAFKA_OPTS=" + strings.Join(javaOptions, " ")},
		Config: config.Map{
			"process.roles": "broker,controller", "node.id": "1", "controller.listener.names": "CONTROLLER",
			"controller.quorum.voters": fmt.Sprint("1@127.0.0.1:", controllerPort),
			"listeners":                fmt.Sprintf("PLAINTEXT://127.0.0.1:%d,CLIENT://127.0.0.1:%d,CONTROLLER://127.0.0.1:%d", port, clientPort, controllerPort),
			"advertised.listeners":     fmt.Sprintf("PLAINTEXT://127.0.0.1:%d,CLIENT://%s", port, b.addr),

			"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,CLIENT:SASL_PLAINTEXT",
			"authorizer.class.name":          standardAuthorizerClass, "super.users": "User:ANONYMOUS;User:copier",
			"offsets.topic.num.partitions": "1", "group.initial.rebalance.delay.ms": "0",

			"sasl.kerberos.service.name": "kafka", "connections.max.reauth.ms": "5000",
			"sasl.kerberos.principal.to.local.rules": "RULE:[1:$1@$0](.*[@.]PARTNER.COM)s/(.*)@.*/partner-$1//L," +
				"RULE:[1:far-$1@$0](.*@FAR.ORG)s/@.*//,RULE:[2:$1-$2](app-.*)s/[.]/_/g,RULE:[1:$1@$0](unstripped@.*),DEFAULT",
		},
	}
	b.nodes = []*brokers.Broker{b.start(kind, b.options)}
	b.addrs = []string{b.nodes[0].Addr}
	b.connect()
	return b
}

// addTopicFor creates a topic that only the given user can write and read, as a member of the group with the same name.
func (b *kerberosBroker) addTopicFor(user, topic string) {
	b.check(b.adm.CreateACLs(b.ctx, kadm.NewACLs().Allow("User:"+user).Topics(topic).Groups(topic).
		ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead, kadm.OpWrite)))
	// A broker that knows the topic has also applied the earlier ACLs.
	b.must(wire.CreateReplicated(b.ctx, b.addrs[0], topic, 1, -1, nil))
}

// writeProperties writes the properties with which a Java client logs in as u.
func (b *kerberosBroker) writeProperties(u kerberosUser) string {
	path := filepath.Join(b.t.TempDir(), "client.properties")
	b.must(os.WriteFile(path, config.FormatProperties(config.Map{
		"bootstrap.servers": b.addr, "security.protocol": "SASL_PLAINTEXT", "sasl.kerberos.service.name": "kafka",
		"sasl.jaas.config": u.jaas(), "sasl.kerberos.min.time.before.relogin": "1000",
	}), 0o600))
	return path
}

// kcat returns a command that logs in as u. librdkafka runs kinit itself.
func (b *kerberosBroker) kcat(u kerberosUser, args ...string) *exec.Cmd {
	return b.kdc.command("timeout", append([]string{
		"90", "kcat", "-b", b.addr, "-X", "security.protocol=SASL_PLAINTEXT",
		"-X", "sasl.kerberos.keytab=" + u.keytab, "-X", "sasl.kerberos.principal=" + u.principal(),
		"-X", "sasl.kerberos.min.time.before.relogin=3000",
	}, args...)...)
}

// jocko returns a command of the CLI for the listener CLIENT.
func (b *kerberosBroker) jocko(args ...string) *exec.Cmd {
	binary, err := brokers.BuildJocko(b.ctx)
	b.must(err)
	return b.kdc.command(binary, append(args, "--bootstrap", b.addr, "--timeout", "5s")...)
}

// TestKerberos expects the same results from Apache Kafka and from Jocko.
func TestKerberos(t *testing.T) {
	for _, kind := range []brokers.Kind{brokers.Kafka, brokers.Jocko} {
		t.Run(string(kind), func(t *testing.T) {
			b := startKerberosBroker(t, kind, startKDC(t))
			b.addTopicFor("nobody", "private")
			t.Run("principal rules", b.testPrincipalRules)
			t.Run("invalid tickets", b.testInvalidTickets)
			t.Run("CLI", b.testCLI)
			t.Run("ticket expiry", b.testTicketExpiry)
			t.Run("renewed keytab", b.testRenewedKeytab)
		})
	}
}

func (b *kerberosBroker) testPrincipalRules(t *testing.T) {
	for i, c := range []struct{ principal, user string }{
		{"alice@" + homeRealm, "alice"},
		{"alice/admin@" + homeRealm, "alice"},
		{"Carol@" + homeRealm, "Carol"},
		{"app/web.example.com@" + homeRealm, "app-web_example_com"},
		{"Alice@" + partnerRealm, "partner-alice"},
		{"bob@" + distantRealm, "partner-bob"},
		{"bob@" + farRealm, "far-bob"},
		{"alice/admin@" + partnerRealm, ""},
		{"alice@" + guestRealm, ""},
		{"unstripped@" + homeRealm, ""},
		{"a/b/c@" + homeRealm, ""},
	} {
		u, topic := b.kdc.addUser(c.principal), fmt.Sprint("rules-", i)
		if c.user == "" {
			logins := b.kdc.countLogins(u)
			if _, err := tryOutput(b.kcat(u, "-L", "-m", "3"), ""); err == nil || b.kdc.countLogins(u) == logins {
				t.Errorf("%s logged in, or never got a ticket: %v", c.principal, err)
			}
			continue
		}
		b.addTopicFor(c.user, topic)
		output(t, b.kcat(u, "-P", "-t", topic), "from kcat\n")
		contains(t, output(t, b.jocko("consume", topic, "--from-beginning", "--count", "1", "--sasl-user", c.principal, "--sasl-keytab", u.keytab), ""), "from kcat")
		_, err := tryOutput(b.kcat(u, "-P", "-t", "private"), "x\n")
		contains(t, fmt.Sprint(err), "Topic authorization failed")
	}
}

// testInvalidTickets sends the first message of logins that no real client would attempt.
func (b *kerberosBroker) testInvalidTickets(t *testing.T) {
	type change func(*kerberostest.Ticket, *types.Authenticator)
	encode := func(apply change) []byte {
		ticket := b.kdc.service.NewTicket("alice@" + homeRealm)
		authenticator, err := types.NewAuthenticator(ticket.CRealm, ticket.CName)
		b.must(err)
		authenticator.Cksum = types.Checksum{CksumType: chksumtype.GSSAPI, Checksum: append([]byte{16}, make([]byte, 23)...)}
		apply(&ticket, &authenticator)
		request, err := messages.NewAPReq(b.kdc.service.Encrypt(ticket), ticket.Key, authenticator)
		b.must(err)
		message, err := request.Marshal()
		b.must(err)
		const oidAndTokenID = "\x06\x09\x2a\x86\x48\x86\xf7\x12\x01\x02\x02\x01\x00"
		return asn1tools.AddASNAppTag(append([]byte(oidAndTokenID), message...), 0)
	}
	send := func(token []byte) error {
		c, err := wire.Dial(b.addr)
		b.must(err)
		defer c.Close()
		b.check(c.Do(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "GSSAPI"}))
		resp, err := c.Do(&kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: token})
		if err != nil {
			return err // Kafka closes the connection after a replay
		}
		return kerr.ErrorForCode(resp.(*kmsg.SASLAuthenticateResponse).ErrorCode)
	}
	minutesAgo := func(n time.Duration) time.Time { return time.Now().UTC().Add(-n * time.Minute) }
	valid := encode(func(ticket *kerberostest.Ticket, a *types.Authenticator) {
		ticket.EndTime, a.CTime = minutesAgo(3), minutesAgo(3)
	})
	if err := send(valid); err != nil {
		t.Fatalf("a login within the allowed clock skew: %v", err)
	}
	for reason, token := range map[string][]byte{
		"replay":          valid,
		"expired":         encode(func(ticket *kerberostest.Ticket, _ *types.Authenticator) { ticket.EndTime = minutesAgo(6) }),
		"not valid until": encode(func(ticket *kerberostest.Ticket, _ *types.Authenticator) { ticket.StartTime = minutesAgo(-6) }),
		"skew exceeds":    encode(func(_ *kerberostest.Ticket, a *types.Authenticator) { a.CTime = minutesAgo(6) }),
		"claims to be":    encode(func(_ *kerberostest.Ticket, a *types.Authenticator) { a.CRealm = partnerRealm }),
		"for the service": encode(func(ticket *kerberostest.Ticket, _ *types.Authenticator) { ticket.ServiceKey.Name = "HTTP/localhost" }),
		"forged":          encode(func(ticket *kerberostest.Ticket, _ *types.Authenticator) { ticket.ServiceKey.Password = "guess" }),
		"is weak": encode(func(ticket *kerberostest.Ticket, _ *types.Authenticator) {
			ticket.Key = types.EncryptionKey{KeyType: etypeID.RC4_HMAC, KeyValue: make([]byte, 16)}
		}),
	} {
		if send(token) == nil {
			t.Errorf("accepted the login for the reason %q", reason)
		}
		if b.nodes[0].Kind == brokers.Jocko {
			retryFor(t, time.Minute, func() error { return expectInFile(b.nodes[0].LogFile(), reason) })
		}
	}
}

func (b *kerberosBroker) testCLI(t *testing.T) {
	// This key has a type that the library does not request by default.
	u := b.kdc.addUser("dave@"+homeRealm, "-e", "aes256-sha2")
	b.addTopicFor("dave", "daves")
	contains(t, output(t, b.jocko("topic", "list", "--command-config", b.writeProperties(u)), ""), "daves")

	withJAASFile := b.jocko("topic", "list", "-X", "security.protocol=SASL_PLAINTEXT", "-X", "sasl.mechanism=GSSAPI")
	withJAASFile.Env = append(withJAASFile.Env, "KRB5_CONFIG=/dev/null",
		"KAFKA_OPTS="+b.kdc.javaOption()+" -Djava.security.auth.login.config="+writeTemp(t, "KafkaClient {"+u.jaas()+"};"))
	contains(t, output(t, withJAASFile, ""), "daves")

	afterKinit, kinit := b.jocko("topic", "list", "--sasl-mechanism", "GSSAPI"), b.kdc.command("kinit", "-kt", u.keytab, u.principal())
	kinit.Env = afterKinit.Env
	output(t, kinit, "")
	contains(t, output(t, afterKinit, ""), "daves")

	withKeytab := []string{"--sasl-user", "dave", "--sasl-keytab", u.keytab}
	expectFailure := func(want string, args ...string) {
		t.Helper()
		_, err := tryOutput(b.jocko(append([]string{"topic", "list"}, args...)...), "")
		contains(t, fmt.Sprint(err), want)
	}
	expectFailure("there is no Kerberos ticket cache", "--sasl-mechanism", "GSSAPI")
	expectFailure("ticket for other/localhost@"+homeRealm, append(withKeytab, "-X", "sasl.kerberos.service.name=other")...)

	// As is common with Active Directory, the key is right and its version is not.
	b.kdc.administer(homeRealm, "modprinc", "-kvno", "7", u.principal())
	contains(t, output(t, b.jocko(append([]string{"topic", "list"}, withKeytab...)...), ""), "daves")
	b.kdc.administer(homeRealm, "cpw", "-randkey", "-e", "aes256-sha2", u.principal())
	expectFailure("as dave@"+homeRealm+": the key in the keytab differs", withKeytab...)
}

// roundTripPause is the time between the records of testTicketExpiry.
const roundTripPause = 500 * time.Millisecond

// testTicketExpiry keeps each client producing and consuming for two lifetimes of its ticket.
func (b *kerberosBroker) testTicketExpiry(t *testing.T) {
	var want []string
	for i := range 2 * int(ticketLifetime/roundTripPause) {
		want = append(want, strconv.Itoa(i))
	}
	var clients sync.WaitGroup
	defer clients.Wait()
	for name, roundTrip := range map[string]func(t *testing.T, u kerberosUser, topic string, count int) string{
		"java": b.roundTripJava, "librdkafka": b.roundTripKcat, "sarama": b.roundTripSarama,
	} {
		u := b.kdc.addShortLivedUser(name)
		b.addTopicFor(name, name)
		clients.Go(func() {
			t.Run(name, func(t *testing.T) {
				// Debian's librdkafka reconnects instead of authenticating again, so it can repeat a record.
				if got := slices.Compact(strings.Fields(roundTrip(t, u, name, len(want)))); !slices.Equal(got, want) {
					t.Errorf("consumed %v", got)
				}
				if logins := b.kdc.countLogins(u); logins < 3 {
					t.Errorf("the client got only %d tickets", logins)
				}
			})
		})
	}
}

func (b *kerberosBroker) roundTripJava(t *testing.T, u kerberosUser, topic string, count int) string {
	cmd := brokers.Java(b.ctx, javaClassPath(t), "RoundTrips", b.writeProperties(u), topic, strconv.Itoa(count),
		fmt.Sprint(roundTripPause.Milliseconds()))
	cmd.Args = slices.Insert(cmd.Args, 1, b.kdc.javaOption())
	return output(t, cmd, "")
}

func (b *kerberosBroker) roundTripKcat(t *testing.T, u kerberosUser, topic string, count int) string {
	consumer := startDaemon(t, "kcat", b.kcat(u, "-C", "-E", "-q", "-u", "-t", topic, "-f", "record %s\n"))
	for i := range count {
		output(t, b.kcat(u, "-P", "-E", "-t", topic), fmt.Sprintln(i))
		time.Sleep(roundTripPause)
	}
	retryFor(t, time.Minute, func() error { return expectInFile(consumer.log, fmt.Sprintln("record", count-1)) })
	consumer.Kill()
	var values string
	for line := range strings.Lines(consumer.text()) {
		if value, ok := strings.CutPrefix(line, "record "); ok {
			values += value
		}
	}
	return values
}

func (b *kerberosBroker) roundTripSarama(t *testing.T, u kerberosUser, topic string, count int) (values string) {
	conf := saramaClient{}.settings()
	conf.Producer.Return.Successes = true
	conf.Net.SASL.Enable, conf.Net.SASL.Mechanism = true, sarama.SASLTypeGSSAPI
	conf.Net.SASL.GSSAPI = sarama.GSSAPIConfig{
		AuthType: sarama.KRB5_KEYTAB_AUTH, KeyTabPath: u.keytab, Username: u.name, Realm: u.realm,
		ServiceName: "kafka", KerberosConfigPath: b.kdc.configFile,
		BuildSpn: func(string, string) string { return b.kdc.service.Key.Name }, // Sarama does not look up an address
	}
	producer, err := sarama.NewSyncProducer([]string{b.addr}, conf)
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	if _, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: "private"}); !errors.Is(err, sarama.ErrTopicAuthorizationFailed) {
		t.Errorf("writing without an ACL: %v", err)
	}
	consumer, err := sarama.NewConsumer([]string{b.addr}, conf)
	if err != nil {
		t.Fatal(err)
	}
	defer consumer.Close()
	partition, err := consumer.ConsumePartition(topic, 0, sarama.OffsetOldest)
	if err != nil {
		t.Fatal(err)
	}
	defer partition.Close()
	for i := range count {
		if _, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder(fmt.Sprintln(i))}); err != nil {
			t.Fatal(err)
		}
		select {
		case m := <-partition.Messages():
			values += string(m.Value)
		case <-time.After(commandTimeout):
			t.Fatalf("record %d was not consumed", i)
		}
		time.Sleep(roundTripPause)
	}
	return values
}

// testRenewedKeytab changes the brokers' key, and also its encryption type.
func (b *kerberosBroker) testRenewedKeytab(t *testing.T) {
	u := b.kdc.addUser("erin@" + homeRealm)
	b.addTopicFor("erin", "erins")
	b.kdc.administer(homeRealm, "ktadd", "-e", "aes256-sha2", "-k", b.kdc.service.Keytab, b.kdc.service.Key.Name)
	contains(t, b.roundTripJava(t, u, "erins", 1), "0")
	contains(t, output(t, b.kcat(u, "-C", "-q", "-c", "1", "-t", "erins"), ""), "0")
}

// TestKerberosMigration moves an application away from a Kafka that requires Kerberos, first with a mirror and then with an import.
func TestKerberosMigration(t *testing.T) {
	k := startKDC(t)
	source := startKerberosBroker(t, brokers.Kafka, k)
	app := k.addUser("app@" + partnerRealm)
	source.addTopicFor("partner-app", "orders")
	source.topics = []string{"orders"}
	// The application's group continues from its committed offset, so it must never consume an earlier record again.
	runApplication := func(b *kerberosBroker) {
		t.Helper()
		if got := strings.Fields(b.roundTripJava(t, app, "orders", 3)); !slices.Equal(got, []string{"0", "1", "2"}) {
			t.Fatalf("the application consumed %v", got)
		}
	}
	runApplication(source)

	destination := startKerberosBroker(t, brokers.Jocko, k)
	destination.topics = source.topics
	target := &mirrorTarget{migration: destination.migration}
	copier := k.addShortLivedUser("copier")
	target.mirror("create", "--source-config", source.writeProperties(copier))
	time.Sleep(ticketLifetime) // the mirror must authenticate again, with a new ticket
	k.administer(homeRealm, "ktadd", "-k", copier.keytab, copier.principal())
	time.Sleep(ticketLifetime) // and then with its renewed keytab
	runApplication(source)
	target.expectSame("records", source.readContents(), target.readContents)
	target.mirror("promote", "--wait", "1m")
	runApplication(destination)
	if err := expectInFile(destination.nodes[0].LogFile(), "mirror source is unavailable"); err == nil {
		t.Error("the mirror lost its source meanwhile")
	}

	source.must(source.nodes[0].Stop())
	binary, err := brokers.BuildJocko(source.ctx)
	source.must(err)
	o := source.options
	importKafka := func(env ...string) (string, error) {
		cmd := k.command(binary, "import", "kafka", "--from", source.nodes[0].DataDir, "--to", filepath.Join(o.Dir, "jocko"), "--override", "admin.listener=")
		cmd.Env = append(cmd.Env, env...)
		return tryOutput(cmd, "")
	}
	_, err = importKafka()
	contains(t, fmt.Sprint(err), "has no Krb5LoginModule", "sasl.jaas.file")
	out, err := importKafka(o.Env...)
	source.must(err)
	contains(t, out, "sasl.jaas.file=", "sasl.kerberos.config.file=")
	source.start(brokers.Jocko, importedOptions(o))
	runApplication(source)
}

// TestKerberosMirrorKeepsItsAccount changes the key of a mirror's account, and installs the new keytab only after the tickets have expired.
func TestKerberosMirrorKeepsItsAccount(t *testing.T) {
	k := startKDC(t)
	source, destination := startKerberosBroker(t, brokers.Jocko, k), startKerberosBroker(t, brokers.Jocko, k)
	source.addTopicFor("app", "orders")
	source.topics, destination.topics = []string{"orders"}, []string{"orders"}
	target := &mirrorTarget{migration: destination.migration}
	app, copier := k.addUser("app@"+homeRealm), k.addShortLivedUser("copier")
	expectCopying := func() {
		t.Helper()
		output(t, source.kcat(app, "-P", "-t", "orders"), "record\n")
		target.expectSame("records", source.readContents(), target.readContents)
	}
	began := time.Now()
	target.mirror("create", "--source-config", source.writeProperties(copier))
	expectCopying()
	if logins, renewals := k.countLogins(copier), int(time.Since(began)/(ticketLifetime/2)); logins > 1+renewals {
		t.Errorf("the mirror has logged in %d times within %v", logins, time.Since(began))
	}

	renewed := filepath.Join(t.TempDir(), "renewed.keytab")
	k.administer(homeRealm, "ktadd", "-k", renewed, copier.principal())
	retryFor(t, time.Minute, func() error {
		const want = "the mirror cannot log in: logging in to Kerberos as copier@" + homeRealm + ": the key in the keytab differs"
		if status, err := target.tryMirror("status"); !strings.Contains(fmt.Sprint(status, err), want) {
			return fmt.Errorf("the status does not name the keytab: %s%v", status, err)
		}
		return nil
	})
	time.Sleep(ticketLifetime)
	if failures := k.countOutcomes(copier, "PREAUTH_FAILED"); failures != 1 {
		t.Errorf("the KDC has counted %d failed logins", failures)
	}
	source.must(os.Rename(renewed, copier.keytab))
	expectCopying()
}

// expectInFile returns an error unless a file contains the text.
func expectInFile(path, text string) error {
	data, err := os.ReadFile(path)
	if err == nil && !strings.Contains(string(data), text) {
		return fmt.Errorf("%q is not in:\n%s", text, data)
	}
	return err
}
