package group

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/testing/script"
)

// Script commands for classic groups. A client's member IDs are its name plus a number.
//
//	join GROUP client=a [member=a-1] [instance=i] [version=9] [type=consumer] [protocols=range:x,sticky:y]
//	     [session=10s] [rebalance=30s] [reason=why]
//	sync GROUP member=a-1 generation=1 [instance=i] [type=] [protocol=] [assign=a-1:x,b-2:y]
//	heartbeat GROUP member=a-1 generation=1 [instance=i]
//	leave GROUP a-1 [a-1/i] [/i]
//	describe GROUP
//	list [states=Stable,Empty] [types=classic]
//	metrics
//
// Protocol metadata in brackets, as in range:[a+b], is a ConsumerProtocolSubscription to those topics. A number, as
// in range:1000, is that many bytes.
func init() {
	commands["join"] = (*rig).join
	commands["sync"] = (*rig).sync
	commands["heartbeat"] = func(r *rig, c script.Command) string {
		rq := &protocol.HeartbeatRequest{
			GroupId: c.Arg(0), MemberId: r.id(c.Options["member"]),
			GenerationId: int32(c.Int("generation", 0)), GroupInstanceId: c.Null("instance"),
		}
		return r.async(func() string {
			return c.Options["member"] + ": " + errorName(r.c.Heartbeat(context.Background(), rq))
		})
	}
	commands["leave"] = (*rig).leave
	commands["describe"] = (*rig).describe
	commands["list"] = (*rig).list
	commands["metrics"] = func(r *rig, c script.Command) string { return r.metrics() }
	printers[2] = func(k, v protocol.Record) string {
		value, _ := v.(*protocol.GroupMetadataValue)
		return printGroup(k.(*protocol.GroupMetadataKey).Group, value)
	}
	states = append(states, showClassic)
	checks = append(checks, func(r *rig, m *StateMachine) string {
		for id, generation := range r.ackedGenerations {
			g, ok := m.groups[id].(*classicGroup)
			if !ok || g.generation < generation {
				return fmt.Sprintf("acknowledged assignment of generation %d of group %s was lost", generation, id)
			}
		}
		return ""
	})
}

// bytesOf converts a script word to metadata bytes.
func bytesOf(word string) []byte {
	var n int
	if topics, ok := strings.CutPrefix(word, "["); ok {
		s := &protocol.ConsumerProtocolSubscription{Topics: strings.Split(strings.TrimSuffix(topics,
			"]"), "+")}
		e := protocol.NewEncoder()
		e.Int16(3)
		s.Encode(e, 3)
		return slices.Clone(e.Bytes())
	}
	if _, err := fmt.Sscanf(word, "%d", &n); err == nil {
		return make([]byte, n)
	}
	return []byte(word)
}

// formatBytes formats metadata for script output.
func formatBytes(b []byte) string {
	var s protocol.ConsumerProtocolSubscription
	switch {
	case len(b) == 0:
		return "-"
	case b[0] == 0 && readSubscription(b, &s) == nil && len(s.Topics) > 0:
		return "[" + strings.Join(s.Topics, "+") + "]"
	case len(b) > 30, !utf8.Valid(b) || strings.ContainsFunc(string(b), unicode.IsControl):
		return fmt.Sprintf("%d bytes", len(b))
	}
	return string(b)
}

func (r *rig) join(c script.Command) string {
	rq := &protocol.JoinGroupRequest{
		GroupId: c.Arg(0), MemberId: r.id(c.Options["member"]), GroupInstanceId: c.Null("instance"),
		SessionTimeoutMs:   millis(c, "session", 10*time.Second),
		RebalanceTimeoutMs: millis(c, "rebalance", 30*time.Second), Reason: c.Null("reason"),
		ProtocolType: "consumer",
	}
	if typ, ok := c.Options["type"]; ok {
		rq.ProtocolType = typ
	}
	protocols, ok := c.Options["protocols"]
	if !ok {
		protocols = "range:x"
	}
	for _, p := range strings.Split(protocols, ",") {
		if name, data, _ := strings.Cut(p, ":"); name != "" {
			rq.Protocols = append(rq.Protocols, protocol.JoinGroupRequestProtocol{
				Name:     name,
				Metadata: bytesOf(data),
			})
		}
	}
	cl := Client{ID: c.Options["client"], Host: "/127.0.0.1", Version: int16(c.Int("version", 9))}
	return r.async(func() string {
		return printJoin(cl.ID, r.c.JoinGroup(context.Background(), cl, rq))
	})
}

func printJoin(client string, a *protocol.JoinGroupResponse) string {
	out := fmt.Sprintf("%s: join %s", client, codeName(a.ErrorCode))
	if a.MemberId != "" {
		out += " member=" + a.MemberId
	}
	if a.ErrorCode != 0 && a.GenerationId < 0 {
		return out
	}
	out += fmt.Sprintf(" generation=%d %s/%s leader=%s", a.GenerationId, orNull(a.ProtocolType),
		orNull(a.ProtocolName), a.Leader)
	if a.SkipAssignment {
		out += " skip-assignment"
	}
	for _, m := range a.Members {
		out += " " + m.MemberId + ":" + formatBytes(m.Metadata)
	}
	return out
}

