import { useState } from "preact/hooks";
import { ApiError, post, useApi } from "../api";
import type { ACLEntry, Quotas, User } from "../types";
import { Badge, Card, Command, Empty, Load, Name, Page, Table, Tabs, useSearch } from "../components";
import { formatBytes } from "../format";
import { ChangeButton, ChangeForm, Checkbox, Field, useForm, type ChangeProps } from "../forms";
import { href, hrefWith, useParam } from "../route";

export function Security({ tab = "users" }: { tab?: string }) {
  return (
    <Page title="Security">
      <Tabs base={["security"]} current={tab} tabs={{ users: "Users", acls: "ACLs", quotas: "Quotas" }} />
      {tab === "acls" ? <ACLs /> : tab === "quotas" ? <Quotas /> : <Users />}
    </Page>
  );
}

function Users() {
  const users = useApi("users", 5000);
  const [search, matches] = useSearch("Search users");
  const actions = ({ user }: User) => (
    <>
      <ChangeButton label="Set password" needs="alter_cluster" subject={user} class="small">
        {(close) => <SetUser existing={user} close={close} />}
      </ChangeButton>
      <ChangeButton label="Delete" subject={user} needs="alter_cluster" class="small" done={users.reload}>
        {(close) => <DeleteUser user={user} close={close} />}
      </ChangeButton>
    </>
  );
  return (
    <Card>
      <div class="actions">
        {search}
        <ChangeButton label="Create user" needs="alter_cluster" class="primary push" done={users.reload}>
          {(close) => <SetUser close={close} />}
        </ChangeButton>
      </div>
      <Load resource={users}>
        {(all) => (
          <Table
            label="Users"
            stacked
            rows={all.filter((u) => matches(u.user))}
            id={(u) => u.user}
            empty={<Empty title="No users to show">SCRAM users appear here.</Empty>}
            columns={[
              {
                title: "User",
                sort: (u) => u.user,
                cell: (u) => (
                  <a href={href(["security", "acls"], { principal: "User:" + u.user })}>
                    <Name text={u.user} />
                  </a>
                ),
              },
              { title: "Mechanisms", cell: (u) => u.mechanisms.join(", ") },
              { title: "Actions", kind: "actions", cell: actions },
            ]}
          />
        )}
      </Load>
      <Command name="user list" />
    </Card>
  );
}

function DeleteUser({ user, close }: { user: string } & ChangeProps) {
  const [force, setForce] = useState(false);
  async function apply() {
    try {
      await post("users/delete", { user, force });
    } catch (error) {
      // It is the last super user. The form shows the warning, and now needs a confirmation.
      if (error instanceof ApiError && error.status === 409) setForce(true);
      throw error;
    }
  }
  return (
    <ChangeForm
      title="Delete user"
      close={close}
      destructive
      confirm={force ? user : undefined}
      command={{ name: "user delete", args: [user] }}
      apply={apply}
    >
      <p>
        This deletes the credentials and delegation tokens of{" "}
        <strong>
          <Name text={user} />
        </strong>
        , and ends its connections and console sessions. Its ACLs and quotas remain.
      </p>
    </ChangeForm>
  );
}

function SetUser({ existing, close }: { existing?: string } & ChangeProps) {
  const [form, bind] = useForm({ user: existing ?? "", password: "" });
  const create = existing === undefined;
  async function apply() {
    const { password } = await post("users/set", { ...form, create });
    return (
      password && (
        <span>
          The password is <code class="secret">{password}</code>. It is not shown again.
        </span>
      )
    );
  }
  return (
    <ChangeForm
      title={create ? "Create user" : "Set password"}
      close={close}
      apply={apply}
      destructive={!create}
      command={{
        name: create ? "user create" : "user set-password",
        args: [form.user],
        flags: { "password-file": form.password && "-" },
      }}
    >
      {create ? (
        <Field label="Name" required {...bind("user")} />
      ) : (
        <p>
          Clients of{" "}
          <strong>
            <Name text={form.user} />
          </strong>{" "}
          stay connected, and need the new password to reconnect. Its console sessions end. If the password was stolen,
          delete the user instead.
        </p>
      )}
      <Field
        label="Password"
        type="password"
        autocomplete="new-password"
        hint="Leave it empty to generate one."
        {...bind("password")}
      />
    </ChangeForm>
  );
}

