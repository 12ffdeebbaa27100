package main

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/config"
)

// serverFlags are the flags of the server that set configs.
type serverFlags struct {
	overrides []string
	port      port
	data      directory
	join      []string
	expect    count
	logFormat choice
	logLevel  choice
}

func (f *serverFlags) add(cmd *cobra.Command) {
	f.logFormat.words = []string{"text", "json"}
	f.logLevel.words = []string{"debug", "info", "warn", "error"}
	flags := cmd.Flags()
	flags.Var(&f.port, "port", "Kafka listener on 127.0.0.1 at port `N`; 0 is any free one")
	flags.Var(&f.data, "data", "keep the data in `DIR`")
	flags.StringArrayVar(&f.join, "join", nil,
		"join the cluster of the node at `HOST[:PORT]` (default ports: own Serf port, 7946); may be repeated")
	flags.Var(&f.expect, "bootstrap-expect",
		"begin a new cluster as soon as `N` nodes see each other")
	flags.Var(&f.logFormat, "log-format", "log lines of `text` or json")
	flags.Var(&f.logLevel, "log-level", "log from this `level` on: debug, info, warn or error")
	flags.StringArrayVar(&f.overrides, "override", nil, "set a key, `key=value`; may be repeated")
	completeWords(cmd, "log-format", f.logFormat.words...)
	completeWords(cmd, "log-level", f.logLevel.words...)
}

// configs are the keys that the flags set.
func (f *serverFlags) configs() []config.Flag {
	all := []config.Flag{
		{
			Name: "--port", Key: config.Listeners.Name, Value: f.port.listener(),
			Instead: []string{config.AdvertisedListeners.Name},
		},
		{
			Name: "--data", Key: config.LogDirs.Name, Value: f.data.path,
			Instead: []string{config.LogDir.Name},
		},
		{Name: "--join", Key: config.ClusterJoin.Name, Value: strings.Join(f.join, ",")},
		{
			Name: "--bootstrap-expect", Key: config.ClusterBootstrapExpect.Name,
			Value: f.expect.digits,
		},
		{Name: "--log-format", Key: config.LoggerFormat.Name, Value: f.logFormat.word},
		{Name: "--log-level", Key: config.LoggerLevel.Name, Value: f.logLevel.word},
	}
	return slices.DeleteFunc(all, func(c config.Flag) bool { return c.Value == "" })
}

// port is a flag that takes the number of a TCP port.
type port struct {
	n     uint16
	given bool
}

func (p *port) String() string { return "" } // no default is shown: it is part of listeners
func (p *port) Type() string   { return "port" }

func (p *port) Set(s string) error {
	n, err := strconv.ParseUint(s, 10, 16)
	if err != nil {
		return fmt.Errorf("want a port, 0 to 65535")
	}
	p.n, p.given = uint16(n), true
	return nil
}

// listener is the value of listeners that the flag stands for, "" without the flag.
func (p *port) listener() string {
	if !p.given {
		return ""
	}
	return "PLAINTEXT://" + net.JoinHostPort("127.0.0.1", strconv.Itoa(int(p.n)))
}

// count is a flag that takes a number of nodes. What is too many, the key says.
type count struct{ digits string }

func (c *count) String() string { return c.digits }
func (c *count) Type() string   { return "count" }

func (c *count) Set(s string) error {
	if n, err := strconv.ParseUint(s, 10, 16); err != nil || n == 0 {
		return fmt.Errorf("want a number of nodes, 1 or more")
	}
	c.digits = s
	return nil
}

// directory is a flag that takes one directory.
type directory struct{ path string }

func (d *directory) String() string { return d.path }
func (d *directory) Type() string   { return "directory" }

func (d *directory) Set(s string) error {
	switch {
	case strings.TrimSpace(s) == "":
		return fmt.Errorf("want a directory")
	case strings.Contains(s, ","):
		return fmt.Errorf("want one directory: several are set by --override log.dirs=A,B")
	}
	d.path = s
	return nil
}

// choice is a flag that takes one of a few words.
type choice struct {
	word  string
	words []string
}

func (c *choice) String() string { return c.word }
func (c *choice) Type() string   { return strings.Join(c.words, "|") }

func (c *choice) Set(s string) error {
	if !slices.Contains(c.words, s) {
		last := len(c.words) - 1
		return fmt.Errorf("want %s or %s", strings.Join(c.words[:last], ", "), c.words[last])
	}
	c.word = s
	return nil
}
