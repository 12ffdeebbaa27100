package deploy

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

const chart = "helm/jocko"

// render runs helm template, which has no access to a cluster, with values in YAML.
func render(t *testing.T, values ...string) (string, error) {
	return output(exec.Command("helm", append([]string{"template", "jocko", chart}, valuesFlags(t, values)...)...))
}

func valuesFlags(t *testing.T, values []string) (flags []string) {
	for _, text := range values {
		file := t.TempDir() + "/values.yaml"
		writeFile(t, file, text, 0o600)
		flags = append(flags, "--values="+file)
	}
	return flags
}

const ownSecret = "clusterSecret: {existingSecret: own}"

func TestChartRejectsBadValues(t *testing.T) {
	requirePrograms(t, "helm")
	const external = "external: {enabled: true, allowUnauthenticated: true, "
	for _, c := range []struct{ values, want string }{
		{"replicas: 0", "/replicas"},
		{"replicaCount: 5", "replicaCount"},
		{"tls: {enable: true}", "'enable'"},
		{"sasl: {enabled: 'false'}", "/sasl/enabled"},
		{"sasl: {mechanisms: [GSSAPI]}", "/sasl/mechanisms"},
		{"persistence: {size: 50GB}", "/persistence/size"},
		{"config: {log: {retention: 1}}", "/config/log"},
		{"authorization: {enabled: true, superUsers: [ops]}", "/authorization/superUsers"},
		{external + "host: 'kafka-{id}:9094'}", "/external/host"},
		{"clusterSecret: {existingSecret: ''}", "set clusterSecret.existingSecret"},
		{"sasl: {enabled: true}", "set sasl.admin.existingSecret"},
		{"sasl: {admin: {existingSecret: admin}}", "requires sasl.enabled"},
		{"tls: {enabled: true}", "requires tls.existingSecret"},
		{"tls: {clientAuth: required}", "require tls.enabled"},
		{"authorization: {enabled: true}", "no user could create ACLs"},
		{"authorization: {superUsers: ['User:ops']}", "requires authorization.enabled"},
		{"external: {enabled: true, host: 'kafka-{id}'}", "allowUnauthenticated"},
		{external + "}", "exactly one of"},
		{external + "host: kafka}", "its own external address"},
		{external + "hosts: [a, b]}", "2 entries for 3 brokers"},
		{external + "host: a, type: NodePort, loadBalancerSourceRanges: [10.0.0.0/8]}", "requires external.type"},
		{"apply: {topic: [{name: orders}]}", "'topic'"},
		{"apply: {users: [{name: alice, password: secret}]}", "/apply/users/0/password"},
		{"apply: {users: [{name: alice}]}", "requires sasl.enabled"},
		{"apply: {acls: [{principal: alice}]}", "requires authorization.enabled"},
		{"backup: {url: backups}", "backup.url must be"},
		{"backup: {url: 's3://key:secret@backups'}", "put credentials in backup.existingSecret"},
		{"backup: {url: 's3://backups?region=a&secret=b'}", "put credentials in backup.existingSecret"},
		{"{backup: {url: 's3://a'}, config: {remote.storage.url: 's3://b'}}", "the chart sets remote.storage.url"},
		{"config: {node.id: 7}", "the chart sets node.id"},
		{"config: {broker.rack: zürich}", "not ASCII"},
		{"{racks: {enabled: true}, config: {broker.rack: a}}", "the chart sets broker.rack"},
		{"networkPolicy: {clients: [{podSelector: {}}]}", "require networkPolicy.enabled"},
		// The API server would drop the unknown field, and an empty selector allows every pod.
		{"networkPolicy: {enabled: true, clients: [{podSelector: {app: orders}}]}", "/networkPolicy/clients/0/podSelector"},
		{"serviceAccount: {existingName: own, annotations: {a: b}}", "annotate that account"},
		{"podLabels: {app.kubernetes.io/name: kafka}", "the chart sets app.kubernetes.io/name"},
	} {
		_, err := render(t, ownSecret, c.values)
		wantError(t, err, c.want)
	}
}

