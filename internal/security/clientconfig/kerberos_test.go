package clientconfig

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/security/auth/kerberos"
	"github.com/travisjeffery/jocko/test/kerberostest"
)

func TestKerberosLoginAcknowledgesOneEmptyChallenge(t *testing.T) {
	service := kerberostest.NewService(t, "broker")
	t.Setenv("KRB5CCNAME", service.WriteTicketCache(service.NewTicket("alice@"+kerberostest.Realm)))
	login := findLogin(t, new(Logins), config.Map{SASLMechanism: "GSSAPI", KerberosConfigFile: service.ConfigFile})
	acceptor, err := kerberos.NewAcceptor(kerberos.AcceptorOptions{
		Principal: service.Key.Name, Keytab: service.Keytab, ConfigFile: service.ConfigFile,
		Replays: new(kerberos.ReplayCache), Now: time.Now, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	session, ticket, err := login.Authenticate(t.Context(), "broker:9092")
	if err != nil {
		t.Fatal(err)
	}
	broker := acceptor.NewLogin()
	offer, _, _ := broker.Next(ticket)
	if done, reply, err := session.Challenge(nil); done || len(reply) > 0 || err != nil {
		t.Fatalf("the reply to an empty challenge is %q: %v", reply, err)
	}
	if _, _, err := session.Challenge(nil); err == nil {
		t.Error("a broker can keep the login going for ever")
	}
	_, selection, _ := session.Challenge(offer)
	if _, isComplete, err := broker.Next(selection); !isComplete {
		t.Error(err)
	}
}

func TestEmptySettingDoesNotSelectTheTicketOfKinit(t *testing.T) {
	service := kerberostest.NewService(t, "broker")
	t.Setenv("KRB5CCNAME", service.WriteTicketCache(service.NewTicket("admin@"+kerberostest.Realm)))
	jaasFile := filepath.Join(t.TempDir(), "client.jaas")
	withKeytab := "KafkaClient {" + strings.Replace(service.JAAS(), filepath.ToSlash(filepath.Dir(service.Keytab))+"/", "${keytabs}${/}", 1) + "};"
	for _, c := range []struct{ emptyProperty, jaas, wantError string }{
		{SASLJAASConfig, "KafkaServer {" + service.JAAS() + "};", SASLJAASConfig + " is empty"},
		{KerberosKeytab, "KafkaServer {" + service.JAAS() + "};", KerberosKeytab + " is empty"},
		{clientID, "", "client.jaas is empty"},
		{clientID, "KafkaServer {" + service.JAAS() + "};", ""},
		{SASLJAASConfig, withKeytab, ""},
	} {
		if err := os.WriteFile(jaasFile, []byte(c.jaas), 0o600); err != nil {
			t.Fatal(err)
		}
		t.Setenv(javaOptionsVariable, "-Dkeytabs="+filepath.Dir(service.Keytab)+" -D"+config.JavaJAASFile+"="+jaasFile)
		_, err := new(Logins).find(config.Map{SASLMechanism: "GSSAPI", KerberosConfigFile: service.ConfigFile, c.emptyProperty: ""}, 0, nil)
		if (err != nil) != (c.wantError != "") || err != nil && !strings.Contains(err.Error(), c.wantError) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
