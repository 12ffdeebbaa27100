package mirror_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth/certs"
	"github.com/travisjeffery/jocko/internal/security/clientconfig"
	"github.com/travisjeffery/jocko/internal/testing/virtualnet"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/mirrorverify"
	"github.com/travisjeffery/jocko/jockotest"
)

const twoMegabits = 250_000 // bytes per second

// throttle puts the broker's later connections behind one link with a round trip of 80 ms.
func (s *side) throttle(bytesPerSecond int) {
	conn, err := s.Dial(s.t.Context(), "tcp", s.Addr())
	s.must(err)
	defer conn.Close()
	virtualnet.Throttle(conn, bytesPerSecond, 80*time.Millisecond)
}

// fillTopic creates a topic with count records of one size.
func (s *side) fillTopic(topic string, count, size int) {
	s.CreateTopic(topic, 1, jockotest.TopicConfig("max.message.bytes", "20000000"))
	cl := s.newClient(kgo.ProducerBatchMaxBytes(int32(size + 16<<10)))
	var records []*kgo.Record
	for range count {
		records = append(records, &kgo.Record{Topic: topic, Value: make([]byte, size)})
	}
	s.must(cl.ProduceSync(s.t.Context(), records...).FirstErr())
}

func (s *side) countRecords(topics ...string) (count int64) {
	ends, err := s.adm.ListEndOffsets(s.t.Context(), topics...)
	s.must(err)
	ends.Each(func(o kadm.ListedOffset) { count += o.Offset })
	return count
}

// awaitHealthy polls the status like a console until isDone, and fails if the mirror shows any trouble.
func (s *side) awaitHealthy(limit time.Duration, isDone func() bool) {
	s.t.Helper()
	for began := time.Now(); !isDone(); time.Sleep(time.Second) {
		s.expectState("mirroring", "")
		expect(s.t, "it is done in time", time.Since(began) < limit, true)
	}
}

func TestSlowLinkIsUsed(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		source.fillTopic("large", 2, 10_000_000)
		source.fillTopic("small", 5000, 1024)
		source.throttle(twoMegabits)
		local.do(protocol.MirrorCreate, from(source))
		const ideal = (20_000_000 + 5000*1024) * time.Second / twoMegabits
		local.awaitHealthy(ideal*10/9, func() bool { return local.countRecords("large", "small") == 5002 })

		distant := client.Wrap(source.newClient(clientconfig.WithDialer(source.Dial)))
		results, err := mirrorverify.Verify(t.Context(), distant, client.Wrap(local.wire), local.status().Topics, new(mirrorverify.Progress))
		local.must(err)
		expect(t, "identical records", results[0].Identical+results[1].Identical, 5002)
	})
}

func TestLongFetchesAreProgress(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		source.fillTopic("t", 4, 8_000_000)
		source.throttle(twoMegabits / 4)
		local.mirror(source)
		local.awaitHealthy(10*time.Minute, func() bool { return local.countRecords("t") == 4 })
	})
}

func TestErrorsEndBeforeTheNextLongFetch(t *testing.T) {
	for _, outage := range []time.Duration{0, time.Minute} {
		withPair(t, func(t *testing.T, source, local *side) {
			source.fillTopic("t", 1, 10_000_000)
			source.throttle(twoMegabits)
			local.mirror(source)
			source.Kill()
			time.Sleep(outage)
			source.Start()
			settle()
			local.awaitHealthy(time.Minute, func() bool { return local.countRecords("t") == 1 })
		})
	}
}

func TestSlowMetadata(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		source.CreateTopic("t", 1)
		for i := range 250 { // Metadata takes 15 seconds
			source.CreateTopic(fmt.Sprint("__", strings.Repeat("x", 240), i), 1)
		}
		source.throttle(5000)
		local.mirror(source)
		for offset := int64(1); offset < 4; offset++ {
			source.produce("t", "a")
			source.commit("g", "t", offset)
			local.awaitHealthy(2*time.Minute, func() bool { return local.committed("g", "t").At == offset })
		}
	})
}

func TestStopDuringLongFetch(t *testing.T) {
	for _, action := range []int8{protocol.MirrorPause, protocol.MirrorPromote} {
		withPair(t, func(t *testing.T, source, local *side) {
			source.fillTopic("t", 1, 10_000_000)
			source.throttle(twoMegabits)
			local.mirror(source)
			began := time.Now()
			local.do(action, force, only("t"))
			expect(t, "it does not wait for the fetch", time.Since(began) < 10*time.Second, true)
			time.Sleep(time.Minute)
			expect(t, "records", local.countRecords("t"), 0)
		})
	}
}

