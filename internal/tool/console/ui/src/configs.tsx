// The list of a broker's or a topic's configs.
import type { ComponentChildren } from "preact";
import type { Resource } from "./api";
import { Badge, Empty, Load, Table, useSearch } from "./components";
import { escapeText } from "./format";
import type { ConfigView } from "./types";

/** The titles of Kafka's config sources, from the highest precedence to the lowest. */
const sources: Record<string, string> = {
  DYNAMIC_TOPIC_CONFIG: "Topic",
  DYNAMIC_BROKER_CONFIG: "Broker",
  DYNAMIC_DEFAULT_BROKER_CONFIG: "Cluster",
  STATIC_BROKER_CONFIG: "Startup",
  DEFAULT_CONFIG: "Default",
};

function precedenceOf(config: ConfigView): number {
  return Object.keys(sources).indexOf(config.source);
}

function Value({ config }: { config: ConfigView }) {
  if (config.sensitive) return <i class="muted">hidden</i>;
  const value = escapeText(config.value ?? "");
  if (!config.readable) return <code class="name">{value}</code>;
  return (
    <span class="list">
      {config.readable} <code class="muted">{value}</code>
    </span>
  );
}

function Source({ source }: { source: string }) {
  const title = sources[source] ?? source;
  return source.startsWith("DYNAMIC_") ? <Badge tone="info">{title}</Badge> : <span class="muted">{title}</span>;
}

/** Shows configs with a search field, the most specific ones first. actions adds a column of buttons. */
export function ConfigTable(props: {
  configs: Resource<ConfigView[]>;
  actions?(config: ConfigView): ComponentChildren;
}) {
  const [search, matches] = useSearch("Search configs");
  return (
    <>
      <div class="actions">{search}</div>
      <Load resource={props.configs}>
        {(all) => (
          <Table
            label="Configs"
            stacked
            id={(c) => c.key}
            empty={<Empty title="No config matches" />}
            rows={all
              .filter((c) => matches(c.key))
              .sort((a, b) => precedenceOf(a) - precedenceOf(b) || a.key.localeCompare(b.key))}
            columns={[
              { title: "Key", cell: (c) => <code>{c.key}</code> },
              { title: "Value", kind: "fill", cell: (c) => <Value config={c} /> },
              { title: "Source", cell: (c) => <Source source={c.source} /> },
              props.actions !== undefined && { title: "Actions", kind: "actions", cell: props.actions },
            ]}
          />
        )}
      </Load>
    </>
  );
}
