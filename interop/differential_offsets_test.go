//go:build differential

package interop

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// offsetScenarios commit, fetch and delete offsets.
var offsetScenarios = []scenario{
	{"commits", offsetCommits},
	{"odd-commits", offsetInvalidCommits},
	{"metadata", offsetMetadata},
	{"many-topics", offsetManyTopics},
	{"fetches", offsetFetches},
	{"offset-delete", offsetDeletes},
	{"offset-delete-subscribed", offsetDeletesSubscribed},
	{"no-group", offsetNoGroup},
}

// offsetCommits commits as a non-member, like a consumer with manually assigned partitions.
func offsetCommits(p *runner) {
	group := p.scoped("g")
	for i := range 6 {
		p.send(p.simpleCommitRequest(group, oneOf(p, "alpha", "beta"), 0, int64(i*10)))
		p.send(p.offsetFetchRequest(group, i%2 == 0, "alpha", "beta"))
	}
	p.readGroup(group)
	p.send(p.listGroupsRequest(nil, nil))
	p.send(p.deleteGroupsRequest(group))
	p.readGroup(group)
}

// offsetInvalidCommits commits unusual values, to nonexistent partitions, and as unknown members.
func offsetInvalidCommits(p *runner) {
	group := p.scoped("g")
	for range 3 {
		p.send(p.simpleCommitRequest(group, oneOf(p, "missing", "", "bad/name", strings.Repeat("x", 250)), 0,
			1))
		p.send(p.simpleCommitRequest(group, "alpha", oneOf[int32](p, 3, -1, 1<<31-1), 1))
		p.send(p.simpleCommitRequest(group, "alpha", 1, oneOf[int64](p, -1, -2, 1<<62, -1<<63, 0)))
		req := p.simpleCommitRequest(group, "alpha", 2, 5)
		req.MemberID = oneOf(p, "", "nobody")
		req.Generation = oneOf[int32](p, -1, 0, 1, -2)
		p.send(req)
		static := p.simpleCommitRequest(group, "alpha", 2, 6)
		static.InstanceID = oneOf(p, kmsg.StringPtr("one"), kmsg.StringPtr(""))
		p.send(withVersion(p, static, 7, 10))
		retained := p.simpleCommitRequest(group, "beta", 0, 7)
		retained.RetentionTimeMillis = oneOf[int64](p, 0, 100_000, -2)
		p.send(withVersion(p, retained, 2, 4))
		epoch := p.simpleCommitRequest(group, "beta", 0, 8)
		epoch.Topics[0].Partitions[0].LeaderEpoch = oneOf[int32](p, -2, 1000, 1<<31-1)
		p.send(withVersion(p, epoch, 6, 10))
	}
	byID := p.simpleCommitRequest(group, "alpha", 0, 9)
	byID.Topics[0].TopicID = oneOf(p, [16]byte{}, [16]byte{1, 2, 3})
	p.send(withVersion(p, byID, 10, 10))
	empty := p.simpleCommitRequest(group, "alpha", 0, 9)
	empty.Topics[0].Partitions = nil
	p.send(empty)
	none := p.simpleCommitRequest(group, "alpha", 0, 9)
	none.Topics = nil
	p.send(none)
	p.readGroup(group)
}

func offsetMetadata(p *runner) {
	group := p.scoped("g")
	for _, n := range []int{0, 100, 4096, 4097, 30_000} {
		req := p.simpleCommitRequest(group, "alpha", oneOf[int32](p, 0, 1), int64(n))
		req.Topics[0].Partitions[0].Metadata = kmsg.StringPtr(strings.Repeat("m", n))
		good := kmsg.NewOffsetCommitRequestTopicPartition()
		good.Partition, good.Offset = 2, int64(n)
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, good)
		p.send(req)
	}
	words := p.simpleCommitRequest(group, "beta", 0, 3)
	words.Topics[0].Partitions[0].Metadata = kmsg.StringPtr(strings.Repeat("ü",
		oneOf(p, 2048, 2049, 4096, 4097)))
	p.send(words)
	p.readGroup(group)
}

// offsetManyTopics commits many valid and invalid offsets in one request, and then the same partition twice.
func offsetManyTopics(p *runner) {
	group := p.scoped("g")
	req := p.simpleCommitRequest(group, "alpha", 0, 1)
	for i := range 150 {
		t := kmsg.NewOffsetCommitRequestTopic()
		t.Topic = oneOf(p, "alpha", "beta", "gamma", fmt.Sprint("missing-", i))
		t.TopicID = p.topicID(t.Topic)
		if t.TopicID[0] == 0xde {
			t.TopicID[15] = byte(i)
		}
		part := kmsg.NewOffsetCommitRequestTopicPartition()
		part.Partition, part.Offset = 0, int64(i)
		t.Partitions = append(t.Partitions, part)
		req.Topics = append(req.Topics, t)
	}
	p.send(req)
	twice := p.simpleCommitRequest(group, "alpha", 1, 5)
	twice.Topics[0].Partitions = append(twice.Topics[0].Partitions, twice.Topics[0].Partitions[0])
	twice.Topics[0].Partitions[1].Offset = 6
	p.send(twice)
	p.readGroup(group)
}

