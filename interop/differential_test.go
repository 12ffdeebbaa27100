//go:build differential

package interop

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
)

var (
	differentialRequests = flag.Int("differential.requests", 2400,
		"how many generated requests TestDifferential sends")
	differentialSeed = flag.Uint64("differential.seed", 1,
		"seed of TestDifferential's requests")
	differentialOnly = flag.String("differential.only", "",
		"send only requests of this API, by its kmsg name")
)

// TestDifferential sends the same generated valid, unusual and invalid requests to Apache Kafka and the broker under
// test. It compares the responses' error codes, structure and values, and whether the connection is closed. After
// each mutating request and at the end, it also compares the effects: topics, partitions, configs, offsets and
// stored batches. The test fails on any difference that is not listed, with a reason, in
// differential_accepted_test.go.
//
// With INTEROP_TARGET=kafka, it shows what differs between two runs of Apache Kafka.
func TestDifferential(t *testing.T) {
	d := &differential{
		t: t, found: map[string]*difference{}, took: map[int16]time.Duration{},
		minRequests: min(2000, *differentialRequests), accepted: acceptedForTarget(),
	}
	d.theirs = startSide(t, "kafka", brokers.Kafka)
	d.ours = startSide(t, "ours", kind())
	d.apis = d.theirs.fetchAPIVersions(t)
	d.prepare()
	defer d.report()
	for i, rq := range d.plan() {
		if end, ok := t.Deadline(); ok && time.Until(end) < time.Minute {
			t.Errorf("stopped after %d requests: test deadline is too close", i)
			break
		}
		d.send(i, rq)
	}
	d.compareLogs()
}

// side is one of the two brokers.
type side struct {
	name   string
	broker *brokers.Broker
	conn   *wire.Conn
	ids    map[string][16]byte // topic ids by name
	names  map[[16]byte]string
	led    map[[16]byte]int // how many partitions of a topic awaitLeaders has waited for
}

func startSide(t *testing.T, name string, kind brokers.Kind) *side {
	t.Helper()
	return startSideWith(t, name, kind, nil)
}

// startSideWith starts a broker with extra configs in addition to the common ones.
func startSideWith(t *testing.T, name string, kind brokers.Kind, extra map[string]string) *side {
	t.Helper()
	config := map[string]string{
		// Disable background work, which would change state during the comparison.
		"log.retention.check.interval.ms": "36000000",
		"log.cleaner.backoff.ms":          "36000000",
		"log.initial.task.delay.ms":       "36000000",
		"num.partitions":                  "2",
		"message.timestamp.after.max.ms":  "3600000",
	}
	maps.Copy(config, extra)
	opt := brokers.Options{Dir: t.TempDir(), Heap: "512m", Config: config}
	if isCluster() && kind == brokers.Jocko {
		return newSide(name, startFirstOfThree(t, opt))
	}
	b, err := brokers.Start(t.Context(), kind, opt)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Kill)
	return newSide(name, b)
}

func newSide(name string, b *brokers.Broker) *side {
	return &side{
		name: name, broker: b, ids: map[string][16]byte{}, names: map[[16]byte]string{}, led: map[[16]byte]int{},
	}
}

// difference is one kind of difference. Requests that differ in the same way are counted together.
type difference struct {
	count  int
	first  string // the first request
	reason string // why it is accepted; empty when it isn't
}

type differential struct {
	t            *testing.T
	theirs, ours *side
	apis         map[int16][2]int16 // what Kafka serves: lowest and highest version
	accepted     []acceptedDifference
	found        map[string]*difference
	sent         int
	minRequests  int // minimum number of requests to send
	closed       int
	diverged     int // requests that only one broker accepted
	took         map[int16]time.Duration
	known        [2]map[string]string // Kafka's and Jocko's effects when they were last found to differ
}