func (r *rig) sync(c script.Command) string {
	rq := &protocol.SyncGroupRequest{
		GroupId: c.Arg(0), MemberId: r.id(c.Options["member"]),
		GenerationId: int32(c.Int("generation", 0)), GroupInstanceId: c.Null("instance"),
		ProtocolType: c.Null("type"), ProtocolName: c.Null("protocol"),
	}
	for _, w := range strings.Split(c.Options["assign"], ",") {
		if member, data, ok := strings.Cut(w, ":"); ok {
			rq.Assignments = append(rq.Assignments,
				protocol.SyncGroupRequestAssignment{
					MemberId:   r.id(member),
					Assignment: bytesOf(data),
				})
		}
	}
	return r.async(func() string {
		a := r.c.SyncGroup(context.Background(), rq)
		out := fmt.Sprintf("%s: sync %s", c.Options["member"], codeName(a.ErrorCode))
		if a.ErrorCode != 0 {
			return out
		}
		r.mu.Lock()
		r.ackedGenerations[rq.GroupId] = max(r.ackedGenerations[rq.GroupId], rq.GenerationId)
		r.mu.Unlock()
		return fmt.Sprintf("%s %s/%s %s", out, orNull(a.ProtocolType), orNull(a.ProtocolName),
			formatBytes(a.Assignment))
	})
}

func (r *rig) leave(c script.Command) string {
	var identities []protocol.LeaveGroupRequestMemberIdentity
	for _, w := range c.Words[1:] {
		member, instance, ok := strings.Cut(w, "/")
		id := protocol.LeaveGroupRequestMemberIdentity{MemberId: r.id(member)}
		if ok {
			id.GroupInstanceId = &instance
		}
		identities = append(identities, id)
	}
	return r.async(func() string {
		members, err := r.c.LeaveGroup(context.Background(), c.Arg(0), identities)
		out := "leave " + errorName(err)
		for _, m := range members {
			out += fmt.Sprintf(" %s/%s:%s", m.MemberId, orNull(m.GroupInstanceId),
				codeName(m.ErrorCode))
		}
		return out
	})
}

func (r *rig) describe(c script.Command) string {
	return r.async(func() string {
		d, err := r.c.DescribeGroup(context.Background(), c.Arg(0))
		out := fmt.Sprintf("describe %s %s state=%s type=%s data=%s", d.GroupId, errorName(err),
			d.GroupState, d.ProtocolType, d.ProtocolData)
		if text, ok := protocol.TextOf(err); ok {
			out += " " + text
		}
		for _, m := range d.Members {
			out += fmt.Sprintf("\n  %s/%s client=%s host=%s protocols=%s assignment=%s", m.MemberId,
				orNull(m.GroupInstanceId), m.ClientId, m.ClientHost, formatBytes(m.MemberMetadata),
				formatBytes(m.MemberAssignment))
		}
		return out
	})
}

func (r *rig) list(c script.Command) string {
	split := func(s string) []string {
		if s == "" {
			return nil
		}
		return strings.Split(s, ",")
	}
	return r.async(func() string {
		groups, err := r.c.List(context.Background(), split(c.Options["states"]),
			split(c.Options["types"]), nil)
		out := "list " + errorName(err)
		for _, g := range groups {
			out += fmt.Sprintf(" %s/%s/%s/%s", g.ID, g.ProtocolType, g.State, g.Kind)
		}
		return out
	})
}

func printGroup(group string, v *protocol.GroupMetadataValue) string {
	if v == nil {
		return group + " tombstone"
	}
	out := fmt.Sprintf("%s generation=%d type=%s protocol=%s leader=%s", group, v.Generation,
		v.ProtocolType, orNull(v.Protocol), orNull(v.Leader))
	for _, m := range v.Members {
		out += fmt.Sprintf(" %s/%s:%s:%s", m.MemberId, orNull(m.GroupInstanceId),
			formatBytes(m.Subscription), formatBytes(m.Assignment))
	}
	return out
}

// showClassic prints a classic group without its deadlines.
func showClassic(m *StateMachine, id string) []string {
	g, ok := m.groups[id].(*classicGroup)
	if !ok {
		return nil
	}
	topics := "unknown"
	if g.topics != nil {
		var names []string
		for t := range g.topics {
			names = append(names, t)
		}
		slices.Sort(names)
		topics = "[" + strings.Join(names, "+") + "]"
	}
	out := []string{fmt.Sprintf(
		"%s %s generation=%d type=%s protocol=%s leader=%s topics=%s pending=%d",
		id, g.status, g.generation, g.typ, orNull(g.protocol), g.leader, topics, len(g.pending))}
	for _, mb := range g.order {
		line := fmt.Sprintf("  %s/%s protocols=%s assignment=%s", mb.id, orNull(mb.instance), formatProtocols(mb),
			formatBytes(mb.assignment))
		if mb.join != nil {
			line += " joining"
		}
		if mb.sync != nil {
			line += " syncing"
		}
		out = append(out, line)
	}
	return out
}

func formatProtocols(mb *classicMember) string {
	var out []string
	for _, p := range mb.protocols {
		out = append(out, p.Name+":"+formatBytes(p.Metadata))
	}
	return strings.Join(out, ",")
}

// metrics prints the coordinator's non-zero metrics.
func (r *rig) metrics() string {
	families, err := r.gather.Gather()
	if err != nil {
		return err.Error()
	}
	var out []string
	for _, f := range families {
		for _, m := range f.GetMetric() {
			v := m.GetGauge().GetValue() + m.GetCounter().GetValue() +
				float64(m.GetHistogram().GetSampleCount())
			if v == 0 || !strings.HasPrefix(f.GetName(), "jocko_group") {
				continue
			}
			name := f.GetName()
			for _, l := range m.GetLabel() {
				name += " " + l.GetValue()
			}
			out = append(out, fmt.Sprintf("%s %g", name, v))
		}
	}
	return strings.Join(out, "\n")
}
