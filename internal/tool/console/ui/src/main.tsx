// The application's frame: login, navigation and theme.
import { render } from "preact";
import { useEffect, useErrorBoundary, useRef, useState } from "preact/hooks";
import { post, sessionEvents, useApi } from "./api";
import type { SessionState } from "./types";
import { Badge, Card, describeError, Empty, Load, Name, Notice, Page, SessionContext } from "./components";
import { Field, useAction, useForm } from "./forms";
import { HealthBanner, HealthContext, usePollHealth } from "./health";
import { Backup } from "./pages/backup";
import { Broker, Brokers } from "./pages/brokers";
import { Clients } from "./pages/clients";
import { Connectors } from "./pages/connectors";
import { Disks } from "./pages/disks";
import { Group, Groups } from "./pages/groups";
import { Mirrors, MirrorsContext } from "./pages/mirrors";
import { Overview } from "./pages/overview";
import { UnhealthyPartitions } from "./pages/partitions";
import { SchemaByID, Subject, Subjects } from "./pages/schemas";
import { Security } from "./pages/security";
import { Topic, Topics } from "./pages/topics";
import { Transactions } from "./pages/transactions";
import { PermissionsContext, usePagePermissions } from "./permissions";
import { href, useRoute } from "./route";
import { beginSignOn, finishSignOn } from "./sso";
import { adoptToken, findToken } from "./token";
import "./style.css";

const sections: [path: string, title: string, icon: string][] = [
  ["", "Overview", "M3 12h4l3-8 4 16 3-8h4"],
  ["brokers", "Brokers", "M4 4h16v6H4zM4 14h16v6H4zM8 7h.01M8 17h.01"],
  ["topics", "Topics", "M4 6h16M4 12h16M4 18h10"],
  ["schemas", "Schemas", "M9 4H7v6l-3 2 3 2v6h2M15 4h2v6l3 2-3 2v6h-2"],
  [
    "groups",
    "Groups",
    "M9 11a3.5 3.5 0 1 0 0-7 3.5 3.5 0 0 0 0 7M3 20a6 6 0 0 1 12 0M16 4.5a3.5 3.5 0 0 1 0 6M18 14.5a6 6 0 0 1 3 5.5",
  ],
  ["clients", "Clients", "M5 5h14v10H5zM2 19h20"],
  ["connectors", "Connectors", "M9 3v5M15 3v5M6 8h12v4a6 6 0 0 1-12 0zM12 18v3"],
  ["transactions", "Transactions", "M4 8h15l-4-4M20 16H5l4 4"],
  ["mirrors", "Mirrors", "M9 9h11v11H9zM5 15H4V4h11v1"],
  ["disks", "Disks", "M4 6c0-4 16-4 16 0v12c0 4-16 4-16 0zM4 6c0 4 16 4 16 0M4 12c0 4 16 4 16 0"],
  ["backup", "Backup", "M3 4h18v5H3zM5 9v11h14V9M10 13h4"],
  ["security", "Security", "M12 3l8 3v6c0 5-4 8-8 9-4-1-8-4-8-9V6z"],
];

function CurrentPage({ path: [section, name, tab] }: { path: string[] }) {
  const [error] = useErrorBoundary();
  if (error)
    return (
      <Page title="Error">
        <Notice tone="critical">This page failed: {String(error)}</Notice>
      </Page>
    );
  switch (section) {
    case "":
      return <Overview />;
    case "brokers":
      return name ? <Broker id={name} tab={tab} /> : <Brokers />;
    case "topics":
      return name ? <Topic topic={name} tab={tab} /> : <Topics />;
    case "schemas":
      return name ? <Subject subject={name} /> : <Subjects />;
    case "schema-ids":
      return <SchemaByID id={name ?? ""} />;
    case "partitions":
      return <UnhealthyPartitions />;
    case "groups":
      return name !== undefined ? <Group group={name} /> : <Groups />;
    case "clients":
      return <Clients />;
    case "connectors":
      return <Connectors />;
    case "transactions":
      return <Transactions />;
    case "mirrors":
      return <Mirrors />;
    case "disks":
      return <Disks />;
    case "backup":
      return <Backup />;
    case "security":
      return <Security tab={name} />;
  }
  return (
    <Page title="Not found">
      <Card>
        <Empty title="There is no such page">
          <a href={href([""])}>Go to the overview</a>
        </Empty>
      </Card>
    </Page>
  );
}

function ThemeSelect() {
  const [theme, setTheme] = useState(localStorage.getItem("theme") ?? "system");
  useEffect(() => {
    localStorage.setItem("theme", theme);
    document.documentElement.dataset.theme = theme;
  }, [theme]);
  return (
    <select aria-label="Theme" value={theme} onInput={(e) => setTheme(e.currentTarget.value)}>
      <option value="system">System theme</option>
      <option value="light">Light theme</option>
      <option value="dark">Dark theme</option>
    </select>
  );
}

function Brand() {
  return (
    <span class="brand">
      <img src="assets/icon.svg" alt="" width={26} height={26} />
      Jocko
    </span>
  );
}

