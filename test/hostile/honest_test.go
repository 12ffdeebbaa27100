//go:build unix

package hostile_test

import (
	"io"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/test/authz"
	"github.com/travisjeffery/jocko/test/tier"
)

// TestHonestWorkloads runs large workloads that Kafka serves in the same memory, on the broker that withstands the attacks.
// No limit may act on them.
func TestHonestWorkloads(t *testing.T) {
	tier.Integration(t)
	for name, run := range map[string]func(application){
		"short-lived producers": application.runJobs,
		"frequent commits":      application.commitOften,
		"describe all topics":   application.describeAllTopics,
		"large messages":        application.produceLargeMessages,
		"idle consumers":        application.produceBesideIdleConsumers,
		"small segments":        application.expireSmallSegments,
	} {
		t.Run(name, func(t *testing.T) {
			b := launch(t, vfs.NewVolatile(), "/jocko", config.Map{
				"log.dir.capacity.bytes": strconv.Itoa(1024 * mib), "log.retention.check.interval.ms": "100",
			})
			a := application{broker: b}
			a.Conn = a.connect()
			run(a)
			b.checkBystander(name)
			if lines := b.findMetrics(`jocko_tenant_rejections_total.* [1-9].*`); len(lines) > 0 {
				t.Errorf("a limit acted: %v", lines)
			}
		})
	}
}

// An application is an ordinary user's connection.
type application struct {
	*broker
	authz.Conn
}

const appTopic = "bystander-app"

func (a application) connect() authz.Conn {
	raw, err := a.users["bystander"].Dial()
	a.must(err)
	a.t.Cleanup(func() { _ = raw.Close() })
	return authz.Conn{Conn: raw}
}

func (a application) createTopic(name string, partitions int32, configs config.Map) {
	topic := protocol.CreateTopicsRequestCreatableTopic{Name: name, NumPartitions: partitions, ReplicationFactor: 1}
	for key, value := range configs {
		topic.Configs = append(topic.Configs, protocol.CreateTopicsRequestCreatableTopicConfig{Name: key, Value: &value})
	}
	a.must(a.MustSucceed(&protocol.CreateTopicsRequest{TimeoutMs: 60_000, Topics: []protocol.CreateTopicsRequestCreatableTopic{topic}}, 7))
	a.must(a.MustSucceed(&protocol.MetadataRequest{Topics: []protocol.MetadataRequestTopic{{Name: &name}}}, 12)) // waits until it is open
}

// newProduce returns a producer's first record for each of the first partitions of appTopic.
func newProduce(partitions int32, id record.ProducerID, at time.Time, valueBytes int) *protocol.ProduceRequest {
	b := record.NewBuilder(record.None, 0)
	b.SetProducer(id, 0, 0, false)
	b.Append(at.UnixMilli(), nil, make([]byte, valueBytes))
	data, batch := protocol.ProduceRequestTopicProduceData{Name: appTopic}, b.Build()
	for p := range partitions {
		data.PartitionData = append(data.PartitionData, protocol.ProduceRequestPartitionProduceData{Index: p, Records: batch})
	}
	return &protocol.ProduceRequest{Acks: -1, TimeoutMs: 60_000, TopicData: []protocol.ProduceRequestTopicProduceData{data}}
}

func (a application) runJobs() {
	a.createTopic(appTopic, 100, nil)
	for id := range record.ProducerID(2000) {
		a.must(a.MustSucceed(newProduce(100, id, time.Now(), 1), 9))
	}
}

func (a application) commitOften() {
	a.createTopic(appTopic, 50, nil)
	topics := []protocol.OffsetCommitRequestTopic{{Name: appTopic}}
	for p := range int32(50) {
		topics[0].Partitions = append(topics[0].Partitions, protocol.OffsetCommitRequestPartition{PartitionIndex: p})
	}
	for i := range 12_000 {
		group := "bystander-group-" + strconv.Itoa(i%3000)
		a.must(a.MustSucceed(&protocol.OffsetCommitRequest{GroupId: group, GenerationIdOrMemberEpoch: -1, Topics: topics}, 8))
	}
	all := new(protocol.OffsetFetchRequest)
	for i := range 3000 {
		all.Groups = append(all.Groups, protocol.OffsetFetchRequestGroup{GroupId: "bystander-group-" + strconv.Itoa(i), MemberEpoch: -1})
	}
	a.must(a.MustSucceed(all, 9))
}

