package main

import (
	"errors"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
)

// colorMode is the value of --color.
type colorMode string

const (
	colorAuto   colorMode = "auto"
	colorAlways colorMode = "always"
	colorNever  colorMode = "never"
)

func (m *colorMode) String() string { return string(*m) }
func (m *colorMode) Type() string   { return "auto|always|never" }

// Set implements pflag.Value. It fails unless s is auto, always or never.
func (m *colorMode) Set(s string) error {
	switch v := colorMode(s); v {
	case colorAuto, colorAlways, colorNever:
		*m = v
		return nil
	}
	return errors.New("want auto, always or never")
}

// addColorFlag adds --color to every command. A command whose output may have color receives a colorWriter from
// OutOrStdout and ErrOrStderr, so a function that prints needs only its writer; see paint.
func addColorFlag(root *cobra.Command) {
	mode := colorAuto
	root.PersistentFlags().Var(&mode, "color", "`when` to use color: auto (on a terminal), always or never")
	completeValues(root, "color", string(colorAuto), string(colorAlways), string(colorNever))
	root.PersistentPreRun = func(cmd *cobra.Command, _ []string) {
		if selectsJSON(cmd) {
			return
		}
		if out := cmd.OutOrStdout(); mode.enables(isTerminal(out)) {
			cmd.SetOut(colorWriter{out})
		}
		if out := cmd.ErrOrStderr(); mode.enables(isTerminal(out)) {
			cmd.SetErr(colorWriter{out})
		}
	}
}

// enables reports whether a stream gets color. As https://no-color.org specifies, the flag overrides NO_COLOR.
func (m colorMode) enables(terminal bool) bool {
	if m != colorAuto {
		return m == colorAlways
	}
	return terminal && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
}

// colorWriter marks a stream that displays ANSI colors.
type colorWriter struct{ io.Writer }

// withColorOf returns a writer to buffer that has color if stream does.
func withColorOf(stream, buffer io.Writer) io.Writer {
	if _, hasColor := stream.(colorWriter); hasColor {
		return colorWriter{buffer}
	}
	return buffer
}

// style is the parameter of an ANSI SGR sequence.
type style string

const (
	stylePlain   style = ""
	styleHeading style = "1"  // bold
	styleBad     style = "31" // red
	styleGood    style = "32" // green
	styleWarning style = "33" // yellow
)

// paint returns text in a style if w displays colors, and otherwise unchanged. The result must reach a textWriter.
func paint(w io.Writer, s style, text string) string {
	if _, hasColor := w.(colorWriter); !hasColor || s == stylePlain {
		return text
	}
	return controlSequence + string(s) + "m" + text + controlSequence + "0m"
}

// stateStyles holds the styles of the states and results that commands print, in lower case. Others are plain.
var stateStyles = map[string]style{
	"ok": styleGood, "up": styleGood, "online": styleGood, "healthy": styleGood, "stable": styleGood, "mirroring": styleGood,
	"running": styleGood,

	"under-replicated": styleWarning, "reassigning": styleWarning, "unknown": styleWarning, "warning": styleWarning,
	"preparingrebalance": styleWarning, "completingrebalance": styleWarning, "assigning": styleWarning,
	"degraded": styleWarning, "reconciling": styleWarning, "notready": styleWarning, "maintenance": styleWarning, "decommissioning": styleWarning,
	"waiting": styleWarning, "paused": styleWarning, "promoting": styleWarning, "retrying": styleWarning,

	"offline": styleBad, "under-min-isr": styleBad, "no leader": styleBad, "unavailable": styleBad, "fenced": styleBad,
	"unhealthy": styleBad, "critical": styleBad, "failed": styleBad, "failing": styleBad, "kept": styleBad, "no_worker": styleBad,
}

// paintState is like paint with the style of a state, such as "offline". A detail may follow the state after a colon.
func paintState(w io.Writer, state string) string {
	name, _, _ := strings.Cut(state, ":")
	return paint(w, stateStyles[strings.ToLower(name)], state)
}