function Frame({ session, reload }: { session: SessionState; reload(): void }) {
  const { path } = useRoute();
  const health = usePollHealth();
  const permissions = usePagePermissions(path);
  const mirrors = useApi("mirrors", 30_000).data ?? [];
  const visibleSections = sections.filter(([id]) => id !== "mirrors" || mirrors.length > 0);
  const main = useRef<HTMLElement>(null);
  const view = JSON.stringify(path[0] === "security" ? path.slice(0, 1) : path.slice(0, 2));
  const first = useRef(view);
  useEffect(() => {
    if (view === first.current) return;
    first.current = "";
    main.current!.focus({ preventScroll: true }); // as a page load would
    scrollTo(0, 0);
  }, [view]);
  return (
    <SessionContext.Provider value={session}>
      <div class="frame">
        <header class="sidebar">
          <button class="skip" onClick={() => main.current!.focus()}>
            Skip to content
          </button>
          <Brand />
          <nav aria-label="Main">
            {visibleSections.map(([id, title, icon]) => (
              <a href={href([id])} aria-current={id === path[0] ? "page" : undefined}>
                <svg viewBox="0 0 24 24" aria-hidden="true">
                  <path d={icon} />
                </svg>
                {title}
              </a>
            ))}
          </nav>
          <div class="account">
            {session.read_only && <Badge tone="info">Read-only</Badge>}
            {session.mechanisms.length > 0 && (
              <div class="actions">
                {session.user && <Name text={session.user} />}
                <button class="small" onClick={() => post("logout", {}).finally(reload)}>
                  Log out
                </button>
              </div>
            )}
            <ThemeSelect />
            <small>{session.bootstrap}</small>
            <small>Jocko {session.version}</small>
          </div>
        </header>
        <main ref={main} tabIndex={-1}>
          <HealthContext.Provider value={health}>
            <HealthBanner isOverview={path[0] === ""} />
            <PermissionsContext.Provider value={permissions}>
              <MirrorsContext.Provider value={mirrors}>
                <CurrentPage key={view} path={path} />
              </MirrorsContext.Provider>
            </PermissionsContext.Provider>
          </HealthContext.Provider>
        </main>
      </div>
    </SessionContext.Provider>
  );
}

function Login({ session, signOnError, done }: { session: SessionState; signOnError?: Error; done(): void }) {
  const { mechanisms, single_sign_on } = session;
  const signOn = useAction(beginSignOn);
  const [form, bind] = useForm({ mechanism: mechanisms[0], user: "", password: "" });
  const action = useAction(() => post("login", form).then(done));
  const isToken = form.mechanism === "OAUTHBEARER";
  useEffect(() => {
    document.title = "Log in · Jocko";
  }, []);
  return (
    <main class="login">
      <Brand />
      <form class="card stack" onSubmit={action.start}>
        <h1>Log in</h1>
        <p class="muted">Use your Kafka credentials. The cluster's ACLs decide what you can see and change.</p>
        {!isSecureContext && (
          <Notice tone="warning">
            This connection is not encrypted. Others on the network can read your password.
          </Notice>
        )}
        {single_sign_on && (
          <>
            {signOn.error || (signOnError && <Notice tone="critical">{describeError(signOnError)}</Notice>)}
            <button type="button" class="primary" aria-busy={signOn.busy} onClick={signOn.start}>
              Log in with single sign-on
            </button>
            <p class="muted">Or enter your credentials:</p>
          </>
        )}
        {!isToken && <Field label="User" autocomplete="username" required {...bind("user")} />}
        <Field
          label={isToken ? "Access token" : "Password"}
          type="password"
          autocomplete="current-password"
          required
          {...bind("password")}
        />
        {mechanisms.length > 1 && (
          <Field label="Mechanism" options={mechanisms.map((m) => [m, m])} {...bind("mechanism")} />
        )}
        {action.error}
        <button class={single_sign_on ? undefined : "primary"} aria-busy={action.busy}>
          Log in
        </button>
      </form>
      <ThemeSelect />
    </main>
  );
}

function MissingToken() {
  useEffect(() => {
    document.title = "Token needed · Jocko";
  }, []);
  return (
    <main class="login">
      <Brand />
      <div class="card stack">
        <h1>This console needs its token</h1>
        <p>
          Open the whole URL that <code>jocko console</code> printed when it started, including the part from{" "}
          <code>#token=</code> on. The token changes each time that the command starts.
        </p>
        <p class="muted">The token keeps other accounts on this host from using the command's credentials.</p>
      </div>
    </main>
  );
}

function App({ signOnError }: { signOnError?: Error }) {
  const session = useApi("session");
  useEffect(() => sessionEvents.addEventListener("expired", session.reload), []);
  useEffect(() => {
    // Pasting the URL into a tab that shows the console changes only the fragment, so the page is not loaded again.
    addEventListener("hashchange", (e) => {
      if (findToken() !== undefined) adoptToken(new URL(e.oldURL).hash).then(session.reload);
    });
  }, []);
  if (!session.data)
    return (
      <main class="login">
        <Load resource={session}>{() => null}</Load>
      </main>
    );
  if (!session.data.active && session.data.needs_token) return <MissingToken />;
  if (!session.data.active) return <Login session={session.data} signOnError={signOnError} done={session.reload} />;
  return <Frame session={session.data} reload={session.reload} />;
}

document.documentElement.dataset.theme = localStorage.getItem("theme") ?? "system";
const root = document.body.appendChild(document.createElement("div"));
adoptToken()
  .then(finishSignOn)
  .then(
    () => render(<App />, root),
    (error) => render(<App signOnError={error} />, root),
  );