// TestChartTemplate checks the output for tools such as Argo CD, which would apply any difference between renderings.
func TestChartTemplate(t *testing.T) {
	requirePrograms(t, "helm")
	run(t, "helm", "lint", "--strict", chart, "--set=clusterSecret.existingSecret=own")
	values := `
sasl: {enabled: true, admin: {existingSecret: admin}}
schemaRegistry: {enabled: true}
backup: {url: "s3://backups/prod?endpoint=http://s3:9000&region=a&addressing=path&checksum=md5&sse=aws:kms&sse-kms-key-id=alias/a", existingSecret: s3, caSecret: s3-tls}
external: {enabled: true, port: 443, hosts: [a.example.com, 192.0.2.1, "2001:db8::1"]}
config: {log.retention.bytes: 10737418240, auto.create.topics.enable: false, ssl.principal.mapping.rules: "a\\.b\nc"}`
	first, err := render(t, ownSecret, values)
	must(t, err)
	if second, _ := render(t, ownSecret, values); first != second || strings.Contains(first, "kind: Secret") {
		t.Errorf("the output is not deterministic, or contains a Secret:\n%s", first)
	}
	for _, line := range []string{
		"log.retention.bytes=10737418240", "auto.create.topics.enable=false", `ssl.principal.mapping.rules=a\\.b\nc`,
		",EXTERNAL://a.example.com:443", ",EXTERNAL://[2001:db8::1]:443", "audit.log.file=/var/lib/jocko/audit.log",
		"schema.registry.listener=:8081", "{name: schemas, port: 8081}",
		"remote.storage.url=s3://backups/prod?endpoint=http://s3:9000&region=a&addressing=path&checksum=md5&sse=aws:kms&sse-kms-key-id=alias/a",
		`{name: AWS_SECRET_ACCESS_KEY, valueFrom: {secretKeyRef: {name: "s3", key: AWS_SECRET_ACCESS_KEY}}}`,
		"{name: AWS_CA_BUNDLE, value: /etc/jocko/backup-ca/ca.crt}", "{name: backup-ca, mountPath: /etc/jocko/backup-ca, readOnly: true}",
		`{name: backup-ca, secret: {secretName: "s3-tls", items: [{key: ca.crt, path: ca.crt}], defaultMode: 288}}`,
	} {
		if !strings.Contains(first, line+"\n") {
			t.Errorf("the configuration lacks %s", line)
		}
	}
	withoutAudit, err := render(t, ownSecret, `config: {audit.log.file: ""}`)
	must(t, err)
	if !strings.Contains(withoutAudit, "audit.log.file=\n") {
		t.Errorf("config does not override the audit log file:\n%s", withoutAudit)
	}
}

// renderByKind returns the objects that the chart has with these values.
func renderByKind(t *testing.T, values string) map[any][]object {
	text, err := render(t, ownSecret, values)
	must(t, err)
	file := t.TempDir() + "/objects.yaml"
	writeFile(t, file, text, 0o600)
	byKind := make(map[any][]object)
	for _, doc := range documents(t, file) {
		byKind[doc["kind"]] = append(byKind[doc["kind"]], doc)
	}
	return byKind
}

