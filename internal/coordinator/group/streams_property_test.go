package group

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/testing/script"
)

// TestStreamsGroupProperty runs clients that join, leave, crash, lose responses and revoke tasks late, while
// partitions are added and the coordinator restarts. By the clients' own accounts, no task is ever active twice or
// held twice in one process. In the end every task is active and has its standby.
func TestStreamsGroupProperty(t *testing.T) {
	for seed := range uint64(30) {
		synctest.Test(t, func(t *testing.T) {
			m := &streamsModel{t: t, r: newRig(t), rnd: rand.New(rand.NewPCG(seed, 1)), seed: seed, stateless: 2}
			defer func() { m.r.stop() }()
			for _, line := range []string{"config group.streams.num.standby.replicas=1", "topic x 2", "topic y 3", "topic c 3"} {
				m.r.run(line)
			}
			for range 200 {
				m.step()
				m.checkExclusive()
			}
			m.converge()
		})
	}
}

type streamsModel struct {
	t         *testing.T
	r         *rig
	rnd       *rand.Rand
	seed      uint64
	clients   []*streamsClient
	joins     int
	stateless int // partitions of x
}

// streamsClient behaves like a Streams thread: it reports its tasks only after it has applied an assignment or a
// request failed.
type streamsClient struct {
	id, process string
	epoch       int32
	told, owned tasks
	pending     bool // told has yet to be applied
	reported    bool
}

func (m *streamsModel) step() {
	n := m.rnd.IntN(100)
	if len(m.clients) == 0 || n < 6 && len(m.clients) < 6 {
		m.joins++
		m.clients = append(m.clients, &streamsClient{id: fmt.Sprint("m", m.joins), process: fmt.Sprint("p", m.rnd.IntN(3))})
		return
	}
	i := m.rnd.IntN(len(m.clients))
	switch c := m.clients[i]; {
	case n < 10: // leave or crash
		if n%2 == 0 {
			m.r.run("streams-hb g epoch=-1 member=" + c.id)
		}
		m.clients = slices.Delete(m.clients, i, i+1)
	case n < 12:
		m.r.run("restart")
	case n < 13:
		m.stateless++
		m.r.run(fmt.Sprint("topic x ", m.stateless))
	case n < 25:
		m.advance()
	case n < 50:
		c.apply()
	default:
		m.heartbeat(c, n > 90)
	}
}

// advance lets time pass. The clients that are alive keep their sessions.
func (m *streamsModel) advance() {
	time.Sleep(5 * time.Second)
	synctest.Wait()
	for _, c := range m.clients {
		m.heartbeat(c, false)
	}
}

func (c *streamsClient) apply() {
	c.owned, c.reported, c.pending = c.told, c.reported && !c.pending, false
}

func (m *streamsModel) heartbeat(c *streamsClient, lost bool) {
	line := fmt.Sprintf("streams-hb g member=%s epoch=%d", c.id, c.epoch)
	if c.epoch == 0 {
		line += " topology=x;y,+c rebalance=1h process=" + c.process
	}
	rq := newStreamsRequest(script.ParseCommand(line))
	if !c.reported {
		c.apply() // a client does not take on a task after it has reported not having it
		encode := encodeTasks[protocol.StreamsGroupHeartbeatRequestTaskIds]
		rq.ActiveTasks = encode(c.owned, active)
		rq.StandbyTasks = encode(c.owned, standby)
		rq.WarmupTasks = encode(c.owned, warmup)
	}
	result, err := m.r.c.StreamsGroupHeartbeat(m.t.Context(), Client{ID: "client"}, rq)
	c.reported = !lost
	switch resp := result.Response; {
	case lost:
	case errors.Is(err, protocol.ErrFencedMemberEpoch):
		*c = streamsClient{id: c.id, process: c.process}
	case err != nil:
		m.t.Fatalf("seed %d: %s: %v", m.seed, line, err)
	default:
		c.epoch = resp.MemberEpoch
		if resp.ActiveTasks != nil {
			c.told = decodeTasks(resp.ActiveTasks, resp.StandbyTasks, resp.WarmupTasks)
			c.pending = true
		}
	}
}

func (m *streamsModel) checkExclusive() {
	for i, a := range m.clients {
		for _, b := range m.clients[:i] {
			for task, r := range a.owned {
				if other := b.owned[task]; r == active && other == active || other != 0 && a.process == b.process {
					m.t.Fatalf("seed %d: %s and %s both have %v\n%s", m.seed, a.id, b.id, task, m.r.state(m.r.c, ""))
				}
			}
		}
	}
}

func (m *streamsModel) converge() {
	processes, count := make(map[string]bool), make(map[role]int)
	for range 20 { // longer than the sessions of crashed members
		m.advance()
		for _, c := range m.clients {
			c.apply()
			m.checkExclusive()
		}
	}
	for _, c := range m.clients {
		processes[c.process] = true
		for _, r := range c.owned {
			count[r]++
		}
	}
	if len(m.clients) > 0 && (count[active] != m.stateless+3 || count[standby] != 3*min(1, len(processes)-1)) {
		m.t.Fatalf("seed %d: clients have %d active and %d standby tasks\n%s", m.seed, count[active], count[standby],
			m.r.state(m.r.c, ""))
	}
	m.r.compare(fmt.Sprint("seed ", m.seed))
}

