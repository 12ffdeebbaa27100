// The instructions that a cluster without topics shows.
import { useContext, useState } from "preact/hooks";
import { Card, Command, CopyButton, SessionContext } from "../components";
import { environmentOf, examples, securityProtocol } from "../examples";

export function Connect() {
  const connection = useContext(SessionContext);
  const [example, setExample] = useState(examples[0]);
  const source = example.source(connection);
  const environment = environmentOf(connection);
  return (
    <Card title="Connect a client">
      <p>
        Any Kafka client can connect to <code>{connection.bootstrap}</code> with the security protocol{" "}
        <code>{securityProtocol(connection)}</code>. Create a topic, and send a record to it:
      </p>
      <Command name="topic create" args={["hello"]} />
      <div class="actions">
        {examples.map((e) => (
          <button class="small" aria-pressed={e === example} onClick={() => setExample(e)}>
            {e.title}
          </button>
        ))}
        <span class="push">
          <CopyButton text={source} />
        </span>
      </div>
      <pre class="example" role="region" aria-label={example.title + " example"} tabIndex={0}>
        {source}
      </pre>
      <p class="muted">
        Save it as <code>{example.file}</code>. It needs{" "}
        {example.libraries(connection).map((library, i) => [i > 0 && ", ", <code>{library}</code>])}.
        {environment.length > 0 && ` Set ${environment.join(" and ")} in its environment.`}
        {connection.tls &&
          ` If the brokers' certificates are from a private CA, trust it with ${example.trustSetting}.`}
      </p>
    </Card>
  );
}
