package mirror_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/mirror"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/jockotest"
	"github.com/travisjeffery/jocko/test/kerberostest"
)

// newFetchConn returns a function that fetches the start of topic "t" on one connection, and counts the bytes of records.
func (s *side) newFetchConn(cl *kgo.Client) func() (int, error) {
	topics, err := s.adm.ListTopics(s.t.Context(), "t")
	s.must(err)
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.PartitionMaxBytes = 1 << 20
	req := kmsg.NewPtrFetchRequest()
	req.Topics = []kmsg.FetchRequestTopic{{TopicID: topics["t"].ID, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	fetch, closeConn := mirror.NewFetchConn(cl, s.Addr())
	s.t.Cleanup(closeConn)
	return func() (received int, err error) {
		resp, err := fetch(s.t.Context(), req)
		if err == nil && len(resp.Topics) > 0 {
			received = len(resp.Topics[0].Partitions[0].RecordBatches)
		}
		return received, err
	}
}

func TestFetchesOutlastTheLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := startSecured(t, jockotest.Config("connections.max.reauth.ms", "5000"))
		source.CreateTopic("t", 1)
		source.produce("t", "a")
		fetch := source.newFetchConn(source.wire)
		for range 100 {
			received, err := fetch()
			source.must(err)
			expect(t, "records are received", received > 0, true)
			time.Sleep(300 * time.Millisecond)
		}
		_, err := source.newFetchConn(newSide(t, source.brokers, login("stranger")).wire)()
		expect(t, "an unknown user is rejected", errors.Is(err, kerr.SaslAuthenticationFailed), true)
	})
}

// Unlike the other mechanisms, GSSAPI ends with a message from the client.
func TestMirrorLogsInWithKerberos(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		service := kerberostest.NewService(t, "127.0.0.1")
		source := startSecured(t, jockotest.Config("sasl.enabled.mechanisms", "SCRAM-SHA-256,GSSAPI"),
			jockotest.Config("sasl.jaas.config", service.JAAS()), jockotest.Config("sasl.kerberos.config.file", service.ConfigFile))
		source.CreateTopic("t", 1)
		source.produce("t", "a", "b")
		t.Setenv("KRB5CCNAME", service.WriteTicketCache(service.NewTicket("admin@"+kerberostest.Realm)))
		path := filepath.Join(t.TempDir(), "source.properties")
		source.must(os.WriteFile(path, config.FormatProperties(config.Map{
			"bootstrap.servers": source.Addr(), "security.protocol": "SASL_PLAINTEXT",
			"sasl.kerberos.service.name": "kafka", "sasl.kerberos.config.file": service.ConfigFile,
		}), 0o600))
		local := startSecured(t, jockotest.SameNetworkAs(source.Broker))
		local.mirror(source, func(r *request) { r.ConfigFile = &path })
		local.do(protocol.MirrorPromote)
		local.expectCopy(source, "t")
	})
}

func TestFetchesWaitForQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := newSide(t, []*jockotest.Broker{jockotest.Start(t)})
		source.CreateTopic("t", 1)
		source.produce("t", strings.Repeat("x", 500_000))
		source.mustDo(source.adm.AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
			Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: new("slow")}},
			Ops:    []kadm.AlterClientQuotaOp{{Key: "consumer_byte_rate", Value: 10_000}},
		}}))
		fetch := source.newFetchConn(source.newClient(kgo.ClientID("slow")))
		began := time.Now()
		for range 3 {
			source.mustDo(fetch())
		}
		expect(t, "the quota delays a request beyond its timeout", time.Since(began) > time.Minute, true)
	})
}

func TestFetchFromHungBrokerEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := newSide(t, jockotest.StartCluster(t, 2).Brokers)
		source.CreateTopic("t", 1)
		cl := source.newClient()
		fetch := source.newFetchConn(cl)
		source.Pause()
		_, err := fetch()
		expectText(t, err, "timeout")
		source.Resume()
		source.mustDo(fetch())

		source.Pause()
		defer source.Resume()
		time.AfterFunc(time.Second, cl.Close)
		began := time.Now()
		_, err = fetch()
		expect(t, "closing the client fails the request", err != nil, true)
		expect(t, "time until then", time.Since(began), time.Second)
	})
}