/** The title, command-line flag and operations of each resource type. */
const resourceTypes: Record<string, [title: string, flag: string, operations: string[]]> = {
  TOPIC: [
    "Topic",
    "topic",
    ["READ", "WRITE", "DESCRIBE", "CREATE", "DELETE", "ALTER", "DESCRIBE_CONFIGS", "ALTER_CONFIGS"],
  ],
  GROUP: ["Group", "group", ["READ", "DESCRIBE", "DELETE", "DESCRIBE_CONFIGS", "ALTER_CONFIGS"]],
  TRANSACTIONAL_ID: ["Transactional ID", "transactional-id", ["WRITE", "DESCRIBE"]],
  CLUSTER: [
    "Cluster",
    "cluster",
    ["DESCRIBE", "CREATE", "ALTER", "DESCRIBE_CONFIGS", "ALTER_CONFIGS", "CLUSTER_ACTION", "IDEMPOTENT_WRITE"],
  ],
  DELEGATION_TOKEN: ["Delegation token", "delegation-token", ["DESCRIBE"]],
  USER: ["User", "user-principal", ["CREATE_TOKENS", "DESCRIBE_TOKENS"]],
};

function resourceFlag(type: string, name: string) {
  return { [resourceTypes[type][1]]: type === "CLUSTER" || [name] };
}

function ACLs() {
  const acls = useApi("acls", 5000);
  const [search, matches] = useSearch("Search principals and resources");
  const [principal] = useParam("principal");
  const describe = (a: ACLEntry) =>
    `${a.permission} ${a.principal} ${a.operation} on ${a.resource_type} ${a.resource_name}`;
  const remove = (a: ACLEntry) => (
    <ChangeButton label="Delete" subject={describe(a)} needs="alter_cluster" class="small" done={acls.reload}>
      {(close) => (
        <ChangeForm
          title="Delete ACL"
          close={close}
          destructive
          apply={async () => void (await post("acls/delete", a))}
          command={{
            name: "acl delete",
            flags: {
              principal: a.principal,
              ...resourceFlag(a.resource_type, a.resource_name),
              operation: a.operation.toLowerCase(),
              permission: a.permission.toLowerCase(),
              host: a.host,
              "resource-pattern-type": a.pattern_type.toLowerCase(),
            },
          }}
        >
          <p>
            This deletes{" "}
            <strong>
              <Name text={describe(a)} />
            </strong>
            . It takes effect at once, also for connected clients.
          </p>
        </ChangeForm>
      )}
    </ChangeButton>
  );
  return (
    <Card>
      <div class="actions">
        {search}
        {acls.data && (
          <ChangeButton label="Create ACL" needs="alter_cluster" class="primary push" done={acls.reload}>
            {(close) => <CreateACL close={close} />}
          </ChangeButton>
        )}
      </div>
      {principal && (
        <p>
          Only the ACLs that name <Name text={principal} /> are shown. Those of <code>User:*</code> apply too.{" "}
          <a href={hrefWith({ principal: "" })}>Show all ACLs</a>
        </p>
      )}
      <Load resource={acls}>
        {(all) => (
          <Table
            label="ACLs"
            stacked
            rows={all.filter((a) => (!principal || a.principal === principal) && matches(a.principal, a.resource_name))}
            id={(a) => JSON.stringify(a)}
            empty={<Empty title="No ACLs to show" />}
            columns={[
              { title: "Principal", sort: (a) => a.principal, cell: (a) => <Name text={a.principal} /> },
              {
                title: "Permission",
                sort: (a) => a.permission,
                cell: (a) => <Badge tone={a.permission === "DENY" ? "critical" : "good"}>{a.permission}</Badge>,
              },
              { title: "Operation", sort: (a) => a.operation, cell: (a) => a.operation },
              { title: "Type", sort: (a) => a.resource_type, cell: (a) => resourceTypes[a.resource_type][0] },
              {
                title: "Resource",
                sort: (a) => a.resource_name,
                cell: (a) => (
                  <>
                    <Name text={a.resource_name} /> {a.pattern_type === "PREFIXED" && <Badge>prefix</Badge>}
                  </>
                ),
              },
              { title: "Host", cell: (a) => <Name text={a.host} /> },
              { title: "Actions", kind: "actions", cell: remove },
            ]}
          />
        )}
      </Load>
      <Command name="acl list" flags={{ principal }} />
    </Card>
  );
}