// TestStickyAssignorProperties changes random groups step by step and checks each assignment.
func TestStickyAssignorProperties(t *testing.T) {
	for seed := range uint64(200) {
		rnd := rand.New(rand.NewPCG(seed, 2))
		in := &taskAssignorInput{standbys: rnd.IntN(3)}
		for p := range rnd.Int32N(12) {
			in.stateful = append(in.stateful, taskID{"0", p})
		}
		for p := range rnd.Int32N(12) {
			in.stateless = append(in.stateless, taskID{"1", p})
		}
		for step := range 12 {
			if n := len(in.members); n > 1 && rnd.IntN(3) == 0 {
				i := rnd.IntN(n)
				in.members = slices.Delete(in.members, i, i+1)
			} else {
				in.members = append(in.members, taskAssignorMember{process: fmt.Sprint(rnd.IntN(4))})
			}
			targets := assignSticky(in)
			if err := checkTaskAssignment(in, targets); err != nil {
				t.Fatalf("seed %d, step %d: %v", seed, step, err)
			}
			if err := settleTasks(in, targets); err != nil {
				t.Fatalf("seed %d, step %d: %v", seed, step, err)
			}
		}
	}
}

// settleTasks reassigns an unchanged group until nothing moves. Only standbys may move, to improve the balance.
func settleTasks(in *taskAssignorInput, targets []memberTarget[tasks]) error {
	for range 5 {
		for i := range targets {
			in.members[i].previous = targets[i].Assignment
		}
		targets = assignSticky(in)
		for i, target := range targets {
			for task, r := range target.Assignment {
				if r == active && in.members[i].previous[task] != active {
					return fmt.Errorf("an unchanged group moves the active task %v", task)
				}
			}
		}
		if !slices.ContainsFunc(targets, func(t memberTarget[tasks]) bool { return t.Changed }) {
			return nil
		}
	}
	return errors.New("the standbys of an unchanged group keep moving")
}

func checkTaskAssignment(in *taskAssignorInput, targets []memberTarget[tasks]) error {
	type replica struct {
		task    taskID
		process string
	}
	replicas, processes := make(map[replica]bool), make(map[string]bool)
	count := map[role]map[taskID]int{active: {}, standby: {}}
	actives, stateful := make([]int, len(targets)), make([]int, len(targets))
	for i, target := range targets {
		m, gained, lost := in.members[i], 0, 0
		processes[m.process] = true
		for task, r := range target.Assignment {
			if replicas[replica{task, m.process}] {
				return fmt.Errorf("process %s has %v twice", m.process, task)
			}
			replicas[replica{task, m.process}] = true
			count[r][task]++
			if r == active {
				actives[i]++
			}
		}
		for _, task := range in.stateful {
			switch had, has := m.previous[task] == active, target.Assignment[task] == active; {
			case had && has:
				stateful[i]++
			case has:
				stateful[i], gained = stateful[i]+1, gained+1
			case had:
				lost++
			}
		}
		if gained > 0 && lost > 0 {
			return fmt.Errorf("member %d exchanges stateful tasks", i)
		}
	}
	for _, task := range slices.Concat(in.stateful, in.stateless) {
		standbys := min(in.standbys, len(processes)-1)
		if slices.Contains(in.stateless, task) {
			standbys = 0
		}
		if count[active][task] != 1 || count[standby][task] != standbys {
			return fmt.Errorf("%v is active %d times and standby %d times", task, count[active][task], count[standby][task])
		}
	}
	if slices.Max(actives)-slices.Min(actives) > 1 || slices.Max(stateful)-slices.Min(stateful) > 1 {
		return fmt.Errorf("unbalanced: %v active tasks, of which %v are stateful", actives, stateful)
	}
	return nil
}

func TestTopologyLimits(t *testing.T) {
	chain := func(n int) *protocol.StreamsGroupHeartbeatRequestTopology { // the worst order for repartitionCounts
		text := "<r1"
		for i := 1; i < n-1; i++ {
			text += fmt.Sprintf(";<r%d,>r%d", i+1, i)
		}
		return parseTopologyText(fmt.Sprintf("%s;x,>r%d", text, n-1))
	}
	wide := parseTopologyText("x")
	wide.Subtopologies[0].SourceTopics = make([]string, maxTopologyEntries+1)
	badIndex := parseTopologyText("=x")
	badIndex.Subtopologies[0].CopartitionGroups[0].SourceTopics[0] = 1
	twice := parseTopologyText("x;y")
	twice.Subtopologies[1].SubtopologyId = "0"
	if _, err := parseTopology(chain(maxSubtopologies)); err != nil {
		t.Error(err)
	}
	for i, in := range []*protocol.StreamsGroupHeartbeatRequestTopology{chain(maxSubtopologies + 1), wide, badIndex, twice} {
		if _, err := parseTopology(in); !errors.Is(err, protocol.ErrStreamsInvalidTopology) {
			t.Errorf("topology %d: got %v, want STREAMS_INVALID_TOPOLOGY", i, err)
		}
	}
}

func TestReportedTaskLimit(t *testing.T) {
	type request = protocol.StreamsGroupHeartbeatRequest
	half := []protocol.StreamsGroupHeartbeatRequestTaskIds{{Partitions: make([]int32, maxReportedTasks/2)}}
	offsets := make([]protocol.StreamsGroupHeartbeatRequestTaskOffset, maxReportedTasks+1)
	if err := checkReportedTaskCount(&request{ActiveTasks: half, StandbyTasks: half, TaskOffsets: offsets[1:]}); err != nil {
		t.Errorf("at the limit: %v", err)
	}
	for i, req := range []*request{
		{ActiveTasks: half, StandbyTasks: half, WarmupTasks: half}, {TaskOffsets: offsets}, {TaskEndOffsets: offsets},
	} {
		req.GroupId, req.MemberId, req.MemberEpoch = "g", "m", 1
		var c Coordinator // the request must be rejected before it reaches a shard
		if _, err := c.StreamsGroupHeartbeat(t.Context(), Client{}, req); !errors.Is(err, protocol.ErrInvalidRequest) {
			t.Errorf("request %d: got %v, want INVALID_REQUEST", i, err)
		}
	}
}
