// The partitions that the health report names. Every count of unhealthy partitions links here.
import { useContext } from "preact/hooks";
import { Card, Command, Empty, Load, Page, PartitionLink, Table, useSearch } from "../components";
import { escapeText } from "../format";
import { Field } from "../forms";
import { ConditionBadge, conditions, HealthContext, listUnhealthy, type UnhealthyPartition } from "../health";
import { hrefWith, useParam } from "../route";

export function UnhealthyPartitions() {
  const [search, matches] = useSearch("Search topics");
  const [condition, setCondition] = useParam("condition");
  const [cause] = useParam("cause");
  const isSelected = (p: UnhealthyPartition) =>
    matches(p.topic) && (!condition || p.condition === condition) && (!cause || p.cause.kind === cause);
  const options = Object.entries(conditions).map(([value, { text }]): [string, string] => [value, text]);
  return (
    <Page title="Unhealthy partitions" parent={["Overview", ""]}>
      <Card>
        <div class="toolbar">
          {search}
          <Field label="Condition" options={[["", "any"], ...options]} value={condition} set={setCondition} />
        </div>
        {cause && (
          <p>
            Only those with the cause {escapeText(cause)} are shown.{" "}
            <a href={hrefWith({ cause: "" })}>Show all causes</a>
          </p>
        )}
        <Load resource={useContext(HealthContext)}>
          {(health) => (
            <Table
              label="Unhealthy partitions"
              stacked
              rows={listUnhealthy(health).filter(isSelected)}
              empty={<Empty title="No partition matches" />}
              columns={[
                { title: "Partition", sort: (p) => p.topic, cell: (p) => <PartitionLink {...p} /> },
                {
                  title: "Condition",
                  sort: (p) => p.condition,
                  cell: (p) => <ConditionBadge condition={p.condition} />,
                },
                { title: "Cause", kind: "fill", cell: (p) => <span class="name">{escapeText(p.cause.summary)}</span> },
              ]}
            />
          )}
        </Load>
        <Command name="cluster health" />
      </Card>
    </Page>
  );
}