// fetchAPIVersions returns the version range of each API that both the broker and kmsg support.
func (s *side) fetchAPIVersions(t *testing.T) map[int16][2]int16 {
	t.Helper()
	req := kmsg.NewPtrApiVersionsRequest()
	c, err := s.connection()
	if err != nil {
		t.Fatal(err)
	}
	resp, err := c.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	out := map[int16][2]int16{}
	for _, k := range resp.(*kmsg.ApiVersionsResponse).ApiKeys {
		if r := kmsg.RequestForKey(k.ApiKey); r != nil {
			out[k.ApiKey] = [2]int16{k.MinVersion, min(k.MaxVersion, r.MaxVersion())}
		}
	}
	// Version 0 is advertised only for librdkafka.
	out[int16(kmsg.Produce)] = [2]int16{3, out[int16(kmsg.Produce)][1]}
	return out
}

func (s *side) connection() (*wire.Conn, error) {
	if s.conn != nil {
		return s.conn, nil
	}
	var err error
	s.conn, err = wire.Dial(s.broker.Addr)
	return s.conn, err
}

func (s *side) disconnect() {
	if s.conn != nil {
		s.conn.Close()
		s.conn = nil
	}
}

// initialTopics are created before the first request.
var initialTopics = []struct {
	name       string
	partitions int32
	configs    map[string]string
}{
	{"alpha", 3, nil},
	{"beta", 1, map[string]string{"cleanup.policy": "compact"}},
	{"gamma", 1, map[string]string{"max.message.bytes": "2000"}},
	{"delta", 1, map[string]string{"message.timestamp.type": "LogAppendTime"}},
	{"epsilon", 1, map[string]string{"compression.type": "lz4"}},
	{"zeta", 1, map[string]string{"message.timestamp.before.max.ms": "1000"}},
}

func (d *differential) prepare() {
	ctx, cancel := context.WithTimeout(d.t.Context(), time.Minute)
	defer cancel()
	for _, s := range []*side{d.theirs, d.ours} {
		for _, topic := range initialTopics {
			if err := wire.CreateTopic(ctx, s.broker.Addr, topic.name, topic.partitions,
				topic.configs); err != nil {
				d.t.Fatal(err)
			}
		}
	}
	d.awaitSameState("prepare")
}

// plannedRequest is a request whose contents are derived from its seed.
type plannedRequest struct {
	key     int16
	version int16
	seed    uint64
	corrupt func(frame []byte, rnd *rand.Rand) []byte // corrupts the encoded request; may be nil
}

// plan visits every version of every API about equally often, and the busy APIs three times as
// much.
func (d *differential) plan() []plannedRequest {
	rnd := rand.New(rand.NewPCG(*differentialSeed, 77))
	type apiVersion struct{ key, version int16 }
	var all []apiVersion
	for _, key := range comparedAPIs {
		if *differentialOnly != "" && kmsg.NameForKey(key) != *differentialOnly {
			continue
		}
		r, ok := d.apis[key]
		if !ok {
			r = [2]int16{0, 0} // not advertised: both must reject it in the same way
		}
		if key == int16(kmsg.FindCoordinator) {
			r[0] = 1 // version 0 is for groups only, for which Kafka creates an internal topic
		}
		for v := r[0]; v <= r[1]; v++ {
			all = append(all, apiVersion{key, v})
			if slices.Contains(busyAPIs, key) {
				all = append(all, apiVersion{key, v}, apiVersion{key, v})
			}
		}
	}
	if len(all) == 0 {
		d.t.Fatalf("no API %q", *differentialOnly)
	}
	var out []plannedRequest
	for len(out) < *differentialRequests {
		rnd.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		for _, a := range all {
			p := plannedRequest{key: a.key, version: a.version, seed: rnd.Uint64()}
			if rnd.IntN(10) == 0 {
				p.corrupt = frameCorruptors[rnd.IntN(len(frameCorruptors))]
			}
			out = append(out, p)
		}
	}
	return out[:*differentialRequests]
}

// outcome is a broker's reaction to a request.
type outcome struct {
	status string // "response", "no response", "closed"
	tree   map[string]string
}

