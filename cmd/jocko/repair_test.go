package main

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/travisjeffery/jocko/jockotest"
	"github.com/travisjeffery/jocko/test/tier"
)

// TestRepair runs the scripts that modify the files of a standalone broker.
func TestRepair(t *testing.T) {
	tier.Integration(t)
	type server struct{ *jockotest.Broker }
	testscript.Run(t, testscript.Params{
		Dir: "testdata/repair",
		Setup: func(e *testscript.Env) error {
			e.Values["server"] = new(server)
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			// serve DIRS [KEY=VALUE...] starts a broker and makes it the default of the commands.
			"serve": func(s *testscript.TestScript, _ bool, args []string) {
				opts := []jockotest.Option{jockotest.Dir(args[0]), jockotest.Config("offsets.topic.num.partitions", "1")}
				for _, kv := range args[1:] {
					key, value, _ := strings.Cut(kv, "=")
					opts = append(opts, jockotest.Config(key, value))
				}
				b := jockotest.Start(t, opts...)
				s.Defer(b.Stop)
				s.Value("server").(*server).Broker = b
				s.Setenv(bootstrapEnv, b.Addr())
			},
			// halt stops the broker.
			"halt":         func(s *testscript.TestScript, _ bool, _ []string) { s.Value("server").(*server).Stop() },
			"corrupt":      corruptFile,
			"await-output": awaitOutput,
		},
	})
}

// corruptFile implements `corrupt FILE TEXT`, which changes the first byte of TEXT in a file.
func corruptFile(s *testscript.TestScript, _ bool, args []string) {
	at := strings.Index(s.ReadFile(args[0]), args[1])
	if at < 0 {
		s.Fatalf("%s does not contain %s", args[0], args[1])
	}
	f, err := os.OpenFile(s.MkAbs(args[0]), os.O_WRONLY, 0)
	s.Check(err)
	defer f.Close()
	_, err = f.WriteAt([]byte{^args[1][0]}, int64(at))
	s.Check(err)
}

// awaitOutput implements `await-output TEXT COMMAND...`, which repeats a command until it prints TEXT.
func awaitOutput(s *testscript.TestScript, _ bool, args []string) {
	for deadline := time.Now().Add(time.Minute); ; {
		_ = s.Exec(args[1], args[2:]...) // only the output matters
		if strings.Contains(s.ReadFile("stdout"), args[0]) {
			return
		}
		if time.Now().After(deadline) {
			s.Fatalf("timed out waiting for %s", args[0])
		}
	}
}
