// Command jocko is a Kafka-compatible broker and its command-line tools in one binary.
//
// A subcommand's constructor is listed in that of its parent, up to newRoot. The tools work against any Kafka cluster given in
// --bootstrap, except for those that send one of Jocko's own admin operations.
//
// A command takes its streams from cobra (InOrStdin, OutOrStdout, ErrOrStderr) and its lifetime from the context. Results go to
// stdout and diagnostics to stderr. The exit code is 0 on success, 1 on failure, 2 for a usage error and 3 for a result that is
// incomplete or unknown. apply --check exits with 4 for drift.
package main

import (
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"github.com/spf13/cobra"
)

// Exit codes shared by all commands.
const (
	exitOK    = 0
	exitError = 1
	exitUsage = 2
	// exitUnknown is the status of a command that could not examine everything. Nagios plugins use the same one.
	exitUnknown = 3
	// exitDrift is the status of apply --check for a cluster that differs from its files.
	exitDrift = 4
	// exitHangUp is the shell's status for a process killed by SIGHUP. Kafka's broker also exits with it, after a
	// clean shutdown.
	exitHangUp = 128 + 1
)

func main() {
	os.Exit(run(os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}

// run executes a command line and returns its exit code. The first interrupt or hangup cancels the command's context
// for a clean exit; a further interrupt kills the process.
func run(args []string, in io.Reader, out, errOut io.Writer) int {
	// A closed pipe (jocko consume | head) should cause EPIPE from Write, not a signal.
	signal.Ignore(syscall.SIGPIPE)
	ctx, gotSIGHUP, stop := notifyInterrupts()
	defer stop()

	root := newRoot(args...)
	root.SetArgs(args)
	root.PersistentPreRunE = func(cmd *cobra.Command, positional []string) error {
		root.PersistentPreRun(cmd, positional)            // Cobra calls only one of the two
		if cmd.CommandPath() == "jocko completion fish" { // Cobra adds this command during the execution
			cmd.RunE = printFishCompletion
		}
		return checkEmptyValues(cmd, args)
	}
	root.SetIn(in)
	textOut, textErr := newTextWriter(out), newTextWriter(errOut)
	defer textOut.flush()
	defer textErr.flush()
	root.SetOut(textOut)
	root.SetErr(textErr)
	cmd, err := root.ExecuteContextC(ctx)
	code := report(cmd, args, err)
	if gotSIGHUP() && (err == nil || errors.Is(err, context.Canceled)) {
		return exitHangUp
	}
	return code
}

// notifyInterrupts returns a context that the first termination signal cancels, and a function that reports whether
// that signal was SIGHUP. An ignored SIGHUP (nohup) stays ignored. The default handling of the other signals is
// restored before the context is canceled.
func notifyInterrupts() (ctx context.Context, gotSIGHUP func() bool, stop func()) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) {
		signal.Notify(signals, syscall.SIGHUP)
	}
	ctx, cancel := context.WithCancelCause(context.Background())
	go func() {
		select {
		case s := <-signals:
			signal.Ignore(syscall.SIGHUP) // closing a terminal sends two: the shell's and the kernel's
			signal.Stop(signals)
			cancel(interruption{s})
		case <-ctx.Done():
		}
	}()
	gotSIGHUP = func() bool { return context.Cause(ctx) == error(interruption{syscall.SIGHUP}) }
	return ctx, gotSIGHUP, func() {
		signal.Stop(signals)
		cancel(nil)
	}
}

// interruption is the signal that canceled a command.
type interruption struct{ os.Signal }

func (i interruption) Error() string { return i.String() }

// Unwrap makes the error match context.Canceled, so a command may return either ctx.Err or context.Cause.
func (i interruption) Unwrap() error { return context.Canceled }

// report prints the error with which the command line args has failed, if any, and returns the exit code.
func report(cmd *cobra.Command, args []string, err error) int {
	if err == nil || isClosedPipe(err) {
		return exitOK
	}
	f := describeFailure(cmd, err)
	// Parsing stops at the first invalid flag, which may precede --json.
	f.print(cmd.ErrOrStderr(), selectsJSON(cmd) || f.ExitCode == exitUsage && containsJSONFlag(args))
	return f.ExitCode
}

// containsJSONFlag reports whether an unparsed command line has --json or --format json.
func containsJSONFlag(args []string) bool {
	if end := slices.Index(args, "--"); end >= 0 {
		args = args[:end]
	}
	for i, arg := range args {
		if arg == "--json" || arg == "--format=json" || arg == "json" && i > 0 && args[i-1] == "--format" {
			return true
		}
	}
	return false
}
