package main

import (
	"os"
	"regexp"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/jockotest"
	"github.com/travisjeffery/jocko/test/kerberostest"
)

// TestSecurity runs the scripts that start a broker from the output of jocko security init.
func TestSecurity(t *testing.T) {
	testscript.Run(t, testscript.Params{
		Dir: "testdata/security",
		Setup: func(e *testscript.Env) error {
			e.Setenv("HOME", e.WorkDir)
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			// capture NAME REGEXP sets $NAME to the first submatch in the last command's output.
			"capture": func(s *testscript.TestScript, _ bool, args []string) {
				m := regexp.MustCompile(args[1]).FindStringSubmatch(s.ReadFile("stdout"))
				if m == nil {
					s.Fatalf("no match for %s", args[1])
				}
				s.Setenv(args[0], m[1])
			},
			// kerberos FILE adds GSSAPI to the configs in FILE, gives the user admin a ticket, and sets $KEYTAB to the broker's keytab.
			"kerberos": func(s *testscript.TestScript, _ bool, args []string) {
				service := kerberostest.NewService(t, "127.0.0.1")
				added := config.FormatProperties(config.Map{
					"sasl.enabled.mechanisms": "SCRAM-SHA-256,GSSAPI", "sasl.jaas.config": service.JAAS(), "sasl.kerberos.config.file": service.ConfigFile,
				})
				s.Check(os.WriteFile(s.MkAbs(args[0]), append([]byte(s.ReadFile(args[0])), added...), 0o600))
				s.Setenv("KRB5_CONFIG", service.ConfigFile)
				s.Setenv("KRB5CCNAME", service.WriteTicketCache(service.NewTicket("admin@"+kerberostest.Realm)))
				s.Setenv("KEYTAB", service.Keytab)
			},
			// serve FILE starts a broker with the configs in FILE on a free port, and sets $ADDR.
			"serve": func(s *testscript.TestScript, _ bool, args []string) {
				configs, err := config.ParseProperties([]byte(s.ReadFile(args[0])))
				s.Check(err)
				configs["listeners"], configs["admin.listener"] = "SASL_SSL://127.0.0.1:0", ""
				delete(configs, "advertised.listeners")
				delete(configs, "log.dirs")
				var opts []jockotest.Option
				for key, value := range configs {
					opts = append(opts, jockotest.Config(key, value))
				}
				s.Setenv("ADDR", jockotest.Start(t, opts...).Addr())
			},
		},
	})
}
