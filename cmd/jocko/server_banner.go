package main

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// reportReady logs that the broker is ready and prints the startup banner.
func (s *serverRun) reportReady(n *node.Node) {
	r, took := n.Report(), time.Since(s.started)
	s.console.Start(n, r)
	s.logger.Info("broker ready", "seconds", inSeconds(took), "listeners", advertisedAddrs(r.Listeners),
		"admin", n.AdminAddr(), "dirs", strings.Join(r.Dirs, ","), "partitions", r.Partitions,
		"bytes", r.Bytes, "recovered", !r.Clean && !r.AllNew && r.Partitions > 0, "disk_ceiling_percent", r.Ceiling,
		"cluster", n.ClusterID(), "node", r.Node, "nodes", r.Nodes)
	warnings := s.warnOfExposure(r)
	var b strings.Builder
	fmt.Fprintf(&b, "Jocko %s is ready after %.1f s.\n", buildVersion().Version, took.Seconds())
	b.WriteString(describeServices(r, describeLogs(r)))
	if admin := n.AdminAddr(); admin != "" {
		scheme := adminScheme(r)
		fmt.Fprintf(&b, "  console  %s\n", s.console.Describe(scheme, admin))
		fmt.Fprintf(&b, "  admin    %s://%s/metrics\n", scheme, admin)
	}
	fmt.Fprintf(&b, "  cluster  %s\n", n.ClusterID())
	if r.Cluster != "" {
		fmt.Fprintf(&b, "  node     %d, one of %d; inter-node address %s\n", r.Node, r.Nodes,
			r.Cluster)
	}
	b.WriteString(warnings)
	if len(r.LostTopics) > 0 && len(r.Offline) == 0 {
		fmt.Fprintf(&b, "Warning: partitions of %s are offline, because their files are missing or corrupt.\n"+
			"Check that all disks are mounted.\n"+
			"If the files cannot be restored, the next command shows what is lost and offers to continue without it.\n",
			client.Plural(int64(len(r.LostTopics)), "topic"))
	}
	fmt.Fprintf(&b, "Next: %s\n", nextCommand(r))
	fmt.Fprint(s.out, b.String())
}

// describeServices returns the lines of the banner that are known before a start. logs describes what the directories hold.
func describeServices(r node.Report, logs string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "  clients  %s\n", cmp.Or(advertisedAddrs(r.Listeners), "none: this node is a dedicated controller"))
	fmt.Fprintf(&b, "  data     %s: %s\n", absolutePaths(r.Dirs), logs)
	for _, dir := range r.Offline {
		fmt.Fprintf(&b, "           %s is offline: see the log\n", dir)
	}
	if r.Role != config.ControllerOnly {
		fmt.Fprintf(&b, "  disk     %s\n", describeDiskPolicy(r.Ceiling))
	}
	if r.SchemaRegistry != nil {
		fmt.Fprintf(&b, "  schemas  %s\n", r.SchemaRegistry.Advertised)
	}
	return b.String()
}

// warnOfExposure logs the listeners that other hosts can reach without protection, and returns the same as lines of the banner.
func (s *serverRun) warnOfExposure(r node.Report) string {
	endpoints := slices.Clone(r.Listeners)
	if r.SchemaRegistry != nil {
		endpoints = append(endpoints, *r.SchemaRegistry)
	}
	exposed := exposedAddrs(endpoints, func(l node.ListenerReport) bool { return l.Open })
	unencrypted := exposedAddrs(endpoints, func(l node.ListenerReport) bool { return !l.Open && !l.Protocol.UsesTLS() })
	if unencrypted != "" {
		s.logger.Warn("plaintext listener is exposed; records and credentials are not encrypted", "listeners", unencrypted)
	}
	if exposed != "" {
		s.logger.Warn("unauthenticated listener is exposed; any client can read, write and delete all data",
			"listeners", exposed)
	}
	var b strings.Builder
	if exposed != "" {
		fmt.Fprintf(&b, "Warning: any client that can reach %s can read, write and delete all data. "+
			"Enable TLS and authentication before production use.\n", exposed)
	}
	if unencrypted != "" {
		fmt.Fprintf(&b, "Warning: traffic to %s is not encrypted.\n", unencrypted)
	}
	return b.String()
}