function CreateACL({ close }: ChangeProps) {
  const [form, bind] = useForm({
    principal: "",
    permission: "ALLOW",
    type: "TOPIC",
    name: "",
    prefixed: false,
    host: "*",
    operations: [] as string[],
  });
  const offered = [...resourceTypes[form.type][2], "ALL"];
  const operations = offered.filter((op) => form.operations.includes(op));
  const isCluster = form.type === "CLUSTER";
  const prefixed = form.prefixed && !isCluster;
  const acls = operations.map((operation): ACLEntry => ({
    principal: form.principal,
    permission: form.permission,
    operation,
    host: form.host,
    resource_type: form.type,
    resource_name: isCluster ? "kafka-cluster" : form.name,
    pattern_type: prefixed ? "PREFIXED" : "LITERAL",
  }));
  const flags = {
    [form.permission.toLowerCase() + "-principal"]: form.principal,
    ...resourceFlag(form.type, form.name),
    prefixed,
    operation: operations.join(",").toLowerCase(),
    host: form.host !== "*" && form.host,
  };
  const select = (op: string, on: boolean) =>
    bind("operations").set(on ? [...operations, op] : operations.filter((o) => o !== op));
  return (
    <ChangeForm
      title="Create ACL"
      close={close}
      command={{ name: "acl create", flags }}
      disabled={acls.length === 0}
      apply={async () => void (await post("acls/create", acls))}
    >
      <div class="fields">
        <Field label="Principal" placeholder="alice, or User:*" required {...bind("principal")} />
        <Field
          label="Permission"
          options={[
            ["ALLOW", "Allow"],
            ["DENY", "Deny"],
          ]}
          {...bind("permission")}
        />
        <Field
          label="Resource type"
          options={Object.entries(resourceTypes).map(([type, [title]]) => [type, title])}
          {...bind("type")}
        />
        {!isCluster && <Field label="Resource name" placeholder="A name, or * for all" required {...bind("name")} />}
      </div>
      {!isCluster && <Checkbox label="Match every name with this prefix" {...bind("prefixed")} />}
      <fieldset>
        <legend>Operations</legend>
        {offered.map((op) => (
          <Checkbox key={op} label={op} value={operations.includes(op)} set={(on) => select(op, on)} />
        ))}
      </fieldset>
      <Field label="Host" hint="An IP address, a CIDR block, or * for all." required {...bind("host")} />
    </ChangeForm>
  );
}

const quotaKeys: Record<string, string> = {
  producer_byte_rate: "Produce bytes per second",
  consumer_byte_rate: "Fetch bytes per second",
  request_percentage: "Request time, percent of a core",
  controller_mutation_rate: "Partition changes per second",
  connection_creation_rate: "Connections per second",
};

const entityTypes: Record<string, string> = { user: "User", "client-id": "Client ID", ip: "IP address" };

function entityFlags(entity: Quotas["entity"]) {
  return Object.fromEntries(
    Object.entries(entity).map(([type, name]) => (name === null ? ["default-" + type, true] : [type, [name]])),
  );
}