// send sends one request to both brokers and compares what they do.
func (d *differential) send(i int, p plannedRequest) {
	d.sent++
	began := time.Now()
	defer func() { d.took[p.key] += time.Since(began) }()
	req := build(p, d.theirs)
	label := fmt.Sprintf("request %d (seed %d): %s v%d", i, *differentialSeed,
		kmsg.NameForKey(p.key), p.version)
	if p.corrupt != nil {
		label += " mutated"
	}
	done := make(chan outcome)
	go func() { done <- d.ours.roundTrip(p, build(p, d.ours)) }()
	theirs := d.theirs.roundTrip(p, req)
	ours := <-done
	if theirs.status == "closed" {
		d.closed++
	}
	if *differentialTrace {
		d.t.Logf("%s: %s\n  Kafka: %v\n  ours:  %v", label, requestText(req), theirs, ours)
	}
	if list, ok := req.(*kmsg.ListOffsetsRequest); ok {
		d.dropDeletedMaxTimestamps(list, theirs, ours)
	}
	before := d.diverged
	d.compare(p, label, req, theirs, ours)
	if pr, ok := req.(*kmsg.ProduceRequest); ok && (pr.Acks == 0 && theirs.status == "closed" ||
		hasNullRecords(req)) {
		d.diverged++ // there is no response to show which partitions were appended to
	}
	if d.diverged > before && (p.key == int16(kmsg.Produce) || p.key == int16(kmsg.DeleteRecords)) {
		d.recreateTopics(req)
	}
	if slices.Contains(mutatingAPIs, p.key) {
		d.awaitSameState(label)
	}
}

// dropDeletedMaxTimestamps removes a partition's offset and timestamp from both outcomes if the request asks for the largest
// timestamp, and Kafka has answered with a record below its log start offset. Jocko ignores deleted records (decision 0010).
// The table of accepted differences cannot express this case, because that table sees neither the request nor the log.
func (d *differential) dropDeletedMaxTimestamps(req *kmsg.ListOffsetsRequest, theirs, ours outcome) {
	const earliestTimestamp, maxTimestamp = -2, -3
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			path := fmt.Sprintf(".Topics.%s.Partitions.%d", t.Topic, p.Partition)
			offset, err := strconv.ParseInt(theirs.tree[path+".Offset"], 10, 64)
			if p.Timestamp != maxTimestamp || err != nil || offset < 0 {
				continue
			}
			starts, err := wire.Offsets(d.t.Context(), d.theirs.broker.Addr, t.Topic, p.Partition+1, earliestTimestamp)
			if err != nil {
				d.t.Fatal(err)
			}
			if offset >= starts[p.Partition] {
				continue
			}
			for _, tree := range []map[string]string{theirs.tree, ours.tree} {
				delete(tree, path+".Offset")
				delete(tree, path+".Timestamp")
			}
		}
	}
}

func (s *side) roundTrip(p plannedRequest, req kmsg.Request) outcome {
	c, err := s.connection()
	if err != nil {
		return outcome{status: "no connection: " + err.Error()}
	}
	frame := wire.Frame(req, 0)
	if p.corrupt != nil {
		frame = p.corrupt(slices.Clone(frame), rand.New(rand.NewPCG(p.seed, 5)))
		return s.sendCorrupted(frame, req)
	}
	if pr, ok := req.(*kmsg.ProduceRequest); ok && pr.Acks == 0 {
		return s.sendWithoutAcks(c, frame)
	}
	if err := c.SendFrame(frame); err != nil {
		s.disconnect()
		return outcome{status: "closed"}
	}
	c.Timeout = 15 * time.Second
	if hasNullRecords(req) {
		c.Timeout = 2 * time.Second // Kafka does not respond
	}
	return s.receive(c, req)
}

// hasNullRecords reports whether req is a Produce request with null records.
func hasNullRecords(req kmsg.Request) bool {
	pr, ok := req.(*kmsg.ProduceRequest)
	if !ok {
		return false
	}
	for _, t := range pr.Topics {
		for _, p := range t.Partitions {
			if p.Records == nil {
				return true
			}
		}
	}
	return false
}

