package replica

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/partition/replica/isr"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

var rewrite = flag.Bool("rewrite", false, "update the scripts' expected output")

// TestScripts runs the scripts in testdata. Each block has one or more commands, a line "----", and the expected
// output. Commands:
//
//	create TOPIC [partitions=1] [replicas=1] [leader=1]
//	delete TOPIC
//	leader PARTITION ID         start a new leader epoch, even for the same leader
//	isr PARTITION IDS
//	config topic|broker NAME KEY=VALUE
//	append PARTITION [n=1] [size=10] [acks=1]
//	read PARTITION FROM [max=] [epoch=] [fetched=] [one]
//	list PARTITION TIMESTAMP    also earliest, latest
//	epoch-end PARTITION EPOCH
//	delete-records PARTITION OFFSET
//	evict PARTITION             drop its batches from the tail ring
//	follower PARTITION ID OFFSET
//	                            a follower fetches at OFFSET
//	hw PARTITION EPOCH          the high watermark of an epoch that this broker led
//	next PARTITION EPOCH        this follower's next fetch position
//	fetched PARTITION EPOCH [n=0] [of=EPOCH] [hw=0] [start=0]
//	                            apply a fetch response with n records
//	diverging PARTITION EPOCH LAST END
//	                            apply a response in which epoch LAST ends at END
//	reset PARTITION EPOCH OFFSET
//	                            truncate fully and start at OFFSET
//	state | dirs
func TestScripts(t *testing.T) {
	scripts, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(scripts) == 0 {
		t.Fatalf("no scripts: %v", err)
	}
	for _, path := range scripts {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".txt"), func(t *testing.T) {
			runScript(t, path)
		})
	}
}

