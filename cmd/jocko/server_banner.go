package main

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/node"
)

// sayReady says what was found and what listens where, and what to do next.
func (s *serving) sayReady(n *node.Node) {
	r, took := n.Report(), time.Since(s.began)
	s.logger.Info("broker ready", "seconds", inSeconds(took), "listeners", advertised(r.Listeners),
		"admin", n.AdminAddr(), "dirs", strings.Join(r.Dirs, ","), "partitions", r.Partitions,
		"bytes", r.Bytes, "clean_stop_before", r.Clean, "disk_usage_percent", r.Ceiling, "cluster", n.ClusterID(), "node", r.Node, "nodes", r.Nodes)
	open := beyondLoopback(r.Listeners)
	if open != "" {
		s.logger.Warn("whoever reaches a listener may read, write and delete everything",
			"listeners", open)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "Jocko %s is ready after %.1f s.\n", buildVersion().Version, took.Seconds())
	fmt.Fprintf(&b, "  clients  %s\n", advertised(r.Listeners))
	fmt.Fprintf(&b, "  data     %s: %s\n", absolutePaths(r.Dirs), found(r))
	for _, dir := range r.Offline {
		fmt.Fprintf(&b, "           %s can't be used: see the log\n", dir)
	}
	fmt.Fprintf(&b, "  room     %s\n", room(r.Ceiling))
	if admin := n.AdminAddr(); admin != "" {
		fmt.Fprintf(&b, "  admin    http://%s/metrics\n", admin)
	}
	fmt.Fprintf(&b, "  cluster  %s\n", n.ClusterID())
	if r.Cluster != "" {
		fmt.Fprintf(&b, "  node     %d, one of %d; the others reach it at %s\n", r.Node, r.Nodes,
			r.Cluster)
	}
	if open != "" {
		fmt.Fprintf(&b, "Warning: whoever reaches %s may read, write and delete everything. "+
			"This version has neither TLS nor passwords.\n", open)
	}
	fmt.Fprintf(&b, "Next: %s\n", nextCommand(r))
	fmt.Fprint(s.out, b.String())
}

// room says what becomes of a disk that gets full. Kafka's users don't expect that records go for it.
func room(ceiling int) string {
	if ceiling >= 100 {
		return "early deletion is off (log.retention.disk.usage.percent=100); a full disk rejects writes"
	}
	return fmt.Sprintf("above %d%% of the disk, new records displace the oldest of the largest unprotected topic", ceiling)
}

// absolutePaths are directories as they are found from anywhere.
func absolutePaths(dirs []string) string {
	var all []string
	for _, dir := range dirs {
		all = append(all, absolute(dir))
	}
	return strings.Join(all, ", ")
}

// found says what a start found in the log dirs.
func found(r node.Report) string {
	switch {
	case r.Partitions == 0:
		return "no partitions yet"
	case r.Clean:
		return fmt.Sprintf("%s, %s, stopped in order", partitions(r.Partitions),
			humanBytes(r.Bytes))
	}
	return fmt.Sprintf("%s, %s, checked after a stop that wasn't in order",
		partitions(r.Partitions), humanBytes(r.Bytes))
}

func partitions(n int) string {
	if n == 1 {
		return "1 partition"
	}
	return fmt.Sprintf("%d partitions", n)
}

// advertised are the addresses that clients are told.
func advertised(listeners []node.ListenerReport) string {
	var all []string
	for _, l := range listeners {
		all = append(all, l.Advertised)
	}
	return strings.Join(all, ", ")
}

// beyondLoopback are the addresses of listeners that other machines may reach, "" if none can.
func beyondLoopback(listeners []node.ListenerReport) string {
	var open []string
	for _, l := range listeners {
		ip := net.ParseIP(l.Host)
		if l.Host != "localhost" && (ip == nil || !ip.IsLoopback()) {
			open = append(open, fmt.Sprintf("%s (bound to %s)", l.Advertised,
				cmp.Or(l.Host, "all interfaces")))
		}
	}
	return strings.Join(open, ", ")
}

// nextCommand is what to type next: a new broker wants a topic.
func nextCommand(r node.Report) string {
	command := "jocko topic list"
	if r.Partitions == 0 {
		command = "jocko topic create greetings --partitions 3"
	}
	usual := cmp.Or(os.Getenv(bootstrapEnv), defaultBootstrap)
	if at := r.Listeners[0].Advertised; at != usual {
		command += " --bootstrap " + at
	}
	return command
}

// sayStopping says that the broker was told to stop.
func (s *serving) sayStopping(cause error) {
	s.logger.Info("broker stopping", "reason", cause)
	fmt.Fprintln(s.out, "Stopping. A second Ctrl-C ends it at once.")
}

func (s *serving) sayStopped(took time.Duration) {
	s.logger.Info("broker stopped", "seconds", inSeconds(took))
	fmt.Fprintf(s.out, "Stopped after %.1f s.\n", took.Seconds())
}

// inSeconds is a duration as a number of seconds with three decimals.
func inSeconds(d time.Duration) float64 { return float64(d.Milliseconds()) / 1000 }
