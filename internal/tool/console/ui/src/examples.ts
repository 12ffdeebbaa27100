// Programs that send one record to the topic "hello", with the settings of this cluster. Secrets come from the environment.

export interface Connection {
  bootstrap: string;
  tls: boolean;
  /** The SASL mechanism, or empty without SASL. */
  mechanism: string;
}

export interface Example {
  title: string;
  file: string;
  libraries(connection: Connection): string[];
  /** Where the client takes the certificate of a private CA. */
  trustSetting: string;
  source(connection: Connection): string;
}

const quote = JSON.stringify;

export function securityProtocol({ tls, mechanism }: Connection): string {
  return (mechanism ? "SASL_" : "") + (tls ? "SSL" : "PLAINTEXT");
}

/** Returns the environment variables that the examples read. */
export function environmentOf({ mechanism }: Connection): string[] {
  if (mechanism === "OAUTHBEARER") return ["KAFKA_TOKEN_FILE"];
  return mechanism ? ["KAFKA_USER", "KAFKA_PASSWORD"] : [];
}

/** Joins the lines that apply. */
function lines(...all: (string | false)[]): string {
  return all.filter((line) => line !== false).join("\n");
}

function credentialsOf({ mechanism }: Connection): { token: boolean; password: boolean } {
  return { token: mechanism === "OAUTHBEARER", password: mechanism !== "" && mechanism !== "OAUTHBEARER" };
}

function java(c: Connection): string {
  const { token, password } = credentialsOf(c);
  const security = "org.apache.kafka.common.security";
  const module = c.mechanism === "PLAIN" ? "plain.PlainLoginModule" : "scram.ScramLoginModule";
  const put = (key: string, value: string) => `    config.put("${key}", ${value});`;
  return lines(
    "import java.util.Properties;",
    "import org.apache.kafka.clients.producer.*;",
    "import org.apache.kafka.common.serialization.StringSerializer;",
    "",
    "public class Hello {",
    "  public static void main(String[] args) throws Exception {",
    "    var config = new Properties();",
    put("bootstrap.servers", quote(c.bootstrap)),
    put("security.protocol", quote(securityProtocol(c))),
    c.mechanism !== "" && put("sasl.mechanism", quote(c.mechanism)),
    password &&
      lines(
        `    var jaas = "${security}.${module} required username='%s' password='%s';";`,
        put("sasl.jaas.config", 'jaas.formatted(System.getenv("KAFKA_USER"), System.getenv("KAFKA_PASSWORD"))'),
      ),
    token &&
      lines(
        '    var tokenUrl = "file:" + System.getenv("KAFKA_TOKEN_FILE");',
        '    System.setProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls", tokenUrl);',
        put("sasl.oauthbearer.token.endpoint.url", "tokenUrl"),
        put("sasl.jaas.config", `"${security}.oauthbearer.OAuthBearerLoginModule required;"`),
        put("sasl.login.callback.handler.class", `"${security}.oauthbearer.OAuthBearerLoginCallbackHandler"`),
      ),
    "    try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {",
    '      producer.send(new ProducerRecord<>("hello", "from Java")).get();',
    '      System.out.println("sent");',
    "    }",
    "  }",
    "}",
  );
}

function python(c: Connection): string {
  const { token, password } = credentialsOf(c);
  return lines(
    c.mechanism !== "" && "import os",
    token && "import time",
    "from confluent_kafka import Producer",
    "",
    "producer = Producer({",
    `    "bootstrap.servers": ${quote(c.bootstrap)},`,
    `    "security.protocol": ${quote(securityProtocol(c))},`,
    c.mechanism !== "" && `    "sasl.mechanism": ${quote(c.mechanism)},`,
    password && '    "sasl.username": os.environ["KAFKA_USER"],',
    password && '    "sasl.password": os.environ["KAFKA_PASSWORD"],',
    token && '    "oauth_cb": lambda _: (open(os.environ["KAFKA_TOKEN_FILE"]).read().strip(), time.time() + 60),',
    "})",
    'producer.produce("hello", "from Python", on_delivery=lambda error, _: print(error or "sent"))',
    "producer.flush()",
  );
}