func (s *side) receive(c *wire.Conn, req kmsg.Request) outcome {
	frame, err := c.ReceiveFrame()
	if err != nil {
		s.disconnect()
		return outcome{status: failureStatus(err)}
	}
	resp, err := wire.Decode(req, frame)
	if err != nil {
		s.disconnect()
		return outcome{status: "undecodable response: " + err.Error()}
	}
	return outcome{status: "response", tree: s.flatten(req, resp)}
}

// failureStatus returns the outcome status for a read error. It treats EOF and a reset alike.
func failureStatus(err error) string {
	var timeout net.Error
	switch {
	case errors.As(err, &timeout) && timeout.Timeout():
		return "no response"
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF),
		errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return "closed"
	}
	return err.Error()
}

// sendWithoutAcks sends a Produce request with acks=0, for which the broker signals an error only by closing the
// connection. A second request detects whether it did.
func (s *side) sendWithoutAcks(c *wire.Conn, frame []byte) outcome {
	defer s.disconnect() // the correlation IDs are now out of step
	if err := c.SendBytes(frame); err != nil {
		return outcome{status: "closed"}
	}
	fence := kmsg.NewPtrApiVersionsRequest()
	if _, err := c.Write(wire.Frame(fence, 7)); err != nil {
		return outcome{status: "closed"}
	}
	var head [8]byte
	if err := c.SetReadDeadline(time.Now().Add(15 * time.Second)); err != nil {
		return outcome{status: err.Error()}
	}
	if _, err := io.ReadFull(c, head[:]); err != nil {
		return outcome{status: failureStatus(err)}
	}
	if id := binary.BigEndian.Uint32(head[4:]); id != 7 {
		return outcome{status: fmt.Sprintf("response with correlation id %d", id)}
	}
	return outcome{status: "no response"}
}

// sendCorrupted sends a possibly malformed frame on a separate connection.
func (s *side) sendCorrupted(frame []byte, req kmsg.Request) outcome {
	c, err := wire.Dial(s.broker.Addr)
	if err != nil {
		return outcome{status: "no connection: " + err.Error()}
	}
	defer c.Close()
	c.Timeout = 2 * time.Second
	if err := c.SendBytes(frame); err != nil {
		return outcome{status: "closed"}
	}
	respFrame, err := c.ReceiveFrame()
	if err != nil {
		return outcome{status: failureStatus(err)}
	}
	resp, err := wire.Decode(req, respFrame)
	if err != nil {
		// The response has a different version than the request, as with ApiVersions. Compare only its leading error
		// code.
		return outcome{status: fmt.Sprintf("response that begins with %x",
			respFrame[4:min(len(respFrame), 6)])}
	}
	return outcome{status: "response", tree: s.flatten(req, resp)}
}

// compare records each difference of two outcomes.
func (d *differential) compare(p plannedRequest, label string, req kmsg.Request, theirs, ours outcome) {
	api := kmsg.NameForKey(p.key)
	if theirs.status != ours.status {
		d.recordDifference(api, p.version, p.corrupt != nil, "", theirs.status, ours.status, label, req)
		return
	}
	paths := map[string]bool{}
	for k := range theirs.tree {
		paths[k] = true
	}
	for k := range ours.tree {
		paths[k] = true
	}
	inTheirs, inOurs := prefixes(theirs.tree), prefixes(ours.tree)
	seen := map[string]bool{}
	for _, path := range slices.Sorted(maps.Keys(paths)) {
		a, okA := theirs.tree[path]
		b, okB := ours.tree[path]
		// A subtree missing on one side counts as one difference, regardless of its contents.
		if !okA {
			path, a, b = missingPart(path, inTheirs), "absent", "present"
		} else if !okB {
			path, a, b = missingPart(path, inOurs), "present", "absent"
		}
		if a != b && !followsFromException(theirs.tree, ours.tree, path) && !seen[path+a] {
			seen[path+a] = true
			d.recordDifference(api, p.version, p.corrupt != nil, path, a, b, label, req)
		}
	}
}

