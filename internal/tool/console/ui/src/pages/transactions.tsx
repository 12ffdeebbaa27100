import { post, useApi } from "../api";
import type { Transaction } from "../types";
import { Badge, Card, Command, Empty, Load, Name, Notice, Page, Table, useSearch } from "../components";
import { formatCount, formatDuration, formatTime } from "../format";
import { ChangeButton, ChangeForm } from "../forms";
import { PartitionList } from "./groups";

export function Transactions() {
  const [field, , search] = useSearch("Search transactional IDs");
  const list = useApi("transactions", 5000, { search });
  const terminate = ({ transactional_id: id, started }: Transaction) => (
    <ChangeButton key={started} label="Terminate" subject={id} class="small" done={list.reload}>
      {(close) => (
        <ChangeForm
          title="Terminate transaction"
          close={close}
          destructive
          command={{ name: "txn force-terminate", args: [id] }}
          apply={async () => void (await post("transactions/terminate", { id, started: String(started) }))}
        >
          <p>
            This aborts the open transaction of{" "}
            <strong>
              <Name text={id} />
            </strong>{" "}
            and fences its producer.
          </p>
        </ChangeForm>
      )}
    </ChangeButton>
  );
  return (
    <Page title="Transactions">
      <Card>
        <div class="actions">{field}</div>
        <Load resource={list}>
          {({ transactions, total }) => (
            <>
              {total > transactions.length && (
                <Notice>
                  Showing {formatCount(transactions.length)} of {formatCount(total)} IDs, open transactions first.
                  Search to find others.
                </Notice>
              )}
              <Table
                label="Transactions"
                stacked
                rows={transactions}
                id={(t) => t.transactional_id}
                empty={
                  search ? (
                    <Empty title="No transactional ID matches" />
                  ) : (
                    <Empty title="No transactions yet">Producers with a transactional ID appear here.</Empty>
                  )
                }
                columns={[
                  {
                    title: "Transactional ID",
                    sort: (t) => t.transactional_id,
                    cell: (t) => <Name text={t.transactional_id} />,
                  },
                  {
                    title: "State",
                    sort: (t) => t.state,
                    cell: (t) => (
                      <Badge tone={t.state === "Ongoing" ? "info" : t.state === "CompleteCommit" ? "good" : undefined}>
                        {t.state}
                      </Badge>
                    ),
                  },
                  { title: "Started (UTC)", sort: (t) => Number(t.started), cell: (t) => formatTime(t.started) },
                  { title: "Timeout", cell: (t) => formatDuration(t.timeout_ms / 1000) },
                  { title: "Producer ID", kind: "number", cell: (t) => t.producer_id },
                  { title: "Epoch", kind: "number", cell: (t) => t.producer_epoch },
                  { title: "Partitions", cell: (t) => <PartitionList list={t.partitions} /> },
                  { title: "Actions", kind: "actions", cell: (t) => t.state === "Ongoing" && terminate(t) },
                ]}
              />
            </>
          )}
        </Load>
        <Command name="txn list" />
      </Card>
    </Page>
  );
}