// offsetFetches covers every form of OffsetFetch.
func offsetFetches(p *runner) {
	group, other := p.scoped("g"), p.scoped("other")
	p.send(p.simpleCommitRequest(group, "alpha", 0, 11))
	p.send(p.simpleCommitRequest(group, "beta", 0, 12))
	p.send(p.simpleCommitRequest(other, "alpha", 2, 13))
	for range 3 {
		p.send(p.offsetFetchRequest(oneOf(p, group, other, p.scoped("none"), ""), false, "alpha", "missing",
			"beta"))
		several := p.offsetFetchRequest(group, true, "alpha")
		for _, g := range []string{other, p.scoped("none"), group, ""} {
			more := p.offsetFetchRequest(g, false, oneOf(p, "alpha", "beta")).Groups[0]
			if p.rnd.IntN(3) == 0 {
				more.Topics = nil
			}
			several.Groups = append(several.Groups, more)
		}
		p.send(withVersion(p, several, 8, 10))
		asMember := p.offsetFetchRequest(group, true, "alpha")
		asMember.Groups[0].MemberID = oneOf(p, kmsg.StringPtr("nobody"), kmsg.StringPtr(""), nil)
		asMember.Groups[0].MemberEpoch = oneOf[int32](p, -1, 0, 5, -2)
		p.send(withVersion(p, asMember, 9, 10))
		byID := p.offsetFetchRequest(group, false, "alpha", "beta")
		byID.Groups[0].Topics[0].TopicID = oneOf(p, [16]byte{}, [16]byte{1, 2})
		p.send(withVersion(p, byID, 10, 10))
	}
	p.send(withVersion(p, p.offsetFetchRequest(group, false), 1, 1))
	none := p.offsetFetchRequest(group, false, "alpha")
	none.Topics, none.Groups[0].Topics = []kmsg.OffsetFetchRequestTopic{},
		[]kmsg.OffsetFetchRequestGroupTopic{}
	p.send(anyVersion(p, none))
	noGroups := p.offsetFetchRequest(group, false, "alpha")
	noGroups.Groups = nil
	p.send(withVersion(p, noGroups, 8, 10))
	odd := p.offsetFetchRequest(group, false, "alpha")
	odd.Topics[0].Partitions = []int32{-1, 7, 0, 0}
	odd.Groups[0].Topics[0].Partitions = odd.Topics[0].Partitions
	p.send(anyVersion(p, odd))
}

func (p *runner) offsetDeleteRequest(group, topic string,
	partitions ...int32,
) *kmsg.OffsetDeleteRequest {
	req := kmsg.NewPtrOffsetDeleteRequest()
	req.Group = group
	t := kmsg.NewOffsetDeleteRequestTopic()
	t.Topic = topic
	for _, n := range partitions {
		part := kmsg.NewOffsetDeleteRequestTopicPartition()
		part.Partition = n
		t.Partitions = append(t.Partitions, part)
	}
	req.Topics = append(req.Topics, t)
	return anyVersion(p, req)
}

func offsetDeletes(p *runner) {
	group := p.scoped("g")
	for i := range 3 {
		p.send(p.simpleCommitRequest(group, "alpha", int32(i), 1))
	}
	p.send(p.offsetDeleteRequest(group, "alpha", 1, 7, -1))
	p.send(p.offsetDeleteRequest(group, oneOf(p, "missing", ""), 0))
	p.send(p.offsetDeleteRequest(oneOf(p, p.scoped("none"), ""), "alpha", 0))
	p.send(p.offsetDeleteRequest(group, "alpha"))
	p.readGroup(group)
	p.send(p.offsetDeleteRequest(group, "alpha", 0, 2))
	p.readGroup(group) // a group without members and offsets may be gone
	p.send(p.offsetDeleteRequest(group, "alpha", 0))
}

func offsetDeletesSubscribed(p *runner) {
	m := p.newMember(p.scoped("g"))
	if p.rnd.IntN(3) == 0 {
		m.protocols = protocolsOf([]byte{0xff}, "range") // not valid consumer metadata
	}
	m.joinAndSync()
	p.send(m.commitRequest("alpha", 0, 1))
	p.send(m.commitRequest("beta", 0, 2))
	p.send(p.offsetDeleteRequest(m.group, "alpha", 0))
	p.send(p.offsetDeleteRequest(m.group, "beta", 0))
	p.readGroup(m.group)
	connect := p.newMember(p.scoped("connect"))
	req := connect.joinRequest()
	req.ProtocolType = "connect"
	withVersion(p, req, 1, 3)
	connect.handleJoinResponse(request[*kmsg.JoinGroupResponse](p, req))
	p.send(p.offsetDeleteRequest(connect.group, "alpha", 0))
	m.leave()
	p.send(p.offsetDeleteRequest(m.group, "alpha", 0))
	p.readGroup(m.group)
}

// offsetNoGroup commits to the empty group ID, which only the oldest clients use.
func offsetNoGroup(p *runner) {
	req := p.simpleCommitRequest("", "ledger", 0, 5)
	req.Topics[0].Topic, req.Topics[0].TopicID = p.topic, p.topicID(p.topic)
	req.Topics[0].Partitions[0].Partition = p.partition
	req.Generation = oneOf[int32](p, -1, 0)
	p.send(req)
	p.send(p.offsetFetchRequest("", false, "alpha"))
	p.send(p.offsetDeleteRequest("", p.topic, p.partition))
	m := p.newMember("")
	p.send(m.joinRequest())
	p.send(m.syncRequest(nil))
	m.heartbeat()
	m.leave()
	p.send(p.describeGroupsRequest(""))
	p.send(p.deleteGroupsRequest(""))
}
