// The instructions for connecting a first client.
import { useContext, useEffect, useState } from "preact/hooks";
import { Card, Command, CopyButton, SessionContext } from "../components";
import { environmentOf, examples, securityProtocol } from "../examples";

/** Is set in the tab's storage while the user follows the instructions. */
const followingKey = "connecting";

/** Appears for a cluster without topics. The first step creates a topic, so the card then stays until the user hides it. */
export function Connect({ isClusterEmpty }: { isClusterEmpty: boolean }) {
  const [isFollowing, setFollowing] = useState(sessionStorage.getItem(followingKey) === "true");
  const remember = (follows: boolean) => {
    sessionStorage.setItem(followingKey, String(follows));
    setFollowing(follows);
  };
  useEffect(() => {
    if (isClusterEmpty) remember(true);
  }, [isClusterEmpty]);
  if (isClusterEmpty) return <Instructions />;
  return isFollowing ? <Instructions hide={() => remember(false)} /> : null;
}

function Instructions({ hide }: { hide?(): void }) {
  const connection = useContext(SessionContext);
  const [example, setExample] = useState(examples[0]);
  const source = example.source(connection);
  const environment = environmentOf(connection);
  return (
    <Card
      title="Connect a client"
      actions={
        hide && (
          <button class="small" onClick={hide}>
            Hide
          </button>
        )
      }
    >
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
