package interop

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	kafkagosasl "github.com/segmentio/kafka-go/sasl"
	kafkagoplain "github.com/segmentio/kafka-go/sasl/plain"
	kafkagoscram "github.com/segmentio/kafka-go/sasl/scram"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	xdgscram "github.com/xdg-go/scram"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/security/auth/certs"
	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
	"github.com/travisjeffery/jocko/test/ports"
	"github.com/travisjeffery/jocko/test/tier"
)

// login is a mechanism with its credential. For OAUTHBEARER, user is the OAuth client and password its token.
type login struct{ mechanism, user, password string }

// securedBroker is a broker with a SASL_SSL listener and an OpenID Connect provider.
type securedBroker struct {
	plaintext, addr string
	caFile          string
	tls             *tls.Config
	tokenURL        string
}

// TestSASLClients produces and consumes with every client over SASL_SSL, with the mechanisms that it supports.
func TestSASLClients(t *testing.T) {
	t.Parallel()
	b := startSecuredBroker(t)
	plainLogin := login{"PLAIN", "alice", "alice-secret"}
	scram256, scram512 := login{"SCRAM-SHA-256", "dave", "dave-256"}, login{"SCRAM-SHA-512", "dave", "dave-512"}
	bearer := login{"OAUTHBEARER", "orders", b.fetchToken(t, "orders")}
	all := []login{plainLogin, scram256, scram512, bearer}

	admin := []string{"--bootstrap-server", b.addr, "--command-config", b.javaConfig(t, plainLogin, "")}
	user := slices.Concat(admin, []string{"--entity-type", "users", "--entity-name", "dave"})
	tool(t, "", "configs", append(user, "--alter", "--add-config", "SCRAM-SHA-256=[iterations=8192,password=dave-256]")...)
	tool(t, "", "configs", append(user, "--alter", "--add-config", "SCRAM-SHA-512=[password=dave-512]")...)
	contains(t, tool(t, "", "configs", append(user, "--describe")...),
		"SCRAM-SHA-256=iterations=8192", "SCRAM-SHA-512=iterations=4096")

	python := func(library string) func(*testing.T, login, string) string {
		return func(t *testing.T, l login, topic string) string {
			return output(t, exec.CommandContext(t.Context(), python(t), "python/sasl_client.py", library, b.tokenURL, b.addr,
				b.caFile, topic, l.mechanism, l.user, l.password), "")
		}
	}
	for _, c := range []struct {
		name      string
		logins    []login
		roundTrip func(t *testing.T, l login, topic string) string // produces and returns a record whose value is topic
	}{
		{"franz-go", all, b.roundTripFranzGo},
		{"sarama", all, b.roundTripSarama},
		{"kafka-go", all[:3], b.roundTripKafkaGo},
		{"kafkajs", all, b.roundTripKafkaJS},
		{"confluent-kafka", all, python("confluent")},
		{"kafka-python", all[:3], python("kafka-python")},
		{"kcat", all[:1], b.roundTripKcat},
	} {
		for _, l := range c.logins {
			t.Run(c.name+"/"+l.mechanism, func(t *testing.T) {
				topic := b.newTopic(t)
				if got := strings.TrimSpace(c.roundTrip(t, l, topic)); got != topic {
					t.Errorf("consumed %q, want %q", got, topic)
				}
			})
		}
	}
	t.Run("token for another audience", func(t *testing.T) {
		client := b.franzGo(t, login{"OAUTHBEARER", "", b.fetchToken(t, "other-audience")})
		if err := client.Ping(t.Context()); err == nil || !strings.Contains(err.Error(), "oauth") && !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Errorf("got %v", err)
		}
	})
	t.Run("java and delegation tokens", func(t *testing.T) {
		created := tool(t, "", "delegation-tokens", slices.Concat(admin,
			[]string{"--create", "--max-life-time-period", "-1", "--renewer-principal", "User:bob"})...)
		m := regexp.MustCompile(`(?m)^([\w-]{22}) +(\S{88}) +User:alice`).FindStringSubmatch(created)
		if m == nil {
			t.Fatalf("no token in:\n%s", created)
		}
		contains(t, tool(t, "", "delegation-tokens", slices.Concat(admin, []string{"--describe", "--owner-principal", "User:alice"})...),
			m[1], m[2], "[User:bob]")
		b.roundTripJava(t, append(all, login{"token", m[1], m[2]}))
		for _, args := range [][]string{{"--renew", "--renew-time-period", "-1"}, {"--expire", "--expiry-time-period", "-1"}} {
			contains(t, tool(t, "", "delegation-tokens", slices.Concat(admin, args, []string{"--hmac", m[2]})...), "Completed")
		}
	})
}