// followsFromException reports whether path is beside or below an ErrorCode that is -1 (an exception) only in
// Kafka's response. The code is then the difference, and the other fields follow from it.
func followsFromException(theirs, ours map[string]string, path string) bool {
	if strings.HasSuffix(path, ".ErrorCode") {
		return false
	}
	// Kafka rejects a whole request as corrupt before it validates any record (decision 0013).
	if part, _, ok := strings.Cut(path, ".ErrorRecords"); ok &&
		theirs[part+".ErrorCode"] == "2" && ours[part+".ErrorCode"] != "2" {
		return true
	}
	for i := len(path); i >= 0; i = strings.LastIndexByte(path[:i], '.') {
		code := path[:i] + ".ErrorCode"
		if theirs[code] == "-1" && ours[code] != "-1" {
			return true
		}
	}
	return false
}

// prefixes returns the paths of a tree and of all their parents.
func prefixes(tree map[string]string) map[string]bool {
	out := map[string]bool{}
	for path := range tree {
		for i := len(path); i > 0; i = strings.LastIndexByte(path[:i], '.') {
			out[path[:i]] = true
		}
	}
	return out
}

// missingPart returns the shortest parent of path, or path itself, that is not in the tree.
func missingPart(path string, in map[string]bool) string {
	for i := 1; i < len(path); i++ {
		if path[i] == '.' && !in[path[:i]] {
			return path[:i]
		}
	}
	return path
}

// instances are the parts of a path that name one topic, partition or resource of many.
var instances = regexp.MustCompile(
	`\.(Topics|Partitions|Resources|ApiKeys|Configs)\.(?:[A-Z]+/)?[^.]*(?:\.\.[^.]*|-\d+)?`)

func (d *differential) recordDifference(api string, version int16, corrupted bool, path, theirs, ours,
	label string, req kmsg.Request,
) {
	c := mismatch{
		api: api, version: version, corrupted: corrupted, path: path, theirs: theirs,
		ours: ours,
	}
	short := indexes.ReplaceAllString(path, "[]")
	if api != "DescribeConfigs" {
		short = instances.ReplaceAllString(short, ".$1.*")
	}
	id := fmt.Sprintf("%s%s: Kafka %.80s, ours %.80s", api, short, theirs, ours)
	if corrupted {
		id = "mutated " + id
	}
	f := d.found[id]
	if f == nil {
		f = &difference{reason: acceptedReason(d.accepted, c), first: label}
		if req != nil {
			if text, err := json.Marshal(req); err == nil {
				f.first += " " + string(text[:min(len(text), 600)])
			}
		}
		d.found[id] = f
	}
	f.count++
	acceptedByOne := strings.HasSuffix(path, ".ErrorCode") && (theirs == "0") != (ours == "0")
	if acceptedByOne || (path == "" && theirs != "no response") {
		d.diverged++
	}
}

// recreateTopics recreates a request's topics on both brokers, so that diverged logs do not make every later
// response differ.
func (d *differential) recreateTopics(req kmsg.Request) {
	var named []string
	switch req := req.(type) {
	case *kmsg.ProduceRequest:
		for _, t := range req.Topics {
			named = append(named, t.Topic, d.theirs.names[t.TopicID])
		}
	case *kmsg.DeleteRecordsRequest:
		for _, t := range req.Topics {
			named = append(named, t.Topic)
		}
	}
	ctx, cancel := context.WithTimeout(d.t.Context(), 10*time.Second)
	defer cancel()
	slices.Sort(named)
	named = slices.Compact(named)
	both := []*side{d.theirs, d.ours}
	for _, name := range named {
		for _, s := range both {
			if _, known := s.ids[name]; known {
				_ = wire.DeleteTopic(ctx, s.broker.Addr, name) // it may not exist any more
			}
		}
	}
	d.awaitSameState("deleting topics")
	for _, topic := range initialTopics {
		if !slices.Contains(named, topic.name) {
			continue
		}
		for _, s := range both {
			if err := wire.CreateTopic(ctx, s.broker.Addr, topic.name, topic.partitions,
				topic.configs); err != nil {
				d.t.Logf("%s: recreate %s after %s v%d: %v", s.name, topic.name,
					kmsg.NameForKey(req.Key()), req.GetVersion(), err)
			}
		}
	}
	d.awaitSameState("recreating topics")
}