// A port that gives access to records without a login admits only the release's namespace, unless the values say otherwise.
func TestChartDefaultNetworkPolicy(t *testing.T) {
	requirePrograms(t, "helm")
	const own, all, named = "[map[podSelector:map[]]]", "<nil>", "[map[namespaceSelector:map[]]]"
	for values, want := range map[string][]string{ // the sources of the ports 9092 and 9680
		"{}":                             {own, all},
		"networkPolicy: {enabled: true}": {own, all},
		"config: {console.enable: true}": {own, own},
		"tls: {enabled: true, existingSecret: tls, clientAuth: requested}":              {own, all},
		"networkPolicy: {enabled: true, clients: [{namespaceSelector: {}}]}":            {named, all},
		"tls: {enabled: true, existingSecret: tls, clientAuth: required}":               nil,
		"sasl: {enabled: true, admin: {existingSecret: admin}}":                         nil,
		"{networkPolicy: {allowUnauthenticated: true}, config: {console.enable: true}}": nil,
	} {
		var got []string
		for _, policy := range renderByKind(t, values)["NetworkPolicy"] {
			for _, rule := range at(t, policy, "spec", "ingress").([]any)[1:] {
				got = append(got, fmt.Sprint(rule.(object)["from"]))
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s admits %v, want %v", values, got, want)
		}
	}
}

// Argo CD renders the chart without access to the cluster, so its hook must skip the decommissioned brokers.
func TestChartHookWithoutCluster(t *testing.T) {
	requirePrograms(t, "helm")
	for values, id := range map[string]int{"{}": 3, "decommissioned: [4, 3]": 5, "decommissioned: [4]": 3} {
		maps := slices.DeleteFunc(renderByKind(t, values)["ConfigMap"], func(m object) bool {
			return !strings.HasSuffix(at(t, m, "metadata", "name").(string), "-must-be-decommissioned-first")
		})
		hook := at(t, maps[len(maps)-1], "metadata")
		if at(t, hook, "name") != fmt.Sprintf("jocko-%d-must-be-decommissioned-first", id) ||
			at(t, hook, "annotations", "helm.sh/hook") != "pre-rollback,pre-upgrade" {
			t.Errorf("%s has the hook %v, want one for broker %d", values, hook, id)
		}
	}
}

// TestChartServiceMonitor checks that the monitor scrapes each broker through exactly one Service.
func TestChartServiceMonitor(t *testing.T) {
	requirePrograms(t, "helm")
	byKind := renderByKind(t, `
external: {enabled: true, allowUnauthenticated: true, host: "kafka-{id}"}
config: {admin.ssl.enable: true}
serviceMonitor: {enabled: true, labels: {release: prometheus}, endpoint: {interval: 10s, relabelings: [{action: keep}]}}`)
	monitor := byKind["ServiceMonitor"][0]
	at(t, monitor, "metadata", "labels", "release")
	endpoint := at(t, monitor, "spec", "endpoints", 0)
	const want = "map[interval:10s port:admin relabelings:[map[action:replace replacement:default/jocko targetLabel:job] " +
		"map[action:keep]] scheme:https]"
	if got := fmt.Sprint(endpoint); got != want {
		t.Errorf("got the endpoint %s, want %s", got, want)
	}
	var scraped []any
	for _, s := range byKind["Service"] {
		selected := slices.ContainsFunc(at(t, s, "spec", "ports").([]any), func(port any) bool {
			return at(t, port, "name") == at(t, endpoint, "port")
		})
		for key, value := range at(t, monitor, "spec", "selector", "matchLabels").(object) {
			selected = selected && at(t, s, "metadata", "labels").(object)[key] == value
		}
		if selected {
			scraped = append(scraped, at(t, s, "metadata", "name"))
		}
	}
	if !slices.Equal(scraped, []any{"jocko-nodes"}) {
		t.Errorf("the monitor scrapes the Services %v", scraped)
	}
}

// TestChart installs the chart with Helm on a real API server and runs the pods that the StatefulSet controller creates.
func TestChart(t *testing.T) {
	requirePrograms(t, "helm", "etcd", "kube-apiserver", "kube-controller-manager")
	dir, ok := inNamespaces(t, func(dir string) {
		build := inDir("..", "go", "build", "-trimpath", "-ldflags=-s -w", "-o", dir+"/jocko", "./cmd/jocko")
		build.Env = append(os.Environ(), "CGO_ENABLED=0")
		mustOutput(t, build)
	})
	if !ok {
		return
	}
	k := startKubernetes(t, dir)
	t.Run("objects", func(t *testing.T) { testObjects(t, k.newNamespace(t, "objects")) })
	t.Run("secrets", func(t *testing.T) { testSecrets(t, &namespace{kubernetes: k, t: t, name: "secrets"}) })
	t.Run("rollback", func(t *testing.T) { testRollback(t, k.newNamespace(t, "rollback")) })
	t.Run("omission", func(t *testing.T) { testOmittedSecurity(t, k.newNamespace(t, "omission")) })
	t.Run("scaling", func(t *testing.T) { testScaling(t, k.newNamespace(t, "scaling")) })
	t.Run("racks", func(t *testing.T) { testRacks(t, k.newNamespace(t, "racks")) })
	t.Run("security", func(t *testing.T) { testSecurity(t, k.newNamespace(t, "security")) })
}

// upgrade installs or upgrades the release jocko.
func (n *namespace) upgrade(values ...string) (string, error) {
	return n.helm(append([]string{"upgrade", "--install", "jocko", chart}, valuesFlags(n.t, values)...)...)
}

// deploy installs or upgrades the release jocko, waits for the rollout, and runs the health check from Helm's notes.
// It returns a client that connects as that command does.
func (n *namespace) deploy(values ...string) cli {
	n.t.Helper()
	notes, err := n.upgrade(values...)
	must(n.t, err)
	n.awaitRollout()
	m := regexp.MustCompile(`exec (\S+) -- jocko cluster health --wait 5m (.*)`).FindStringSubmatch(notes)
	if m == nil {
		n.t.Fatalf("the notes have no health check:\n%s", notes)
	}
	jocko := func(args ...string) *exec.Cmd {
		return n.pods[m[1]].command(slices.Concat([]string{"jocko"}, args, strings.Fields(m[2]))...)
	}
	mustOutput(n.t, jocko("cluster", "health", "--wait=5m"))
	for name, p := range n.pods {
		if log := readFile(n.t, p.process.log); strings.Contains(log, "no effect") {
			n.t.Errorf("%s ignores a config:\n%s", name, log)
		}
	}
	return jocko
}

// wantBrokers waits until the cluster consists of the brokers 0 to count-1, each with the name of its pod.
func (n *namespace) wantBrokers(jocko cli, count int) {
	n.t.Helper()
	eventually(n.t, func() error {
		out, err := output(jocko("cluster", "describe", "--json"))
		var cluster struct {
			Brokers []struct {
				ID   int
				Host string
			}
		}
		if err = errors.Join(err, json.Unmarshal([]byte(out), &cluster)); err != nil {
			return err
		}
		ok := len(cluster.Brokers) == count
		for i, b := range cluster.Brokers {
			ok = ok && b.ID == i && strings.HasPrefix(b.Host, fmt.Sprintf("jocko-%d.", i))
		}
		if !ok {
			return fmt.Errorf("want %d brokers, got %s", count, out)
		}
		return nil
	})
}

// testObjects checks that the API server accepts the optional objects and fields, and the longest names.
func testObjects(t *testing.T, n *namespace) {
	_, err := n.helm(append([]string{"install", strings.Repeat("x", 53), chart}, valuesFlags(t, []string{`
replicas: 11
schemaRegistry: {enabled: true}
tls: {enabled: true, existingSecret: tls, clientAuth: required}
external: {enabled: true, host: "kafka-{id}.example.com", annotations: {dns: "kafka-{id}"}, loadBalancerSourceRanges: [192.0.2.0/24]}
config: {admin.ssl.enable: true}
persistence: {size: 1Ti, storageClass: fast}
imagePullSecrets: [{name: registry}]
podLabels: {team: data}
racks: {enabled: true}
networkPolicy: {enabled: true, clients: [{podSelector: {matchLabels: {app: orders}}}], monitoring: [{podSelector: {matchLabels: {app: prometheus}}}]}
serviceAccount: {annotations: {role: kafka}}
nodeSelector: {disk: ssd}
tolerations: [{key: dedicated, operator: Exists}]
topologySpreadConstraints: [{maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule}]
extraEnv: [{name: GOGC, value: "50"}]
extraVolumes: [{name: tmp, emptyDir: {}}]
extraVolumeMounts: [{name: tmp, mountPath: /tmp}]`})...)...)
	must(t, err)
	var pods []*pod
	eventually(t, func() error {
		if pods = list[*pod](n, "pods"); len(pods) != 11 {
			return fmt.Errorf("got %d pods, want 11", len(pods))
		}
		return nil
	})
	services := list[service](n, "services")
	budget := list[struct {
		Spec struct {
			MaxUnavailable int
			Selector       struct{ MatchLabels map[string]string }
		}
	}](n, "poddisruptionbudgets")[0].Spec
	for _, p := range pods {
		name := p.Metadata.Name
		if !matchLabels(budget.Selector.MatchLabels, p) || budget.MaxUnavailable != 1 {
			t.Errorf("%s is not protected by the budget %+v", name, budget)
		}
		if get := p.Spec.Containers[0].ReadinessProbe.HTTPGet; get.Scheme != "HTTPS" || get.Path != "/readyz" {
			t.Errorf("%s has the readiness probe %+v", name, get)
		}
		balancers := slices.DeleteFunc(slices.Clone(services), func(s service) bool {
			return s.Spec.Type != "LoadBalancer" || !s.selects(p)
		})
		if len(balancers) != 1 || balancers[0].Metadata.Annotations["dns"] != "kafka"+name[strings.LastIndex(name, "-"):] {
			t.Errorf("%s has the load balancers %+v", name, balancers)
		}
	}
	account := get[struct{ Metadata metadata }](n, "serviceaccounts/"+pods[0].Spec.ServiceAccountName)
	if account.Metadata.Annotations["role"] != "kafka" {
		t.Errorf("the pods have the service account %+v", account)
	}
	checkNetworkPolicy(t, n, pods[0])
}

// checkNetworkPolicy evaluates the policy of testObjects for each kind of source.
func checkNetworkPolicy(t *testing.T, n *namespace, broker *pod) {
	type selector struct{ MatchLabels map[string]string }
	type peer struct{ PodSelector selector }
	policy := list[struct {
		Spec struct {
			PodSelector selector
			Ingress     []struct {
				From  []peer
				Ports []struct {
					Port     int
					Protocol string
				}
			}
		}
	}](n, "networkpolicies")[0].Spec
	if !matchLabels(policy.PodSelector.MatchLabels, broker) {
		t.Errorf("the policy does not apply to the brokers: %+v", policy)
	}
	app := func(name string) *pod { return &pod{Metadata: metadata{Labels: map[string]string{"app": name}}} }
	for source, want := range map[*pod]string{
		broker:            "7946/TCP 7946/UDP 9092/TCP 9093/TCP 9094/TCP",
		app("orders"):     "8081/TCP 9092/TCP 9094/TCP",
		app("prometheus"): "9094/TCP 9680/TCP",
		app("other"):      "9094/TCP",
	} {
		var open []string
		for _, rule := range policy.Ingress {
			matches := func(p peer) bool { return matchLabels(p.PodSelector.MatchLabels, source) }
			if len(rule.From) > 0 && !slices.ContainsFunc(rule.From, matches) {
				continue
			}
			for _, port := range rule.Ports {
				open = append(open, fmt.Sprint(port.Port, "/", port.Protocol))
			}
		}
		slices.Sort(open)
		if got := strings.Join(open, " "); got != want {
			t.Errorf("a pod with the labels %v reaches %s, want %s", source.Metadata.Labels, got, want)
		}
	}
}

// testRacks binds four pods to nodes in two zones, and checks that each partition has a replica in both.
func testRacks(t *testing.T, n *namespace) {
	zones := []string{"east", "east", "west", "west"}
	// The nodes come first: a binding takes the zone from a cache of the API server, which may lack a new node.
	for id, zone := range zones {
		node := object{"name": fmt.Sprint("node-", id), "labels": object{"topology.kubernetes.io/zone": zone}}
		must(t, n.call("POST", "/api/v1/nodes", object{"metadata": node}, nil))
	}
	values := []string{"replicas: 4", "racks: {enabled: true}", "config: {min.insync.replicas: 1}"}
	_, err := n.upgrade(values...)
	must(t, err)
	for id := range zones {
		name := fmt.Sprint("jocko-", id)
		var p pod
		eventually(t, func() error { return n.call("GET", n.path("pods/"+name), nil, &p) })
		wantError(t, p.runInitContainers(), "Upgrade Kubernetes") // Until it is bound, the pod has no zone.
		binding := object{"metadata": object{"name": name}, "target": object{"kind": "Node", "name": fmt.Sprint("node-", id)}}
		must(t, n.call("POST", n.path("pods/"+name+"/binding"), binding, nil))
	}
	jocko := n.deploy(values...)
	n.wantBrokers(jocko, 4)
	mustOutput(t, jocko("topic", "create", "orders", "--partitions=12", "--replication-factor=2", "--timeout=1m"))
	eventually(t, func() error {
		var partitions []struct{ Replicas []int }
		out, err := output(jocko("partition", "list", "orders", "--json"))
		if err = errors.Join(err, json.Unmarshal([]byte(out), &partitions)); err != nil || len(partitions) != 12 {
			return fmt.Errorf("listing the partitions: %s (%v)", out, err)
		}
		for _, p := range partitions {
			if zones[p.Replicas[0]] == zones[p.Replicas[1]] {
				t.Errorf("the replicas %v are in one zone", p.Replicas)
			}
		}
		return nil
	})
}

// testSecrets checks that generated secrets are never replaced. Helm creates the namespace.
func testSecrets(t *testing.T, n *namespace) {
	const sasl = "sasl: {enabled: true}"
	secrets := func() [2]string {
		return [2]string{n.secret("jocko-cluster", "secret"), n.secret("jocko-admin", "password")}
	}
	_, err := n.helm("install", "jocko", chart, "--dry-run=server")
	must(t, err)
	_, err = n.helm("install", "jocko", chart, "--create-namespace", "--set=sasl.enabled=true")
	must(t, err)
	first := secrets()
	if len(first[0]) < 32 || len(first[1]) < 32 || first[0] == first[1] {
		t.Errorf("generated the secrets %q", first)
	}
	upgrade := func(what string, values ...string) {
		t.Helper()
		_, err := n.upgrade(append(values, sasl)...)
		must(t, err)
		if got := secrets(); got != first {
			t.Errorf("%s changed the secrets from %q to %q", what, first, got)
		}
	}
	upgrade("an upgrade", "image: {tag: next}")

	first[0] += "\naccept: next"
	must(t, n.call("PATCH", n.path("secrets/jocko-cluster"), object{"stringData": object{"secret": first[0]}}, nil))
	upgrade("an upgrade during a rotation")

	_, err = n.helm("uninstall", "jocko")
	must(t, err)
	upgrade("a reinstallation")

	must(t, n.call("DELETE", n.path("secrets/jocko-cluster"), nil, nil))
	_, err = n.upgrade(sasl)
	wantError(t, err, "Secret jocko-cluster is missing")
}

// testRollback checks which rollbacks may change the number of brokers.
func testRollback(t *testing.T, n *namespace) {
	wantReplicas := func(want int) {
		t.Helper()
		if got := get[struct{ Spec struct{ Replicas int } }](n, "statefulsets/jocko").Spec.Replicas; got != want {
			t.Errorf("the StatefulSet has %d replicas, want %d", got, want)
		}
	}
	for _, values := range []string{
		"replicas: 4", "{replicas: 3, decommissioned: [3]}", "replicas: 4", "{replicas: 4, image: {tag: next}}",
	} {
		_, err := n.upgrade(values)
		must(t, err)
	}
	for range 2 { // Broker 3 has data again, although the second revision lists it as decommissioned.
		_, err := n.helm("rollback", "jocko", "2")
		wantError(t, err, "jocko-3-must-be-decommissioned-first")
		wantReplicas(4)
	}
	for _, revision := range []string{"3", "4"} {
		_, err := n.helm("rollback", "jocko", revision)
		must(t, err)
		wantReplicas(4)
	}
	_, err := n.upgrade("replicas: 5")
	must(t, err)
	wantReplicas(5)
}

// testOmittedSecurity checks that only an explicit value turns SASL or TLS off.
func testOmittedSecurity(t *testing.T, n *namespace) {
	const sasl, tls = "sasl: {enabled: true, admin: {existingSecret: admin}}", "tls: {enabled: true, existingSecret: tls}"
	// syncHook creates a feature's hook, as Argo CD does before it applies a rendering.
	syncHook := func(feature, values string) error {
		name := "jocko-" + feature + "-enabled-must-be-set"
		for _, hook := range renderByKind(t, values)["ConfigMap"] {
			if meta := hook["metadata"].(object); meta["name"] == name && meta["annotations"] != nil {
				delete(meta, "namespace")
				_ = n.call("POST", n.path("configmaps"), hook, nil) // The update decides if the name exists.
				if err := n.call("PUT", n.path("configmaps/"+name), hook, nil); err != nil {
					return err
				}
				return n.call("DELETE", n.path("configmaps/"+name), nil, nil)
			}
		}
		return nil
	}
	for _, values := range [][]string{{"replicas: 3"}, {"replicas: 4"}, {"replicas: 4", sasl, tls}} {
		_, err := n.upgrade(values...)
		must(t, err)
	}
	for feature, other := range map[string]string{"sasl": tls, "tls": sasl} {
		_, err := n.upgrade("replicas: 4", other)
		wantError(t, err, "the values lack "+feature+".enabled")
		wantError(t, syncHook(feature, other), "immutable")
		must(t, syncHook(feature, feature+": {enabled: false}"))
	}
	_, err := n.helm("upgrade", "jocko", chart, "--reuse-values", "--set=image.tag=next")
	must(t, err)
	for _, values := range []string{"{sasl: {enabled: false}, tls: {enabled: false}}", "{}"} {
		_, err = n.upgrade("replicas: 4", values)
		must(t, err)
	}
	must(t, syncHook("sasl", "{}"))
}

// testScaling grows a single broker into a cluster, restarts it and shrinks it.
func testScaling(t *testing.T, n *namespace) {
	const config = "config: {auto.balance.delay.ms: 1000}"
	jocko := n.deploy(config, "replicas: 1")
	mustOutput(t, jocko("topic", "create", "orders", "--timeout=1m"))
	jocko.produce(t, "orders", "one")

	first := n.pods["jocko-0"]
	n.deploy(config, "replicas: 4")
	n.wantBrokers(jocko, 4)
	if n.pods["jocko-0"] != first {
		t.Error("scaling restarted a broker")
	}

	const changed = "config: {num.partitions: 7}"
	n.deploy(config, changed, "replicas: 4")
	n.wantBrokers(jocko, 4)
	if out := mustOutput(t, jocko("topic", "create", "new", "--timeout=1m")); !strings.Contains(out, "7 partitions") {
		t.Errorf("the brokers did not apply the changed config: %s", out)
	}
	jocko.produce(t, "orders", "four")

	_, err := n.upgrade(config, changed, "replicas: 3")
	wantError(t, err, "would remove broker 3")
	_, err = n.helm("rollback", "jocko", "1")
	wantError(t, err, "jocko-1-must-be-decommissioned-first")
	// Helm leaves a rejected rollback pending, and accepts no upgrade until a rollback to the deployed revision.
	first = n.pods["jocko-0"]
	_, err = n.helm("rollback", "jocko", "3")
	must(t, err)
	n.awaitRollout()
	n.wantBrokers(jocko, 4)
	if n.pods["jocko-0"] != first {
		t.Error("the rollback to the deployed revision restarted a broker")
	}
	mustOutput(t, jocko("broker", "decommission", "3", "--shorten-retention", "--yes", "--timeout=1m"))
	_, err = n.helm("upgrade", "jocko", chart, "--reuse-values", "--set=replicas=3", "--set=decommissioned={3}")
	must(t, err)
	n.awaitRollout()
	n.wantBrokers(jocko, 3)
	jocko.wantRecords(t, "orders", "one", "four")

	// kubectl scale must not start a broker without a configuration.
	must(t, n.call("PATCH", n.path("statefulsets/jocko/scale"), object{"spec": object{"replicas": 4}}, nil))
	eventually(t, func() error {
		n.syncPods()
		if p := n.pods["jocko-3"]; p == nil || !p.process.exited() || !strings.Contains(readFile(t, p.process.log), "jocko-3.properties") {
			return errors.New("jocko-3 has not exited for lack of a configuration")
		}
		return nil
	})
}

// testSecurity bootstraps three brokers with TLS, SASL, ACLs and external access, and replaces a volume.
func testSecurity(t *testing.T, n *namespace) {
	cert, key := newCertificate(t, "*.jocko-nodes.security.svc.cluster.local")
	must(t, n.call("POST", n.path("secrets"), object{
		"metadata": object{"name": "tls"}, "type": "kubernetes.io/tls",
		"stringData": object{"tls.crt": cert, "tls.key": key, "ca.crt": cert},
	}, nil))
	jocko := n.deploy(`
tls: {enabled: true, existingSecret: tls, clientAuth: requested}
sasl: {enabled: true}
authorization: {enabled: true}
schemaRegistry: {enabled: true}
extraEnv: [{name: BOB_PASSWORD, value: bob-secret}]
apply:
  topics: [{name: orders, replicas: 3, configs: {retention.ms: 2592000000}}]
  users: [{name: bob, password: "${env:BOB_PASSWORD}"}]
  acls: [{principal: bob, operations: [read], topic: orders}]
external: {enabled: true, type: NodePort, host: ` + hostIP + `}`)
	n.wantBrokers(jocko, 3)
	if out := mustOutput(t, jocko("export", "--timeout=1m")); !strings.Contains(out, `retention.ms: "2592000000"`) {
		t.Errorf("the declared topic is missing:\n%s", out)
	}
	jocko.produce(t, "orders", "inside")
	n.wantSchemaStatus("jocko-1", "POST", "string", "admin:"+n.secret("jocko-admin", "password"), http.StatusOK)

	n.stopPod("jocko-1")
	must(t, os.RemoveAll(n.roots+"/jocko-1"))
	must(t, n.call("DELETE", n.path("pods/jocko-1"), nil, nil))
	n.awaitRollout()
	mustOutput(t, jocko("cluster", "health", "--wait=5m"))
	n.wantBrokers(jocko, 3)

	for name := range n.pods {
		n.wantSchemaStatus(name, "GET", "", "bob:bob-secret", http.StatusOK)
		n.wantSchemaStatus(name, "POST", "string", "bob:bob-secret", http.StatusOK) // finds the existing version
		n.wantSchemaStatus(name, "POST", "bytes", "bob:bob-secret", http.StatusForbidden)
		n.wantSchemaStatus(name, "GET", "", "bob:wrong", http.StatusUnauthorized)
	}

	// The names of the pods do not resolve outside them, so these clients must use the external addresses.
	n.forwardNodePorts()
	files := t.TempDir()
	writeFile(t, files+"/ca.crt", cert, 0o600)
	writeFile(t, files+"/password", n.secret("jocko-admin", "password"), 0o600)
	writeFile(t, files+"/wrong", "wrong password", 0o600)
	external := func(flags string) cli {
		return func(args ...string) *exec.Cmd {
			return inDir(files, n.dir+"/jocko", append(args, strings.Fields(flags+" --bootstrap="+hostIP+":30012")...)...)
		}
	}
	admin := external("--tls-ca=ca.crt --sasl-user=admin --sasl-password-file=password")
	admin.produce(t, "orders", "outside")
	admin.wantRecords(t, "orders", "inside", "outside")
	writeFile(t, files+"/bob", "bob-secret", 0o600)
	external("--tls-ca=ca.crt --sasl-user=bob --sasl-password-file=bob").wantRecords(t, "orders", "inside", "outside")
	mustOutput(t, admin("log-dirs", "--timeout=1m")) // connects to every broker
	_, err := output(external("--tls-ca=ca.crt --sasl-user=admin --sasl-password-file=wrong")("topic", "list", "--timeout=1m"))
	wantError(t, err, "SASL_AUTHENTICATION_FAILED")

	mustOutput(t, admin("user", "create", "alice", "--password-file=wrong", "--timeout=1m"))
	eventually(t, func() error {
		_, err := output(external("--tls-ca=ca.crt --sasl-user=alice --sasl-password-file=wrong")("topic", "delete", "orders"))
		if err == nil {
			t.Fatal("a user without ACLs deleted a topic")
		} else if strings.Contains(err.Error(), "AUTHORIZATION_FAILED") {
			return nil
		}
		return err
	})
	eventually(t, func() error {
		var audit string
		for name := range n.pods {
			audit += readFile(t, n.roots+"/"+name+"/var/lib/jocko/audit.log")
		}
		if !strings.Contains(audit, `"principal":"User:alice"`) {
			return fmt.Errorf("the audit logs on the volumes have no event of alice:\n%s", audit)
		}
		return nil
	})
}

// wantSchemaStatus lists (GET) the versions of orders-value at a pod's registry, or registers (POST) a primitive Avro
// type as one. The login is user:password.
func (n *namespace) wantSchemaStatus(pod, method, avroType, login string, want int) {
	n.t.Helper()
	url := "https://" + n.pods[pod].ip + ":8081/subjects/orders-value/versions"
	req, err := http.NewRequest(method, url, strings.NewReader(`{"schema":"\"`+avroType+`\""}`))
	must(n.t, err)
	user, password, _ := strings.Cut(login, ":")
	req.SetBasicAuth(user, password)
	resp, err := n.client.Do(req)
	must(n.t, err)
	defer resp.Body.Close()
	if resp.StatusCode != want {
		n.t.Errorf("%s to the registry of %s as %s: got %s, want %d", method, pod, user, resp.Status, want)
	}
}

// newCertificate returns a self-signed certificate for a DNS name and hostIP, and its key, as PEM.
func newCertificate(t *testing.T, name string) (cert, key string) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "jocko"}, DNSNames: []string{name}, IPAddresses: []net.IP{net.ParseIP(hostIP)},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0),
	}
	certDER, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	must(t, err)
	keyDER, err := x509.MarshalECPrivateKey(private)
	must(t, err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certDER})),
		string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: keyDER}))
}
