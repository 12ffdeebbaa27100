package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/travisjeffery/jocko/internal/base/vfs"
)

// newMan returns the command that writes manual pages for packagers.
func newMan() *cobra.Command {
	return &cobra.Command{
		Use:   "man DIR",
		Short: "Write manual pages into a directory",
		Long: `Write a manual page for each command into DIR, creating it if necessary. Existing files
that match jocko*.1 are removed first.`,
		Hidden:  true,
		Example: `  jocko man /usr/local/share/man/man1`,
		Args:    cobra.MatchAll(requireArgs("DIR"), maxArgs(1)),
		RunE:    func(cmd *cobra.Command, args []string) error { return writeMan(cmd.Root(), args[0]) },
	}
}

func writeMan(root *cobra.Command, dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	old, err := filepath.Glob(filepath.Join(dir, "jocko*.1"))
	if err != nil {
		return err
	}
	for _, name := range old {
		if err := vfs.RemoveIfExists(vfs.OS(), name); err != nil {
			return err
		}
	}
	return walkManCommands(root, func(cmd *cobra.Command) error {
		name := filepath.Join(dir, manName(cmd)+".1")
		return os.WriteFile(name, manPage(cmd), 0o644)
	})
}

// walkManCommands calls f for every command listed in help, parents first.
func walkManCommands(cmd *cobra.Command, f func(*cobra.Command) error) error {
	if err := f(cmd); err != nil {
		return err
	}
	for _, child := range manChildren(cmd) {
		if err := walkManCommands(child, f); err != nil {
			return err
		}
	}
	return nil
}

// manChildren returns the subcommands that get a page. It omits help and completion, which cobra adds only when it
// executes a command.
func manChildren(cmd *cobra.Command) []*cobra.Command {
	var out []*cobra.Command
	for _, child := range cmd.Commands() {
		shown := child.IsAvailableCommand() || child.IsAdditionalHelpTopicCommand()
		if shown && child.Name() != "help" && child.Name() != "completion" {
			out = append(out, child)
		}
	}
	return out
}

func manName(cmd *cobra.Command) string { return strings.ReplaceAll(cmd.CommandPath(), " ", "-") }

// manPage renders a command's page in man(7) format. It omits the date to keep the output reproducible.
func manPage(cmd *cobra.Command) []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, ".\\\" Written by jocko man.\n.TH %s 1 \"\" Jocko \"User Commands\"\n",
		roff(strings.ToUpper(manName(cmd))))
	fmt.Fprintf(&b, ".SH NAME\n%s \\- %s\n", roff(manName(cmd)), roff(cmd.Short))
	fmt.Fprintf(&b, ".SH SYNOPSIS\n.B %s\n", roff(cmd.UseLine()))
	b.WriteString(".SH DESCRIPTION\n")
	about := cmd.Long
	if about == "" {
		about = cmd.Short + "."
	}
	manText(&b, about)
	for _, alias := range cmd.Aliases {
		fmt.Fprintf(&b, ".PP\nAlias: %s.\n", roff(cmd.Parent().CommandPath()+" "+alias))
	}
	manFlags(&b, cmd)
	if cmd.Example != "" {
		b.WriteString(".SH EXAMPLES\n")
		manLiteral(&b, strings.Split(cmd.Example, "\n"))
	}
	manCommands(&b, cmd)
	manSeeAlso(&b, cmd)
	return b.Bytes()
}

// manText writes paragraphs, keeping indented lines verbatim.
func manText(b *bytes.Buffer, text string) {
	for i, paragraph := range strings.Split(strings.TrimSpace(text), "\n\n") {
		if i > 0 {
			b.WriteString(".PP\n")
		}
		lines := strings.Split(paragraph, "\n")
		for len(lines) > 0 {
			n := 0
			for n < len(lines) && strings.HasPrefix(lines[n], " ") {
				n++
			}
			if n > 0 {
				manLiteral(b, lines[:n])
				lines = lines[n:]
				continue
			}
			fmt.Fprintf(b, "%s\n", roff(lines[0]))
			lines = lines[1:]
		}
	}
}

func manLiteral(b *bytes.Buffer, lines []string) {
	b.WriteString(".nf\n")
	for _, line := range lines {
		fmt.Fprintf(b, "%s\n", roff(line))
	}
	b.WriteString(".fi\n")
}

// manFlags writes the OPTIONS section for a command's flags.
func manFlags(b *bytes.Buffer, cmd *cobra.Command) {
	first := true
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Hidden || f.Name == "help" || f.Name == "version" {
			return
		}
		if first {
			b.WriteString(".SH OPTIONS\n")
			first = false
		}
		value, usage := pflag.UnquoteUsage(f)
		name := "--" + f.Name
		if f.Shorthand != "" {
			name = "-" + f.Shorthand + ", " + name
		}
		fmt.Fprintf(b, ".TP\n\\fB%s\\fR", roff(name))
		if value != "" {
			fmt.Fprintf(b, " \\fI%s\\fR", roff(value))
		}
		fmt.Fprintf(b, "\n%s%s\n", roff(usage), roff(manDefault(f)))
	})
}

// manDefault returns a flag's "(default ...)" suffix, or "" if the default is a zero value or the usage already
// states it.
func manDefault(f *pflag.Flag) string {
	switch f.DefValue {
	case "", "false", "[]", "0", "0s":
		return ""
	}
	if strings.Contains(f.Usage, "(default ") || strings.Contains(f.Usage, "; default ") {
		return ""
	}
	return " (default " + f.DefValue + ")"
}

func manCommands(b *bytes.Buffer, cmd *cobra.Command) {
	children := manChildren(cmd)
	if len(children) == 0 {
		return
	}
	b.WriteString(".SH COMMANDS\n")
	for _, child := range children {
		fmt.Fprintf(b, ".TP\n.BR %s (1)\n%s.\n", roff(manName(child)), roff(child.Short))
	}
}

// manSeeAlso links to the parent command, if there is one.
func manSeeAlso(b *bytes.Buffer, cmd *cobra.Command) {
	if parent := cmd.Parent(); parent != nil {
		fmt.Fprintf(b, ".SH SEE ALSO\n.BR %s (1)\n", roff(manName(parent)))
	}
}

var roffEscapes = strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", `\(ga`, "^", `\(ha`,
	"~", `\(ti`)

// roff escapes a line so that roff interprets none of it as a request or special character.
func roff(s string) string {
	s = roffEscapes.Replace(s)
	if strings.HasPrefix(s, ".") {
		s = `\&` + s
	}
	return s
}