// awaitSameState waits until both brokers show the same topics, partitions and configs, because a Kafka broker
// applies its controller's changes asynchronously. Anything that still differs after three seconds is recorded as a
// difference.
func (d *differential) awaitSameState(label string) {
	deadline := time.Now().Add(3 * time.Second)
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for {
		theirs, err1 := d.theirs.effects()
		ours, err2 := d.ours.effects()
		if err := errors.Join(err1, err2); err != nil {
			d.t.Fatalf("%s: %v", label, err)
		}
		if d.sameExceptKnown(theirs, ours) {
			d.theirs.awaitLeaders(d.t, theirs)
			return
		}
		if time.Now().After(deadline) {
			// reported once, not after every request from here on
			d.known = [2]map[string]string{theirs, ours}
			d.compare(plannedRequest{key: int16(kmsg.Metadata), version: 12}, "effects of "+label, nil,
				outcome{status: "response", tree: theirs}, outcome{status: "response", tree: ours})
			return
		}
		<-tick.C
	}
}

// awaitLeaders blocks until the broker leads its new partitions. Kafka shows a partition a moment before that.
func (s *side) awaitLeaders(t *testing.T, effects map[string]string) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	for name, id := range s.ids {
		n, err := strconv.Atoi(effects["effect."+name+".Partitions"])
		if err != nil || n == s.led[id] { // deleted, or not new
			continue
		}
		s.led[id] = n
		if _, err := wire.EndOffsets(ctx, s.broker.Addr, name, int32(n)); err != nil {
			t.Logf("%s: %v", s.name, err)
		}
	}
}

// sameExceptKnown reports whether the effects are equal, ignoring differences that were already recorded.
func (d *differential) sameExceptKnown(theirs, ours map[string]string) bool {
	same := func(a, b map[string]string) bool {
		for k, v := range a {
			was, now := d.known[0][k] != d.known[1][k], b[k] != v
			if now && !was {
				return false
			}
		}
		return true
	}
	return same(theirs, ours) && same(ours, theirs)
}

// effects returns the broker's topics with their partition counts and dynamic configs.
func (s *side) effects() (map[string]string, error) {
	c, err := s.connection()
	if err != nil {
		return nil, err
	}
	req := kmsg.NewPtrMetadataRequest()
	req.SetVersion(12)
	resp, err := c.Do(req)
	if err != nil {
		s.disconnect()
		return nil, err
	}
	meta := resp.(*kmsg.MetadataResponse)
	describe := kmsg.NewPtrDescribeConfigsRequest()
	describe.SetVersion(4)
	out := map[string]string{}
	for _, t := range meta.Topics {
		s.ids[*t.Topic], s.names[t.TopicID] = t.TopicID, *t.Topic
		out["effect."+*t.Topic+".Partitions"] = fmt.Sprint(len(t.Partitions))
		r := kmsg.NewDescribeConfigsRequestResource()
		r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeTopic, *t.Topic
		describe.Resources = append(describe.Resources, r)
	}
	if len(describe.Resources) == 0 {
		return out, nil
	}
	resp, err = c.Do(describe)
	if err != nil {
		s.disconnect()
		return nil, err
	}
	for _, r := range resp.(*kmsg.DescribeConfigsResponse).Resources {
		for _, kv := range r.Configs {
			if kv.Source == kmsg.ConfigSourceDynamicTopicConfig && kv.Value != nil {
				out["effect."+r.ResourceName+"."+kv.Name] = *kv.Value
			}
		}
	}
	return out, nil
}

// compareLogs compares every partition's offsets and stored batches at the end.
func (d *differential) compareLogs() {
	theirs, err1 := d.theirs.logs(d.t)
	ours, err2 := d.ours.logs(d.t)
	if err := errors.Join(err1, err2); err != nil {
		d.t.Fatal(err)
	}
	d.compare(plannedRequest{key: int16(kmsg.Fetch), version: 11}, "logs at the end", nil,
		outcome{status: "response", tree: theirs}, outcome{status: "response", tree: ours})
	d.t.Logf("logs: %d fields compared", len(theirs))
}