func adminScheme(r node.Report) string {
	if r.AdminTLS {
		return "https"
	}
	return "http"
}

// describeDiskPolicy describes what happens when a disk fills up.
func describeDiskPolicy(ceiling int) string {
	if ceiling >= 100 {
		return "a full disk rejects writes; --retain 85% deletes the oldest records instead"
	}
	return fmt.Sprintf("above %d%% usage, the oldest records of unprotected topics are deleted early", ceiling)
}

// absolutePaths returns the absolute paths of dirs, comma separated.
func absolutePaths(dirs []string) string {
	var all []string
	for _, dir := range dirs {
		all = append(all, absolute(dir))
	}
	return strings.Join(all, ", ")
}

// describeLogs summarizes the contents of the log directories at startup.
func describeLogs(r node.Report) string {
	switch {
	case r.Role == config.ControllerOnly:
		return "metadata only"
	case r.Partitions == 0:
		return "no partitions yet"
	case r.AllNew:
		return partitionCount(r.Partitions) + ", just created"
	case r.Clean:
		return fmt.Sprintf("%s, %s, loaded after a clean shutdown", partitionCount(r.Partitions),
			config.HumanBytes(r.Bytes))
	}
	return fmt.Sprintf("%s, %s, recovered after an unclean shutdown",
		partitionCount(r.Partitions), config.HumanBytes(r.Bytes))
}

func partitionCount(n int) string {
	if n == 1 {
		return "1 partition"
	}
	return fmt.Sprintf("%d partitions", n)
}

// advertisedAddrs returns the advertised addresses, comma separated.
func advertisedAddrs(listeners []node.ListenerReport) string {
	var all []string
	for _, l := range listeners {
		all = append(all, l.Advertised)
	}
	return strings.Join(all, ", ")
}

// exposedAddrs lists the selected listeners that are not bound to loopback, or returns "" if there are none.
func exposedAddrs(listeners []node.ListenerReport, selected func(node.ListenerReport) bool) string {
	var exposed []string
	for _, l := range listeners {
		ip := net.ParseIP(l.Host)
		if selected(l) && l.Host != "localhost" && (ip == nil || !ip.IsLoopback()) {
			exposed = append(exposed, fmt.Sprintf("%s (bound to %s)", l.Advertised,
				cmp.Or(l.Host, "all interfaces")))
		}
	}
	return strings.Join(exposed, ", ")
}

// nextCommand suggests a command to run next: recovering lost topics, or creating one if the broker has none.
func nextCommand(r node.Report) string {
	command := "jocko topic list"
	switch {
	case r.Role == config.ControllerOnly:
		return "jocko cluster health --bootstrap BROKER:PORT"
	case len(r.Offline) > 0: // its partitions are not lost if the disk is merely not mounted
		command = "jocko doctor"
	case len(r.LostTopics) == 1:
		command = "jocko partition recover " + r.LostTopics[0]
	case len(r.LostTopics) > 1:
		command = "jocko partition recover --all"
	case r.Partitions == 0:
		command = "jocko topic create greetings --partitions 3"
	}
	defaultAddr := cmp.Or(os.Getenv(bootstrapEnv), defaultBootstrap)
	if at := r.Listeners[0].Advertised; at != defaultAddr {
		command += " --bootstrap " + at
	}
	return command
}

// reportStopping reports that shutdown has started.
func (s *serverRun) reportStopping(cause error) {
	s.logger.Info("broker stopping", "reason", cause)
	fmt.Fprintln(s.out, "Stopping. Press Ctrl-C again to exit immediately.")
}

func (s *serverRun) reportStopped(took time.Duration) {
	s.logger.Info("broker stopped", "seconds", inSeconds(took))
	fmt.Fprintf(s.out, "Stopped after %.1f s.\n", took.Seconds())
}

// inSeconds returns d in seconds, truncated to milliseconds.
func inSeconds(d time.Duration) float64 { return float64(d.Milliseconds()) / 1000 }