function goMechanism({ mechanism }: Connection): { pkg: string; value: string } {
  const user = 'User: os.Getenv("KAFKA_USER"), Pass: os.Getenv("KAFKA_PASSWORD")';
  if (mechanism === "OAUTHBEARER")
    return { pkg: "oauth", value: "oauth.Auth{Token: strings.TrimSpace(string(token))}.AsMechanism()" };
  if (mechanism === "PLAIN") return { pkg: "plain", value: `plain.Auth{${user}}.AsMechanism()` };
  return { pkg: "scram", value: `scram.Auth{${user}}.AsSha${mechanism.slice(-3)}Mechanism()` };
}

function go(c: Connection): string {
  const { token } = credentialsOf(c);
  const sasl = c.mechanism !== "" && goMechanism(c);
  const checkError = "\tif err != nil {\n\t\tlog.Fatal(err)\n\t}";
  return lines(
    "package main",
    "",
    "import (",
    '\t"context"',
    '\t"log"',
    sasl && '\t"os"',
    token && '\t"strings"',
    "",
    '\t"github.com/twmb/franz-go/pkg/kgo"',
    sasl && `\t"github.com/twmb/franz-go/pkg/sasl/${sasl.pkg}"`,
    ")",
    "",
    "func main() {",
    token && lines('\ttoken, err := os.ReadFile(os.Getenv("KAFKA_TOKEN_FILE"))', checkError),
    "\tclient, err := kgo.NewClient(",
    `\t\tkgo.SeedBrokers(${quote(c.bootstrap)}),`,
    c.tls && "\t\tkgo.DialTLS(),",
    sasl && `\t\tkgo.SASL(${sasl.value}),`,
    "\t)",
    checkError,
    "\tdefer client.Close()",
    '\trecord := &kgo.Record{Topic: "hello", Value: []byte("from Go")}',
    "\terr = client.ProduceSync(context.Background(), record).FirstErr()",
    checkError,
    '\tlog.Print("sent")',
    "}",
  );
}

function node(c: Connection): string {
  const { token, password } = credentialsOf(c);
  return lines(
    token && 'import { readFileSync } from "node:fs";',
    'import { Kafka, Partitioners } from "kafkajs";',
    "",
    "const kafka = new Kafka({",
    `  brokers: [${quote(c.bootstrap)}],`,
    c.tls && "  ssl: true,",
    c.mechanism !== "" &&
      lines(
        "  sasl: {",
        `    mechanism: ${quote(c.mechanism.toLowerCase())},`,
        password && "    username: process.env.KAFKA_USER,",
        password && "    password: process.env.KAFKA_PASSWORD,",
        token &&
          '    oauthBearerProvider: async () => ({ value: readFileSync(process.env.KAFKA_TOKEN_FILE, "utf8").trim() }),',
        "  },",
      ),
    "});",
    "const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });",
    "await producer.connect();",
    'await producer.send({ topic: "hello", messages: [{ value: "from Node.js" }] });',
    'console.log("sent");',
    "await producer.disconnect();",
  );
}

function javaLibraries(c: Connection): string[] {
  // kafka-clients parses tokens with these, but does not declare them as dependencies.
  const forTokens = credentialsOf(c).token
    ? ["com.fasterxml.jackson.core:jackson-databind", "org.bitbucket.b_c:jose4j"]
    : [];
  return ["org.apache.kafka:kafka-clients", ...forTokens];
}

export const examples: Example[] = [
  {
    title: "Java",
    file: "Hello.java",
    libraries: javaLibraries,
    trustSetting: "ssl.truststore.location",
    source: java,
  },
  {
    title: "Python",
    file: "hello.py",
    libraries: () => ["confluent-kafka"],
    trustSetting: "ssl.ca.location",
    source: python,
  },
  {
    title: "Go",
    file: "main.go",
    libraries: () => ["github.com/twmb/franz-go"],
    trustSetting: "kgo.DialTLSConfig",
    source: go,
  },
  {
    title: "Node.js",
    file: "hello.mjs",
    libraries: () => ["kafkajs"],
    trustSetting: "NODE_EXTRA_CA_CERTS",
    source: node,
  },
];