func (s *side) writeFile(path string, lines ...string) {
	s.must(os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o600))
}

func TestRenewedCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		local := newSide(t, []*jockotest.Broker{jockotest.Start(t)})
		ca, err := certs.NewAuthority("clients", time.Hour)
		local.must(err)
		b := jockotest.Start(t, jockotest.SameNetworkAs(local.Broker), jockotest.TLS(), jockotest.Config("ssl.client.auth", "requested"),
			jockotest.Config("listener.name.ssl.ssl.truststore.certificates", string(ca.Certificate)))
		source := newSide(t, []*jockotest.Broker{b}, kgo.Dialer(b.TLSDialer(b.TLSConfig())))
		dir := filepath.ToSlash(t.TempDir())
		path := dir + "/source.properties"
		issue := func(validity time.Duration) {
			pair, err := ca.Issue("mirror", validity)
			local.must(err)
			local.writeFile(dir+"/keystore.pem", string(pair.Keystore()))
		}
		issue(time.Minute)
		local.writeFile(dir+"/ca.pem", string(b.CACertificate()))
		local.writeFile(path, "bootstrap.servers="+b.Addr(), "security.protocol=SSL",
			"ssl.keystore.location="+dir+"/keystore.pem", "ssl.truststore.location="+dir+"/ca.pem")
		source.fillTopic("t", 1, 4_000_000)
		source.throttle(twoMegabits)
		local.mirror(source, func(r *request) { r.ConfigFile = &path })

		local.writeFile(dir+"/keystore.pem", "-----BEGIN")
		settle()
		expect(t, "records despite a half-written keystore", local.countRecords("t"), 1)
		issue(time.Hour)
		time.Sleep(time.Minute)
		local.whilePaused(settle)
		source.produce("t", "a")
		local.awaitHealthy(15*time.Second, func() bool { return local.countRecords("t") == 2 })
	})
}

func TestEditedProperties(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := startSecured(t)
		local := startSecured(t, jockotest.SameNetworkAs(source.Broker))
		path := filepath.Join(t.TempDir(), "source.properties")
		write := func(addrs, password string) {
			local.writeFile(path, "bootstrap.servers="+addrs, "security.protocol=SASL_PLAINTEXT", "sasl.username=admin", "sasl.password="+password)
		}
		const retired = "127.0.0.1:1"
		both := source.Addr() + "," + retired
		write(both, "admin-secret")
		source.fillTopic("t", 1, 4_000_000)
		source.throttle(twoMegabits)
		local.do(protocol.MirrorCreate, func(r *request) { r.ConfigFile = &path })
		time.Sleep(3 * time.Second)
		write(both, "admin-se")
		local.status()
		time.Sleep(20 * time.Second)
		expect(t, "records despite a half-written password", local.countRecords("t"), 1)

		write(source.Addr(), "admin-secret")
		settle()
		source.produce("t", "a")
		local.awaitHealthy(30*time.Second, func() bool { return local.countRecords("t") == 2 })
		_, err := local.try(protocol.MirrorAlter, func(r *request) { r.Bootstrap = []string{source.Addr(), retired} })
		expectText(t, err, "does not list "+retired)

		write("127.0.0.1:2", "admin-secret")
		time.Sleep(40 * time.Second)
		local.expectState("waiting", "alter --from", health.MirrorSourceDown)
	})
}

func TestLongFetchIsNotComplete(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		source.fillTopic("t", 1, 1)
		source.throttle(twoMegabits / 2)
		local.mirror(source)
		cl := source.newClient(kgo.ProducerBatchMaxBytes(6_000_000))
		source.must(source.send(cl, "t", strings.Repeat("x", 5_000_000)))
		settle()
		expect(t, "the status says 100%", local.status().Percent == 100, false)
	})
}

func TestManyDistantGroups(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		source.CreateTopic("t", 1)
		source.CreateTopic("other", 1)
		for i := range 3000 {
			source.commit(fmt.Sprint("g", i), "other", 0)
		}
		source.throttle(100_000_000)
		local.mirror(source, func(r *request) { r.IncludeTopics = []string{"t"} })
		began := time.Now()
		local.do(protocol.MirrorPromote)
		expect(t, "the requests overlap", time.Since(began) < 8*time.Second, true) // one at a time, they take ten seconds more
	})
}