func startSecuredBroker(t *testing.T) *securedBroker {
	ca, err := certs.NewAuthority("interop CA", 24*time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := ca.Issue("broker", 24*time.Hour, "127.0.0.1", "localhost")
	if err != nil {
		t.Fatal(err)
	}
	port := fmt.Sprint(ports.Free(t))
	issuer := "http://127.0.0.1:" + port
	startDaemon(t, "oidc-provider", exec.Command("node", "js/oidc/provider.js", installNPM(t, "js/oidc", "oidc-provider"), port))
	b := &securedBroker{caFile: writeTemp(t, string(ca.Certificate)), tokenURL: issuer + "/token"}
	if b.tls, err = certs.ClientConfig(config.Map{"ssl.truststore.location": b.caFile}); err != nil {
		t.Fatal(err)
	}
	b.fetchToken(t, "orders") // waits for the provider
	const prefix = "listener.name.client.oauthbearer."
	broker, addr := startSASLBroker(t, "SASL_SSL", map[string]string{
		"ssl.keystore.type": "PEM", "ssl.keystore.location": writeTemp(t, string(pair.Keystore())),
		"sasl.enabled.mechanisms":                     "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
		prefix + "sasl.jaas.config":                   kafkaSecurity + `oauthbearer.OAuthBearerLoginModule required;`,
		prefix + "sasl.server.callback.handler.class": kafkaSecurity + "oauthbearer.OAuthBearerValidatorCallbackHandler",
		"sasl.oauthbearer.jwks.endpoint.url":          issuer + "/jwks",
		"sasl.oauthbearer.expected.issuer":            issuer,
		"sasl.oauthbearer.expected.audience":          "kafka",
	})
	b.plaintext, b.addr = broker.Addr, addr
	return b
}

func writeTemp(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// fetchToken returns an access token for one of the provider's clients. It waits for the provider to start.
func (b *securedBroker) fetchToken(t *testing.T, client string) string {
	t.Helper()
	u, _ := url.Parse(b.tokenURL)
	u.User = url.UserPassword(client, client+"-secret")
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		resp, err := http.PostForm(u.String(), url.Values{"grant_type": {"client_credentials"}})
		if err != nil && time.Now().Before(deadline) {
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		var body map[string]any
		err = json.NewDecoder(resp.Body).Decode(&body)
		token, ok := body["access_token"].(string)
		if !ok {
			t.Fatalf("no token in %v: %v", body, err)
		}
		return token
	}
}

func (b *securedBroker) newTopic(t *testing.T) string {
	t.Helper()
	topic := topicName(t)
	if err := wire.CreateReplicated(t.Context(), b.plaintext, topic, 1, -1, nil); err != nil {
		t.Fatal(err)
	}
	return topic
}

// javaConfig writes a client's properties file. The mechanism "token" is a delegation token.
func (b *securedBroker) javaConfig(t *testing.T, l login, more string) string {
	module, options := "scram.ScramLoginModule", fmt.Sprintf("username=%q password=%q", l.user, l.password)
	switch l.mechanism {
	case "PLAIN":
		module = "plain.PlainLoginModule"
	case "token":
		l.mechanism, options = "SCRAM-SHA-256", options+" tokenauth=true"
	case "OAUTHBEARER": // the client fetches its own token
		module, options = "oauthbearer.OAuthBearerLoginModule", fmt.Sprintf("clientId=%q clientSecret=%q", l.user, l.user+"-secret")
		more += "sasl.login.callback.handler.class=" + kafkaSecurity + "oauthbearer.OAuthBearerLoginCallbackHandler\n" +
			"sasl.oauthbearer.token.endpoint.url=" + b.tokenURL
	}
	return writeTemp(t, fmt.Sprintf("bootstrap.servers=%s\nsecurity.protocol=SASL_SSL\nssl.truststore.type=PEM\n"+
		"ssl.truststore.location=%s\nsasl.mechanism=%s\nsasl.jaas.config=%s required %s;\n%s\n",
		b.addr, b.caFile, l.mechanism, kafkaSecurity+module, options, more))
}

// roundTripJava tests all logins in one JVM.
func (b *securedBroker) roundTripJava(t *testing.T, logins []login) {
	var files, topics []string
	for _, l := range logins {
		topic := b.newTopic(t)
		files, topics = append(files, b.javaConfig(t, l, "fetch.max.wait.ms=100\nclient.id="+topic+"\n")), append(topics, topic)
	}
	cmd := brokers.Java(t.Context(), javaClassPath(t), "SaslClient", files...)
	cmd.Args = slices.Insert(cmd.Args, 1, allowOAuthURL+b.tokenURL)
	if got := strings.Fields(output(t, cmd, "")); !slices.Equal(got, topics) {
		t.Errorf("consumed %q, want %q", got, topics)
	}
}

// TestJavaReauthenticates produces until the Java client has re-authenticated on an open connection (KIP-368).
func TestJavaReauthenticates(t *testing.T) {
	t.Parallel()
	b, addr := startSASLBroker(t, "SASL_PLAINTEXT", map[string]string{"connections.max.reauth.ms": "2000"})
	topic := (&securedBroker{plaintext: b.Addr}).newTopic(t)
	file := writeTemp(t, "bootstrap.servers="+addr+"\nclient.id="+topic+"\nawait.reauthentication=true\n"+
		"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config="+kafkaSecurity+
		`plain.PlainLoginModule required username="alice" password="alice-secret";`)
	ctx, cancel := context.WithTimeout(t.Context(), 2*commandTimeout)
	defer cancel()
	contains(t, output(t, brokers.Java(ctx, javaClassPath(t), "SaslClient", file), ""), topic)
}

func (b *securedBroker) franzGo(t *testing.T, l login, opts ...kgo.Opt) *kgo.Client {
	mechanism := map[string]sasl.Mechanism{
		"PLAIN":         plain.Auth{User: l.user, Pass: l.password}.AsMechanism(),
		"SCRAM-SHA-256": scram.Auth{User: l.user, Pass: l.password}.AsSha256Mechanism(),
		"SCRAM-SHA-512": scram.Auth{User: l.user, Pass: l.password}.AsSha512Mechanism(),
		"OAUTHBEARER":   oauth.Auth{Token: l.password}.AsMechanism(),
	}[l.mechanism]
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(b.addr), kgo.DialTLSConfig(b.tls), kgo.SASL(mechanism))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func (b *securedBroker) roundTripFranzGo(t *testing.T, l login, topic string) string {
	ctx, cancel := context.WithTimeout(t.Context(), commandTimeout)
	defer cancel()
	client := b.franzGo(t, l, kgo.ConsumeTopics(topic))
	if err := client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte(topic)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	fetches := client.PollFetches(ctx)
	if err := fetches.Err(); err != nil {
		t.Fatal(err)
	}
	return string(fetches.Records()[0].Value)
}

// saramaSCRAM is the SCRAM client that sarama's users must provide.
type saramaSCRAM struct {
	*xdgscram.ClientConversation
	hash xdgscram.HashGeneratorFcn
}

func (s *saramaSCRAM) Begin(user, password, authzID string) error {
	client, err := s.hash.NewClient(user, password, authzID)
	if err == nil {
		s.ClientConversation = client.NewConversation()
	}
	return err
}

type saramaToken string

func (t saramaToken) Token() (*sarama.AccessToken, error) {
	return &sarama.AccessToken{Token: string(t)}, nil
}

func (b *securedBroker) roundTripSarama(t *testing.T, l login, topic string) string {
	conf := saramaClient{}.settings()
	conf.Producer.Return.Successes, conf.Consumer.MaxWaitTime = true, 100*time.Millisecond
	conf.Net.TLS.Enable, conf.Net.TLS.Config = true, b.tls
	s := &conf.Net.SASL
	s.Enable, s.Mechanism, s.User, s.Password = true, sarama.SASLMechanism(l.mechanism), l.user, l.password
	s.TokenProvider = saramaToken(l.password)
	s.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient {
		if l.mechanism == "SCRAM-SHA-512" {
			return &saramaSCRAM{hash: xdgscram.SHA512}
		}
		return &saramaSCRAM{hash: xdgscram.SHA256}
	}
	producer, err := sarama.NewSyncProducer([]string{b.addr}, conf)
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	if _, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder(topic)}); err != nil {
		t.Fatal(err)
	}
	consumer, err := sarama.NewConsumer([]string{b.addr}, conf)
	if err != nil {
		t.Fatal(err)
	}
	defer consumer.Close()
	partition, err := consumer.ConsumePartition(topic, 0, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer partition.Close()
	select {
	case m := <-partition.Messages():
		return string(m.Value)
	case <-time.After(commandTimeout):
		return ""
	}
}

func (b *securedBroker) roundTripKafkaGo(t *testing.T, l login, topic string) string {
	var mechanism kafkagosasl.Mechanism = kafkagoplain.Mechanism{Username: l.user, Password: l.password}
	for _, algorithm := range []kafkagoscram.Algorithm{kafkagoscram.SHA256, kafkagoscram.SHA512} {
		if algorithm.Name() == l.mechanism {
			mechanism, _ = kafkagoscram.Mechanism(algorithm, l.user, l.password) // fails only for non-ASCII text
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), commandTimeout)
	defer cancel()
	w := &kafka.Writer{
		Addr: kafka.TCP(b.addr), Topic: topic, BatchSize: 1, RequiredAcks: kafka.RequireAll,
		Transport: &kafka.Transport{TLS: b.tls, SASL: mechanism},
	}
	if err := errors.Join(w.WriteMessages(ctx, kafka.Message{Value: []byte(topic)}), w.Close()); err != nil {
		t.Fatal(err)
	}
	r := kafka.NewReader(kafka.ReaderConfig{
		Brokers: []string{b.addr}, Topic: topic, MaxWait: 100 * time.Millisecond,
		Dialer: &kafka.Dialer{TLS: b.tls, SASLMechanism: mechanism},
	})
	defer r.Close()
	m, err := r.ReadMessage(ctx)
	if err != nil {
		t.Fatal(err)
	}
	return string(m.Value)
}

func (b *securedBroker) roundTripKafkaJS(t *testing.T, l login, topic string) string {
	dir := installNPM(t, "js", "kafkajs")
	ctx, cancel := context.WithTimeout(t.Context(), commandTimeout)
	defer cancel()
	return output(t, exec.CommandContext(ctx, "node", "js/kafkajs_sasl.js", dir, b.addr, b.caFile, topic, l.mechanism,
		l.user, l.password), "")
}

// roundTripKcat uses the distribution's librdkafka, which may be too old for SCRAM.
func (b *securedBroker) roundTripKcat(t *testing.T, l login, topic string) string {
	tier.RequirePrograms(t, "kcat")
	ctx, cancel := context.WithTimeout(t.Context(), commandTimeout)
	defer cancel()
	args := []string{
		"-b", b.addr, "-t", topic, "-X", "security.protocol=SASL_SSL", "-X", "ssl.ca.location=" + b.caFile,
		"-X", "sasl.mechanism=" + l.mechanism, "-X", "sasl.username=" + l.user, "-X", "sasl.password=" + l.password,
	}
	output(t, exec.CommandContext(ctx, "kcat", append(args, "-P")...), topic+"\n")
	return output(t, exec.CommandContext(ctx, "kcat", append(args, "-C", "-q", "-c", "1")...), "")
}