// logs reads all topics in full.
func (s *side) logs(t *testing.T) (map[string]string, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.SetVersion(12)
	c, err := wire.Dial(s.broker.Addr)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	resp, err := c.Do(req)
	if err != nil {
		return nil, err
	}
	out := map[string]string{}
	for _, topic := range resp.(*kmsg.MetadataResponse).Topics {
		n := int32(len(topic.Partitions))
		name := *topic.Topic
		starts, err1 := wire.Offsets(t.Context(), s.broker.Addr, name, n, -2)
		ends, err2 := wire.EndOffsets(t.Context(), s.broker.Addr, name, n)
		if err := errors.Join(err1, err2); err != nil {
			return nil, err
		}
		for p := range n {
			at := fmt.Sprintf("log.%s-%d", name, p)
			out[at] = fmt.Sprintf("%d to %d", starts[p], ends[p])
			if err := s.batches(c, name, p, starts[p], ends[p], at, out); err != nil {
				return nil, err
			}
		}
	}
	return out, nil
}

func (s *side) batches(c *wire.Conn, topic string, p int32, next, end int64, at string,
	out map[string]string,
) error {
	for next < end {
		resp, err := c.Do(wire.FetchRequest(11, topic, map[int32]int64{p: next}, 100, 1, 1<<20))
		if err != nil {
			return err
		}
		part := resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]
		if err := kerr.ErrorForCode(part.ErrorCode); err != nil {
			return fmt.Errorf("read %s at %d: %w", at, next, err)
		}
		before := next
		for data := part.RecordBatches; ; {
			b, rest, err := wire.Next(data)
			if err != nil {
				return fmt.Errorf("read %s at %d: %w", at, next, err)
			}
			if b == nil {
				break
			}
			data, next = rest, b.LastOffset+1
			out[fmt.Sprintf("%s@%d", at, b.FirstOffset)] = describeStoredBatch(b)
		}
		if next == before {
			return fmt.Errorf("%s: no batch at %d", at, next)
		}
	}
	return nil
}

// describeStoredBatch describes a stored batch for comparison. A batch that the broker rewrote (with another codec
// or the append time) is compared by its header fields. Others are compared byte for byte, except for the leader
// epoch.
func describeStoredBatch(b *wire.Stored) string {
	crc := fmt.Sprintf("%08x", binary.BigEndian.Uint32(b.Bytes[17:]))
	attributes := binary.BigEndian.Uint16(b.Bytes[21:])
	if attributes&8 != 0 {
		crc = "append time"
	}
	return fmt.Sprintf("to %d, %d records, attributes %d, producer %d, crc %s", b.LastOffset,
		b.Records, attributes, b.ProducerID, crc)
}

func (d *differential) report() {
	accepted, bad := 0, 0
	reasons := map[string]int{}
	for _, id := range slices.Sorted(maps.Keys(d.found)) {
		f := d.found[id]
		if f.reason != "" {
			accepted++
			reasons[f.reason] += f.count
			continue
		}
		bad++
		if bad <= 200 {
			d.t.Errorf("%d x %s\n  first: %s", f.count, id, f.first)
		}
	}
	d.t.Logf("sent %d requests to each broker, of which %d closed the connection; %d kinds of differences accepted, %d not",
		d.sent, d.closed, accepted, bad)
	for _, reason := range slices.Sorted(maps.Keys(reasons)) {
		d.t.Logf("accepted %d times: %s", reasons[reason], reason)
	}
	for _, key := range slices.Sorted(maps.Keys(d.took)) {
		if d.took[key] > 10*time.Second {
			d.t.Logf("%s took %.0f s", kmsg.NameForKey(key), d.took[key].Seconds())
		}
	}
	if d.sent < d.minRequests && *differentialOnly == "" {
		d.t.Errorf("only %d requests", d.sent)
	}
	if bad > 0 && strings.EqualFold(os.Getenv("INTEROP_KEEP"), "true") {
		d.t.Log("Kafka's log:", d.theirs.broker.LogFile(), "ours:", d.ours.broker.LogFile())
	}
}