func runScript(t *testing.T, path string) {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	s := &script{newFixture(t, fixtureOptions{})}
	var out []string
	for _, block := range strings.Split(strings.TrimSpace(string(text)), "\n\n") {
		commands, want, found := strings.Cut(block, "\n----")
		if !found {
			out = append(out, block) // a comment
			continue
		}
		var outputs []string
		for _, line := range strings.Split(commands, "\n") {
			if a := s.run(strings.Fields(line)); a != "" {
				outputs = append(outputs, a)
			}
		}
		got := strings.Join(outputs, "\n")
		if want = strings.TrimPrefix(want, "\n"); got != want && !*rewrite {
			t.Errorf("%s\n---- want\n%s\n---- got\n%s", commands, want, got)
		}
		out = append(out, strings.TrimSpace(commands+"\n----\n"+got))
	}
	if *rewrite {
		if err := os.WriteFile(path, []byte(strings.Join(out, "\n\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

type script struct{ *fixture }

// options holds a command's key=value arguments and flags.
type options map[string]string

func (o options) num(key string, fallback int) int {
	n, err := strconv.Atoi(cmp.Or(o[key], strconv.Itoa(fallback)))
	if err != nil {
		panic(err)
	}
	return n
}

func (s *script) run(words []string) string {
	if words[0] == "#" {
		return ""
	}
	opt := make(options)
	for _, w := range words[1:] {
		k, v, _ := strings.Cut(w, "=")
		opt[k] = v
	}
	switch words[0] {
	case "create":
		s.createOn(words[1], opt.num("partitions", 1), ids(cmp.Or(opt["replicas"], "1")),
			int32(opt.num("leader", self)))
	case "delete":
		s.apply(&protocol.RemoveTopicRecord{TopicId: s.image.Topic(words[1]).ID})
	case "config":
		resource, name := metadata.TopicResource, words[2]
		if words[1] == "broker" {
			resource, name = metadata.BrokerResource, strings.Trim(name, "-")
		}
		key, value, _ := strings.Cut(words[3], "=")
		s.config(resource, name, key, value)
	case "state":
		return s.state()
	case "dirs":
		return s.partitionDirs()
	default:
		return s.runOnPartition(words, opt)
	}
	return ""
}

// runOnPartition runs a command on one partition.
func (s *script) runOnPartition(words []string, opt options) string {
	topic, index, _ := strings.Cut(words[1], "/")
	i, _ := strconv.Atoi(index)
	p, err := s.replicas.ByName(topic, int32(i))
	if err != nil {
		return errorName(err)
	}
	switch words[0] {
	case "leader":
		s.lead(p, ids(words[2])[0])
		return ""
	case "isr":
		c := s.change(p)
		c.Isr = ids(words[2])
		s.apply(c)
		return ""
	case "evict":
		s.replicas.ring.drop(&p.tail)
		return ""
	case "follower", "hw", "next", "fetched", "diverging", "reset":
		return s.replicate(p, words, opt)
	case "append":
		a, err := s.append(p, opt.num("n", 1), opt.num("size", 10), opt["acks"] == "all")
		if err != nil {
			return errorName(err)
		}
		return fmt.Sprintf("offsets %d-%d committed=%t", a.First, a.Last, a.Committed)
	case "read":
		return s.read(p, words[2], opt)
	case "list":
		return list(p, words[2], record.LeaderEpoch(opt.num("epoch", -1)))
	case "epoch-end":
		e, err := p.EpochEnd(record.LeaderEpoch(opt.num("epoch", -1)),
			record.LeaderEpoch(ids(words[2])[0]))
		if err != nil {
			return errorName(err)
		}
		return fmt.Sprintf("epoch %d ends at %d", e.Epoch, e.End)
	case "delete-records":
		if _, err := p.DeleteRecords(record.Offset(ids(words[2])[0])); err != nil {
			return errorName(err)
		}
		return fmt.Sprintf("starts at %d", p.Log().Start())
	}
	return "no such command: " + words[0]
}

// replicate runs a replication command.
func (s *script) replicate(p *Partition, words []string, opt options) string {
	first := ids(words[2])[0]
	epoch := record.LeaderEpoch(first)
	var err error
	switch words[0] {
	case "follower":
		p.followerFetch(metadata.BrokerID(first), record.Offset(ids(words[3])[0]))
	case "hw":
		var hw record.Offset
		if hw, err = p.HighWatermarkIn(epoch); err == nil {
			return fmt.Sprint("high watermark ", hw)
		}
	case "next":
		_ = p.FlushStart() // as the checkpointer does soon; without a log, NextFetch says so
		at, ready, err := p.NextFetch(epoch)
		if err != nil {
			return errorName(err)
		}
		return fmt.Sprintf("from %d, last epoch %d, start %d, high watermark %d, ready=%t",
			at.Offset, at.LastEpoch, at.LogStart, at.HighWatermark, ready)
	case "fetched":
		err = p.AppendAsFollower(epoch, FetchedData{
			Records: fetchedBatch(p, opt.num("n", 0),
				record.LeaderEpoch(opt.num("of", int(epoch)))),
			HighWatermark: record.Offset(opt.num("hw", 0)),
			LogStart:      record.Offset(opt.num("start", 0)),
		})
	case "diverging":
		err = p.TruncateDiverging(epoch, isr.EpochEnd{
			Epoch: record.LeaderEpoch(ids(words[3])[0]), End: record.Offset(ids(words[4])[0]),
		})
	case "reset":
		err = p.TruncateFullyAndStartAt(epoch, record.Offset(ids(words[3])[0]))
	}
	if err != nil {
		return errorName(err)
	}
	return ""
}

// followerFetch simulates a follower's fetch at offset end.
func (p *Partition) followerFetch(id metadata.BrokerID, end record.Offset) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if l, ok := p.role.(*leader); ok {
		r := isr.FollowerFetch{Follower: id, BrokerEpoch: -1, Position: isr.FetchPosition{Offset: end, LastEpoch: -1}}
		if of, _, _ := l.UpdateFollowerState(p.log, r, time.Now()); of != nil {
			p.advanceHighWatermarkLocked(l)
		}
	}
}

// fetchedBatch returns a batch of n records at the log end, as written by the leader of an epoch.
func fetchedBatch(p *Partition, n int, epoch record.LeaderEpoch) []byte {
	if n == 0 {
		return nil
	}
	b := batchOf(n, 10)
	b.SetBaseOffset(p.Log().End())
	b.SetLeaderEpoch(epoch)
	return b
}

func (s *script) read(p *Partition, from string, opt options) string {
	_, one := opt["one"]
	res, err := p.Read(nil, ReadParams{
		Offset: record.Offset(ids(from)[0]), MaxBytes: opt.num("max", 1<<20), MinOne: one,
		CurrentEpoch:     record.LeaderEpoch(opt.num("epoch", -1)),
		LastFetchedEpoch: record.LeaderEpoch(opt.num("fetched", -1)),
	})
	if err != nil {
		return errorName(err)
	}
	if res.Diverging != nil {
		return fmt.Sprintf("diverging: epoch %d ends at %d", res.Diverging.Epoch, res.Diverging.End)
	}
	source := "nothing"
	if len(res.Records) > 0 {
		source = "file"
		if res.Records[0].File == nil {
			source = "ring"
		}
	}
	var offsets []string
	for b := bytesOf(s, res.Records); len(b) > 0; {
		batch, rest, err := record.Next(b)
		if err != nil {
			s.Fatal(err)
		}
		offsets = append(offsets, fmt.Sprintf(" %d-%d@%d", batch.BaseOffset(), batch.LastOffset(),
			batch.LeaderEpoch()))
		b = rest
	}
	return fmt.Sprintf("%s%s high watermark %d start %d", source, strings.Join(offsets, ""),
		res.HighWatermark, res.LogStart)
}

func list(p *Partition, at string, epoch record.LeaderEpoch) string {
	ts := map[string]int32{"latest": -1, "earliest": -2}
	v, ok := ts[at]
	if !ok {
		v = ids(at)[0]
	}
	o, err := p.ListOffset(int64(v), epoch, false)
	switch {
	case err != nil:
		return errorName(err)
	case !o.Found:
		return "none"
	}
	return fmt.Sprintf("offset %d epoch %d timestamp %d", o.Offset, o.Epoch, o.Timestamp)
}

// state prints every partition.
func (s *script) state() string {
	var lines []string
	s.replicas.All(func(p *Partition) bool {
		log := "no log"
		if l := p.Log(); l != nil {
			log = fmt.Sprintf("log %d to %d", l.Start(), l.End())
		}
		leader, epoch := p.Leader()
		lines = append(lines, fmt.Sprintf(
			"%s/%d %s leader=%d epoch=%d high watermark %d, %s, %d in the ring",
			p.Topic, p.Index, roleName(p), leader, epoch, p.HighWatermark(), log,
			len(p.tail.batches)-p.tail.head))
		return true
	})
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// roleName returns the name of the partition's role.
func roleName(p *Partition) string {
	switch r := p.role.(type) {
	case *leader:
		return "leading"
	case *follower:
		return "following"
	case *offline:
		return [...]string{"opening", "failed", "uncreated", "deleted", "stopped"}[r.reason]
	}
	return "nothing"
}

var unique = regexp.MustCompile(`[0-9a-f]{32}`)

// partitionDirs lists the partition directories on disk.
func (s *script) partitionDirs() string {
	entries, err := s.fs.ReadDir(s.paths[0])
	if err != nil {
		return errorName(err)
	}
	var names []string
	for _, e := range entries {
		if e.IsDir {
			names = append(names, unique.ReplaceAllString(e.Name, "<id>"))
		}
	}
	return strings.Join(names, " ")
}

// errorName returns the Kafka name of an error's code.
func errorName(err error) string {
	var code protocol.Error
	if errors.As(err, &code) {
		return code.Name()
	}
	var invalid *record.Error
	if errors.As(err, &invalid) {
		return invalid.Kind.String()
	}
	return err.Error()
}

func ids(list string) []int32 {
	var out []int32
	for _, s := range strings.Split(list, ",") {
		n, err := strconv.ParseInt(s, 10, 32)
		if err != nil {
			panic(err)
		}
		out = append(out, int32(n))
	}
	return out
}
