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

// serverFlags holds the server flags that set configs.
type serverFlags struct {
	overrides []string
	port      portFlag
	data      dirFlag
	join      []string
	expect    countFlag
	retain    percentFlag
	apply     string
	registry  string
	logFormat enumFlag
	logLevel  enumFlag
}

func (f *serverFlags) add(cmd *cobra.Command) {
	f.logFormat.values = []string{"text", "json"}
	f.logLevel.values = []string{"debug", "info", "warn", "error"}
	flags := cmd.Flags()
	flags.Var(&f.port, "port", "listen for Kafka clients on 127.0.0.1 at port `N` (0: any free port)")
	flags.Var(&f.data, "data", "store data in `DIR`")
	flags.StringArrayVar(&f.join, "join", nil,
		"join the cluster of the node at `HOST[:PORT]` (default ports: this node's Serf port, 7946); may be repeated")
	flags.Var(&f.expect, "bootstrap-expect",
		"bootstrap a new cluster once `N` nodes have discovered each other")
	flags.Var(&f.retain, "retain",
		"delete the oldest records before their retention ends once logs use `PERCENT` of a disk, such as 85%")
	flags.StringVar(&f.apply, "apply", "", "apply the topics, users, ACLs and quotas of `FILE` at startup; see jocko apply")
	addRegistryFlag(cmd, &f.registry)
	flags.Var(&f.logFormat, "log-format", "log format: `text` or json")
	flags.Var(&f.logLevel, "log-level", "minimum log `level`: debug, info, warn or error")
	flags.StringArrayVar(&f.overrides, "override", nil, "set a config as `key=value`; may be repeated")
	completeValues(cmd, "log-format", f.logFormat.values...)
	completeValues(cmd, "log-level", f.logLevel.values...)
}

// addRegistryFlag adds the flag that sets schema.registry.listener.
func addRegistryFlag(cmd *cobra.Command, listener *string) {
	cmd.Flags().StringVar(listener, "schema-registry", "", "serve a schema registry; to choose its address, write --schema-registry=`[HOST:]PORT`")
	cmd.Flags().Lookup("schema-registry").NoOptDefVal = "8081"
}

// configs returns the configs set by the flags.
func (f *serverFlags) configs() []config.Flag {
	all := []config.Flag{
		{
			Name: "--port", Key: config.Listeners.Name, Value: f.port.listener(),
			Supersedes: []string{config.AdvertisedListeners.Name},
		},
		{
			Name: "--data", Key: config.LogDirs.Name, Value: f.data.path,
			Supersedes: []string{config.LogDir.Name},
		},
		{Name: "--join", Key: config.ClusterJoin.Name, Value: strings.Join(f.join, ",")},
		{
			Name: "--bootstrap-expect", Key: config.ClusterBootstrapExpect.Name,
			Value: f.expect.digits,
		},
		{Name: "--retain", Key: config.LogRetentionDiskUsagePercent.Name, Value: f.retain.digits},
		{Name: "--apply", Key: config.ApplyFile.Name, Value: f.apply},
		{Name: "--schema-registry", Key: config.SchemaRegistryListener.Name, Value: f.registry},
		{Name: "--log-format", Key: config.LoggerFormat.Name, Value: f.logFormat.value},
		{Name: "--log-level", Key: config.LoggerLevel.Name, Value: f.logLevel.value},
	}
	return slices.DeleteFunc(all, func(c config.Flag) bool { return c.Value == "" })
}

// portFlag is a flag value that holds a TCP port.
type portFlag struct {
	n     uint16
	isSet bool
}

func (p *portFlag) String() string { return "" } // the default comes from listeners
func (p *portFlag) Type() string   { return "port" }

// Set implements pflag.Value. It fails unless s is a number from 0 to 65535.
func (p *portFlag) Set(s string) error {
	n, err := strconv.ParseUint(s, 10, 16)
	if err != nil {
		return fmt.Errorf("want a port, 0 to 65535")
	}
	p.n, p.isSet = uint16(n), true
	return nil
}

// listener returns the equivalent value of listeners, or "" if the flag is not set.
func (p *portFlag) listener() string {
	if !p.isSet {
		return ""
	}
	return "PLAINTEXT://" + net.JoinHostPort("127.0.0.1", strconv.Itoa(int(p.n)))
}

// countFlag is a flag value that holds a number of nodes. The config key enforces the upper limit.
type countFlag struct{ digits string }

func (c *countFlag) String() string { return c.digits }
func (c *countFlag) Type() string   { return "count" }

// Set implements pflag.Value. It fails unless s is a number from 1 to 65535.
func (c *countFlag) Set(s string) error {
	if n, err := strconv.ParseUint(s, 10, 16); err != nil || n == 0 {
		return fmt.Errorf("want a number of nodes, 1 or more")
	}
	c.digits = s
	return nil
}

// percentFlag is a flag value that holds a percentage.
type percentFlag struct{ digits string }

func (p *percentFlag) String() string { return p.digits }
func (p *percentFlag) Type() string   { return "percentage" }

// Set implements pflag.Value. It fails unless s is a whole number from 1 to 100 followed by a percent sign, without
// which it could be mistaken for a time or a size.
func (p *percentFlag) Set(s string) error {
	digits, isPercent := strings.CutSuffix(s, "%")
	if n, err := strconv.ParseUint(digits, 10, 8); !isPercent || err != nil || n == 0 || n > 100 {
		return fmt.Errorf("want a percentage from 1%% to 100%%, such as 85%%")
	}
	p.digits = digits
	return nil
}

// dirFlag is a flag value that holds one directory.
type dirFlag struct{ path string }

func (d *dirFlag) String() string { return d.path }
func (d *dirFlag) Type() string   { return "directory" }

// Set implements pflag.Value. It fails unless s names exactly one directory.
func (d *dirFlag) Set(s string) error {
	switch {
	case strings.TrimSpace(s) == "":
		return fmt.Errorf("want a directory")
	case strings.Contains(s, ","):
		return fmt.Errorf("want one directory: for several, use --override log.dirs=A,B")
	}
	d.path = s
	return nil
}

// enumFlag is a flag value restricted to a fixed set of strings.
type enumFlag struct {
	value  string
	values []string
}

func (c *enumFlag) String() string { return c.value }
func (c *enumFlag) Type() string   { return strings.Join(c.values, "|") }

// Set implements pflag.Value. It fails unless s is one of the allowed values.
func (c *enumFlag) Set(s string) error {
	if !slices.Contains(c.values, s) {
		last := len(c.values) - 1
		return fmt.Errorf("want %s or %s", strings.Join(c.values[:last], ", "), c.values[last])
	}
	c.value = s
	return nil
}
