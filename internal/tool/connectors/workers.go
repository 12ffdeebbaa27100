package connectors

import (
	"context"
	"net"
	"net/url"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// A workerSet has the workers of all Connect clusters, which are the members of the groups with the protocol type connect.
type workerSet struct {
	groups []string        // that have members
	live   map[string]bool // by host:port
	// isComplete means that no other worker runs. ACLs can hide groups, and a group names no workers during a rebalance.
	isComplete bool
}

// findWorkers never fails, because the status topics are useful without it.
func findWorkers(ctx context.Context, adm client.Client) *workerSet {
	listed, err := client.ListGroups(ctx, adm, nil, nil)
	set := &workerSet{live: make(map[string]bool), isComplete: err == nil}
	for _, g := range listed {
		if g.ProtocolType == "connect" && g.State != "Empty" && g.State != "Dead" {
			set.groups = append(set.groups, g.Group)
		}
	}
	if len(set.groups) == 0 {
		return set
	}
	described, err := adm.DescribeGroups(ctx, set.groups...)
	set.isComplete = set.isComplete && err == nil
	for _, name := range set.groups {
		g := described[name]
		set.isComplete = set.isComplete && g.Err == nil && g.State == "Stable"
		for _, member := range g.Members {
			joined, isWorker := member.Join.AsConnect()
			if !isWorker {
				set.isComplete = false
			} else if address, err := url.Parse(joined.URL); err == nil {
				set.live[address.Host] = true
			}
		}
	}
	return set
}

// markAbandoned sets the state NoWorker where a connector or a task should run, but its worker is known to have left. It skips the
// copies of a mirror, whose workers belong to another cluster. It returns false if a worker was not found, but ACLs may hide its group.
func (w *workerSet) markAbandoned(ctx context.Context, adm client.Client, connectors []Connector) (isCertain bool) {
	abandoned := make(map[string][]*Status) // by status topic
	for i := range connectors {
		c := &connectors[i]
		statuses := []*Status{&c.Status}
		for j := range c.Tasks {
			statuses = append(statuses, &c.Tasks[j].Status)
		}
		for _, s := range statuses {
			if w.hasLostWorker(s) {
				abandoned[c.StatusTopic] = append(abandoned[c.StatusTopic], s)
			}
		}
	}
	if len(abandoned) == 0 {
		return true
	}
	if !client.MayDescribeCluster(ctx, adm) {
		return false
	}
	mirrors, _ := client.ListMirrorsIfSupported(ctx, adm) // without the list, a copy is reported too
	for _, m := range mirrors {
		for _, t := range m.Topics {
			if t.State != client.MirrorPromoted {
				delete(abandoned, t.Name)
			}
		}
	}
	for _, statuses := range abandoned {
		for _, s := range statuses {
			s.State = NoWorker
		}
	}
	return true
}

func (w *workerSet) hasLostWorker(s *Status) bool {
	shouldRun := s.State == running || s.State == unassigned || s.State == restarting
	_, _, err := net.SplitHostPort(s.Worker)
	hasAddress := err == nil // the workers of MirrorMaker's own mode have names instead
	return w.isComplete && shouldRun && hasAddress && !w.live[s.Worker]
}
