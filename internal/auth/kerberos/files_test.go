package kerberos

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jcmturner/gokrb5/v8/iana/etypeID"

	"github.com/travisjeffery/jocko/test/kerberostest"
)

func writeFile(t *testing.T, path, text string) string {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// The library's own parser fails on several of these lines.
func TestReadsTheConfigOfLinuxDistributions(t *testing.T) {
	included := t.TempDir()
	writeFile(t, filepath.Join(included, "crypto-policies"), "[libdefaults]\npermitted_enctypes = aes256-cts-hmac-sha384-192, camellia256-cts-cmac rc4\n")
	writeFile(t, filepath.Join(included, "realm.conf"), "[libdefaults]\r\n default_realm = CORP.COM\r\n")
	writeFile(t, filepath.Join(included, "a.conf.rpmsave"), "[libdefaults]\n default_realm = OLD.COM\n")
	t.Setenv("KRB5_CONFIG", writeFile(t, filepath.Join(t.TempDir(), "krb5.conf"), `# A comment
includedir `+included+`
[logging]
[libdefaults]
	default_realm = IGNORED.COM
	dns_canonicalize_hostname = fallback
	qualify_shortname = ""
	default_ccache_name = KEYRING:persistent:%{uid}
	clockskew = 2m
[realms]
	CORP.COM = {
		auth_to_local = RULE:[1:$1@$0](^.{3}@CORP\.COM$)s/@.*//
		auth_to_local_names = {
			kdc = root
		}
		kdc = kdc1.corp.com
		kdc = [::1]:750
	}
	OTHER.COM =
	{
		kdc = kdc.other.com:88
	}*
[domain_realm]
	other.com = OTHER.COM
`))
	c := must(loadConfig(""))
	library := c.forLibrary()
	_, kdcs, _ := library.GetKDCs("OTHER.COM", true)
	got := fmt.Sprint(c.defaultRealm, c.clockSkew, c.permitted, kdcs, library.ResolveRealm("kafka.other.com"))
	if want := fmt.Sprint("CORP.COM", 2*time.Minute, []int{20}, map[int]string{1: "kdc.other.com:88"}, "OTHER.COM"); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if _, kdcs, _ := library.GetKDCs("CORP.COM", true); len(kdcs) != 2 || !slices.Contains([]string{kdcs[1], kdcs[2]}, "kdc1.corp.com:88") {
		t.Errorf("the KDCs are %v", kdcs)
	}
}

func TestUnusableFilesStopTheAcceptor(t *testing.T) {
	for want, prepare := range map[string]func(*kerberostest.Service, *AcceptorOptions){
		"missing.keytab":  func(_ *kerberostest.Service, o *AcceptorOptions) { o.Keytab = "missing.keytab" },
		"missing.conf":    func(_ *kerberostest.Service, o *AcceptorOptions) { o.ConfigFile = "missing.conf" },
		"is not a keytab": func(s *kerberostest.Service, o *AcceptorOptions) { o.Keytab = s.ConfigFile },
		"has no realm":    func(s *kerberostest.Service, _ *AcceptorOptions) { writeFile(t, s.ConfigFile, "") },
		"line 2": func(s *kerberostest.Service, _ *AcceptorOptions) {
			writeFile(t, s.ConfigFile, "[libdefaults]\nclockskew 5")
		},
		"includes itself": func(s *kerberostest.Service, _ *AcceptorOptions) { writeFile(t, s.ConfigFile, "include "+s.ConfigFile) },
		"must be a positi": func(s *kerberostest.Service, _ *AcceptorOptions) {
			writeFile(t, s.ConfigFile, "[libdefaults]\nclockskew=x")
		},
		"has no key for kafka/b@EXAMPLE.COM; it has keys for kafka/a@EXAMPLE.COM": func(_ *kerberostest.Service, o *AcceptorOptions) {
			o.Principal = "kafka/b"
		},
		"has no usable key for kafka/a@EXAMPLE.COM: the encryption type rc4-hmac is weak": func(s *kerberostest.Service, _ *AcceptorOptions) {
			s.Key.Type = etypeID.RC4_HMAC
			s.WriteKeytab(s.Key)
		},
	} {
		s := kerberostest.NewService(t, "a")
		options := AcceptorOptions{Principal: "kafka/a", Keytab: s.Keytab, ConfigFile: s.ConfigFile, Logger: slog.New(slog.DiscardHandler)}
		prepare(s, &options)
		_, err := NewAcceptor(options)
		expectError(t, err, want)
	}
}

// The library's error for a truncated keytab quotes the file.
func TestErrorsOfTruncatedFilesHaveNoKeys(t *testing.T) {
	s := kerberostest.NewService(t, "a")
	cache := s.WriteTicketCache(s.NewTicket(alice))
	for path, options := range map[string]InitiatorOptions{
		s.Keytab: {Keytab: s.Keytab, Principal: "kafka/a", ConfigFile: s.ConfigFile},
		cache:    {TicketCache: cache, ConfigFile: s.ConfigFile},
	} {
		whole := must(os.ReadFile(path))
		for size := range len(whole) {
			writeFile(t, path, string(whole[:size]))
			if _, err := NewInitiator(options); err == nil || !strings.Contains(err.Error(), path) || strings.Contains(err.Error(), "\x05") {
				t.Fatalf("with %d bytes of %s, the error is %q", size, path, err)
			}
		}
	}
}

func TestUnusableTicketCaches(t *testing.T) {
	s := kerberostest.NewService(t, "a")
	expired := s.NewTicket(alice)
	expired.EndTime = expired.StartTime.Add(-time.Minute)
	t.Setenv("KRB5CCNAME", "KCM:1000")
	for want, options := range map[string]InitiatorOptions{
		"KCM:1000 is not a file":                        {},
		"there is no Kerberos ticket cache at missing":  {TicketCache: "FILE:missing"},
		"have expired: run kinit":                       {TicketCache: s.WriteTicketCache(expired)},
		"belongs to alice@EXAMPLE.COM, and not to bob@": {TicketCache: s.WriteTicketCache(s.NewTicket(alice)), Principal: "bob"},
	} {
		options.ConfigFile = s.ConfigFile
		_, err := NewInitiator(options)
		expectError(t, err, want)
	}
}

func TestInitiatorKeepsItsTicketWhileNoNewOneIsAvailable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		cache := b.WriteTicketCache(b.NewTicket(alice))
		initiator := must(NewInitiator(InitiatorOptions{TicketCache: cache, ServiceName: "kafka", ConfigFile: b.ConfigFile}))
		login := func() error {
			_, token, err := initiator.Begin(t.Context(), "broker.example.com")
			if err == nil {
				_, _, err = b.NewLogin().Next(token)
			}
			return err
		}
		expectLoginAfter := func(wait time.Duration) {
			t.Helper()
			time.Sleep(wait)
			if err := login(); err != nil {
				t.Fatal(err)
			}
		}
		renew := func() { writeFile(t, cache, string(must(os.ReadFile(b.WriteTicketCache(b.NewTicket(alice)))))) }
		expectLoginAfter(0)

		b.Key.Password, b.Key.Version = "second", 2
		b.WriteKeytab(b.Key)
		renew()
		expectLoginAfter(ticketReuse) // with a ticket for the new key

		writeFile(t, cache, "")
		expectLoginAfter(50 * time.Minute)
		time.Sleep(10 * time.Minute)
		expectError(t, login(), cache)
		renew()
		expectLoginAfter(failureBackoff)
	})
}