function Entity({ entity }: Pick<Quotas, "entity">) {
  return (
    <span class="list">
      {Object.entries(entity).map(([type, name]) => (
        <span>
          <span class="muted">{entityTypes[type]}</span> {name === null ? <Badge>default</Badge> : <Name text={name} />}
        </span>
      ))}
    </span>
  );
}

function Quotas() {
  const quotas = useApi("quotas", 5000);
  const [search, matches] = useSearch("Search quotas");
  const rows = (quotas.data ?? [])
    .flatMap(({ entity, quotas }) =>
      Object.entries(quotas).map(([key, value]) => ({ entity, key, value, id: JSON.stringify([entity, key]) })),
    )
    .filter((q) => matches(q.id))
    .sort((a, b) => a.id.localeCompare(b.id));
  const remove = ({ entity, key }: (typeof rows)[0]) => (
    <ChangeButton label="Remove" needs="alter_quotas" subject={key} class="small" done={quotas.reload}>
      {(close) => (
        <ChangeForm
          title="Remove quota"
          close={close}
          destructive
          command={{ name: "quota unset", args: [key], flags: entityFlags(entity) }}
          apply={async () => void (await post("quotas/alter", { entity, unset: [key] }))}
        >
          <p>
            This removes {key} from <Entity entity={entity} />.
          </p>
        </ChangeForm>
      )}
    </ChangeButton>
  );
  return (
    <Card>
      <div class="actions">
        {search}
        <ChangeButton label="Set quota" needs="alter_quotas" class="primary push" done={quotas.reload}>
          {(close) => <SetQuota close={close} />}
        </ChangeButton>
      </div>
      <Load resource={quotas}>
        {() => (
          <Table
            label="Quotas"
            stacked
            rows={rows}
            id={(q) => q.id}
            empty={
              <Empty title="No quotas to show">
                A quota limits a user, a client ID or an IP address on each broker.
              </Empty>
            }
            columns={[
              { title: "Entity", cell: (q) => <Entity entity={q.entity} /> },
              { title: "Quota", cell: (q) => <code>{q.key}</code> },
              {
                title: "Limit per broker",
                kind: "number",
                cell: (q) => (q.key.endsWith("_byte_rate") ? formatBytes(q.value) + "/s" : q.value),
              },
              { title: "Actions", kind: "actions", cell: remove },
            ]}
          />
        )}
      </Load>
      <Command name="quota list" />
    </Card>
  );
}

function SetQuota({ close }: ChangeProps) {
  const [form, bind] = useForm({ types: "user", names: {} as Record<string, string>, key: "", value: "" });
  const types = form.types.split(",");
  const keys = Object.keys(quotaKeys).filter((key) => (key === "connection_creation_rate") === (form.types === "ip"));
  const key = keys.includes(form.key) ? form.key : keys[0];
  const entity = Object.fromEntries(types.map((type) => [type, form.names[type] || null]));
  const set = [`${key}=${form.value}`];
  return (
    <ChangeForm
      title="Set quota"
      close={close}
      command={{ name: "quota set", args: set, flags: entityFlags(entity) }}
      apply={async () => void (await post("quotas/alter", { entity, set }))}
    >
      <Field
        label="Applies to"
        options={[...Object.entries(entityTypes), ["user,client-id", "User and client ID"]]}
        {...bind("types")}
      />
      {types.map((type) => (
        <Field
          key={type}
          label={entityTypes[type]}
          hint="Leave it empty to set the default."
          value={form.names[type] ?? ""}
          set={(name) => bind("names").set({ ...form.names, [type]: name })}
        />
      ))}
      <div class="fields">
        <Field label="Quota" options={keys.map((k) => [k, quotaKeys[k]])} value={key} set={bind("key").set} />
        <Field label="Limit" placeholder={key.endsWith("_byte_rate") ? "10MB" : "100"} required {...bind("value")} />
      </div>
    </ChangeForm>
  );
}
