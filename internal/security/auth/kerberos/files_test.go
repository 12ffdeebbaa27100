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
	t.Setenv("KRB5_CONFIG", "missing.conf"+string(filepath.ListSeparator)+writeFile(t, filepath.Join(t.TempDir(), "krb5.conf"), `# A comment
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
		kdc = kdc.other.com:88 spare # in another city
	}*
[domain_realm]
	other.com = OTHER.COM
`))
	c := must(loadConfig(""))
	kdcs := func(realm string) []string { return must((&kdcTransport{config: c}).findKDCs(t.Context(), realm)) }
	got := fmt.Sprintln(c.defaultRealm, c.clockSkew, c.permitted, kdcs("CORP.COM"), kdcs("OTHER.COM"), c.realmOfHost("a.kafka.other.com"))
	if want := "CORP.COM 2m0s [20] [kdc1.corp.com:88 [::1]:750] [kdc.other.com:88 spare:88] OTHER.COM\n"; got != want {
		t.Errorf("got %s, want %s", got, want)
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
		s.Keytab: {UseKeytab: true, Keytab: s.Keytab, Principal: "kafka/a", ConfigFile: s.ConfigFile},
		cache:    {UseTicketCache: true, TicketCache: cache, ConfigFile: s.ConfigFile},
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
		options.UseTicketCache, options.ConfigFile = true, s.ConfigFile
		_, err := NewInitiator(options)
		expectError(t, err, want)
	}
}

func TestKeytabIsTheFallbackForTheTicketCache(t *testing.T) {
	s := kerberostest.NewService(t, "a")
	writeFile(t, s.ConfigFile, "[libdefaults]\ndefault_keytab_name = FILE:"+s.Keytab)
	const principal = "kafka/a@" + kerberostest.Realm
	for cache, wantKeytab := range map[string]bool{
		s.WriteTicketCache(s.NewTicket(principal)): false, s.WriteTicketCache(s.NewTicket(alice)): true, "missing": true,
	} {
		f, err := readClientFiles(InitiatorOptions{UseTicketCache: true, TicketCache: cache, UseKeytab: true, Principal: principal, ConfigFile: s.ConfigFile})
		if err != nil || (f.keys != nil) != wantKeytab || f.client.String() != principal {
			t.Errorf("with the cache %s, the client is %s and has the keys %v: %v", cache, f.client, f.keys != nil, err)
		}
	}
}

func TestClientFindsItsKeyAsJavaDoes(t *testing.T) {
	s := kerberostest.NewService(t, "a")
	home := filepath.Dir(s.Keytab)
	t.Setenv("HOME", home)
	t.Setenv("USERPROFILE", home)
	s.Keytab = filepath.Join(home, "krb5.keytab")
	writeFile(t, s.ConfigFile, "[LibDefaults]\ndefault_realm = "+kerberostest.Realm)
	read := func(keys ...kerberostest.Key) clientFiles {
		s.WriteKeytab(keys...)
		return must(readClientFiles(InitiatorOptions{UseKeytab: true, Principal: s.Key.Name, ConfigFile: s.ConfigFile}))
	}
	appended, ofOther := s.Key, s.Key
	appended.Password, ofOther.Name = "second", "other"
	if both, last := read(s.Key, appended), read(appended); !slices.Equal(both.keys.Entries[0].Key.KeyValue, last.keys.Entries[0].Key.KeyValue) {
		t.Error("the earlier of two keys with one version comes first")
	}
	if first := read(s.Key).version; first != read(ofOther, s.Key).version || first == read(appended).version {
		t.Error("the version does not follow the client's own keys")
	}
}

func TestInitiatorKeepsItsTicketWhileNoNewOneIsAvailable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		cache := b.WriteTicketCache(b.NewTicket(alice))
		initiator := must(NewInitiator(InitiatorOptions{UseTicketCache: true, TicketCache: cache, ServiceName: "kafka", ConfigFile: b.ConfigFile}))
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
		expectLoginAfter(0) // with a ticket for the new key

		writeFile(t, cache, "")
		expectLoginAfter(50 * time.Minute)
		time.Sleep(10 * time.Minute)
		expectError(t, login(), cache)
		renew()
		expectLoginAfter(0)
	})
}
