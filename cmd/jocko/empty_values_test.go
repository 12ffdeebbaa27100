package main

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// flagsWithEmptyMeaning lists the only flags that accept an empty value.
var flagsWithEmptyMeaning = map[string][]string{
	"consume":      {"delimiter", "null", "schema-registry"},
	"produce":      {"null"},
	"mirror alter": {"from", "source-config", "include", "exclude", "include-group", "exclude-group", "rate-limit"},
}

// TestEveryFlagRejectsEmptyValue gives each flag and each argument of each command the value of an unset variable.
func TestEveryFlagRejectsEmptyValue(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv(bootstrapEnv, "127.0.0.1:1")
	expectUsageError := func(want string, args ...string) {
		t.Helper()
		var stderr bytes.Buffer
		if code := run(args, strings.NewReader(""), new(bytes.Buffer), &stderr); code != exitUsage || !strings.Contains(stderr.String(), want) {
			t.Errorf("jocko %q exited with %d and %q; want a usage error with %q", args, code, stderr.String(), want)
		}
	}
	_ = walkManCommands(newRoot(), func(cmd *cobra.Command) error {
		if cmd.HasSubCommands() || !cmd.Runnable() {
			return nil
		}
		path := strings.Fields(cmd.CommandPath())[1:]
		name := strings.Join(path, " ")
		if original, isAlias := cmd.Annotations[aliasAnnotation]; isAlias {
			name = strings.TrimPrefix(original, "jocko ")
		}
		args := findAcceptedArgs(t, cmd)
		cmd.Flags().VisitAll(func(flag *pflag.Flag) {
			err := checkEmptyValues(cmd, slices.Concat(path, args, []string{"--" + flag.Name + "="}))
			hasMeaning := slices.Contains(flagsWithEmptyMeaning[name], flag.Name)
			switch {
			case hasMeaning && (err != nil || !strings.Contains(flag.Usage, "''")):
				t.Errorf("%s --%s must accept an empty value, and its help must explain that: %v", name, flag.Name, err)
			case !hasMeaning && (err == nil || !strings.Contains(err.Error(), "--"+flag.Name+" is empty")):
				t.Errorf("%s --%s must reject an empty value: %v", name, flag.Name, err)
			}
		})
		if cmd.Flags().Lookup("profile") != nil { // Building the commands for every flag would take too long.
			expectUsageError("--profile is empty", slices.Concat(path, args, []string{"--profile", ""})...)
		}
		if name != "group describe" && name != "group delete" {
			withEmpty := append(args[:max(len(args)-1, 0)], "")
			expectUsageError("", slices.Concat(path, withEmpty)...)
		}
		return nil
	})
	expectUsageError("--topics is empty", "group", "seek", "g", "--to", "end", "--topic", "", "--topic", "orders")
	expectUsageError("empty element", "backup", "restore", "--topic", "orders,")
	expectUsageError("--bootstrap is empty", "topic", "delete", "orders", "-b", "")
	expectUsageError("bootstrap.servers is empty", "topic", "delete", "orders", "-X", "brokers=")
	expectUsageError("argument 1 is empty", "topic", "list", "")
	expectUsageError("argument 1 is empty", "server", "")
}

// findAcceptedArgs returns the shortest list of arguments that passes a command's first check.
func findAcceptedArgs(t *testing.T, cmd *cobra.Command) []string {
	for n := range 4 {
		if args := slices.Repeat([]string{"1"}, n); cmd.ValidateArgs(args) == nil {
			return args
		}
	}
	t.Fatalf("%s accepts none of the lists of arguments", cmd.CommandPath())
	return nil
}