func (a application) describeAllTopics() {
	all := &protocol.DescribeConfigsRequest{IncludeSynonyms: true}
	for i := range 5000 {
		name := appTopic + strconv.Itoa(i)
		a.createTopic(name, 1, config.Map{"retention.ms": "86400000"})
		all.Resources = append(all.Resources,
			protocol.DescribeConfigsRequestDescribeConfigsResource{ResourceType: metadata.TopicResource, ResourceName: name})
	}
	a.must(a.MustSucceed(all, 4))
}

func (a application) produceLargeMessages() {
	a.createTopic(appTopic, 1, config.Map{"max.message.bytes": strconv.Itoa(50 * mib)})
	for id := range record.ProducerID(2) {
		a.must(a.MustSucceed(newProduce(1, id, time.Now(), 49*mib), 9))
	}
}

func (a application) produceBesideIdleConsumers() {
	const consumers = 150
	a.createTopic(appTopic, 1, nil)
	a.createTopic("bystander-wide", 500, nil)
	partitions := slices.Repeat([]protocol.FetchRequestFetchPartition{{CurrentLeaderEpoch: -1, LastFetchedEpoch: -1}}, 500)
	for i := range partitions {
		partitions[i].Partition = int32(i)
	}
	fetch := protocol.NewFetchRequest()
	fetch.MinBytes = 1
	fetch.MaxWaitMs = 60_000
	fetch.Topics = []protocol.FetchRequestFetchTopic{{Topic: "bystander-wide", Partitions: partitions}}
	for range consumers {
		a.must(a.connect().Send(fetch, 12))
	}
	allWait := `jocko_purgatory_requests.* ` + strconv.Itoa(consumers)
	a.await("all consumers wait", func() bool { return len(a.findMetrics(allWait)) > 0 })
	a.must(a.MustSucceed(newProduce(1, 0, time.Now(), 900_000), 9))
	if len(a.findMetrics(allWait)) == 0 {
		a.t.Error("the producer waited for a poll to end")
	}
}

// expireSmallSegments writes a record every two hours for 60 days, and then keeps 14 days.
func (a application) expireSmallSegments() {
	const records, kept = 60 * 12, 14 * 12
	a.createTopic(appTopic, 1, config.Map{"segment.ms": "3600000", "retention.ms": "-1"})
	for i := range records {
		age := time.Duration(2*(records-i)-1) * time.Hour
		a.must(a.MustSucceed(newProduce(1, record.ProducerID(i), time.Now().Add(-age), 1), 9))
	}
	a.must(a.MustSucceed(&protocol.AlterConfigsRequest{Resources: []protocol.AlterConfigsRequestAlterConfigsResource{{
		ResourceType: metadata.TopicResource, ResourceName: appTopic,
		Configs: []protocol.AlterConfigsRequestAlterableConfig{{Name: "retention.ms", Value: new("1209600000")}},
	}}}, 2))
	a.await("the older records are deleted", func() bool {
		m, err := a.Do(&protocol.ListOffsetsRequest{ReplicaId: -1, Topics: []protocol.ListOffsetsRequestListOffsetsTopic{{
			Name: appTopic, Partitions: []protocol.ListOffsetsRequestListOffsetsPartition{{Timestamp: -2}},
		}}}, 1)
		a.must(err)
		return m.(*protocol.ListOffsetsResponse).Topics[0].Partitions[0].Offset == records-kept
	})
}

func (b *broker) await(what string, done func() bool) {
	for deadline := time.Now().Add(25 * time.Second); !done(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			b.t.Fatal("timed out waiting until " + what)
		}
	}
}

// findMetrics returns the lines of /metrics that match a pattern in full.
func (b *broker) findMetrics(pattern string) []string {
	response, err := http.Get("http://" + b.adminAddr + "/metrics")
	b.must(err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	b.must(err)
	return regexp.MustCompile("(?m)^"+pattern+"$").FindAllString(string(text), -1)
}
