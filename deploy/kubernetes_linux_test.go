package deploy

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// hostIP is the address of the test's own network namespace on the pod network.
const hostIP = "10.0.0.1"

// kubernetes is a real control plane: etcd, the API server and the StatefulSet controller.
type kubernetes struct {
	dir     string // contains the jocko binary and the kubeconfig
	client  *http.Client
	started int // number of pods started, which determines their addresses
}

// startKubernetes starts a control plane and a bridge for the pods. It must run inside inNamespaces.
func startKubernetes(t *testing.T, dir string) *kubernetes {
	run(t, "sh", "-ec", "ip link add pods address 02:00:00:00:00:01 type bridge; "+
		"ip address add "+hostIP+"/24 dev pods; ip link set pods up")
	k := &kubernetes{dir: dir, client: &http.Client{
		Timeout: time.Minute, Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}},
	}}
	_, key := newCertificate(t, "service-accounts")
	writeFile(t, dir+"/key.pem", key, 0o600)
	writeFile(t, dir+"/tokens.csv", "token,admin,admin,system:masters\n", 0o600)
	writeFile(t, dir+"/kubeconfig", `{apiVersion: v1, kind: Config, current-context: test,
 clusters: [{name: test, cluster: {server: "https://127.0.0.1:6443", insecure-skip-tls-verify: true}}],
 users: [{name: test, user: {token: token}}], contexts: [{name: test, context: {cluster: test, user: test}}]}`, 0o600)
	start(t, exec.Command("etcd", "--data-dir=/run/etcd"))
	start(t, inDir(dir, "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--cert-dir=/run/apiserver",
		"--advertise-address="+hostIP, "--service-cluster-ip-range=10.1.0.0/24", "--token-auth-file=tokens.csv",
		"--service-account-issuer=test", "--service-account-key-file=key.pem",
		"--service-account-signing-key-file=key.pem",
		"--feature-gates=PodTopologyLabelsAdmission=true")) // the default from Kubernetes 1.35
	eventually(t, func() error { return k.call("GET", "/readyz", nil, nil) })
	start(t, inDir(dir, "kube-controller-manager", "--kubeconfig=kubeconfig", "--controllers=statefulset",
		"--leader-elect=false", "--secure-port=0"))
	return k
}

// call sends a request to the API server. in and out, if not nil, are the JSON bodies.
func (k *kubernetes) call(method, path string, in, out any) error {
	var body []byte
	if in != nil {
		body, _ = json.Marshal(in)
	}
	req, err := http.NewRequest(method, "https://127.0.0.1:6443"+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer token")
	if method == "PATCH" {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	resp, err := k.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if body, err = io.ReadAll(resp.Body); err != nil || resp.StatusCode >= 300 {
		return fmt.Errorf("%s %s: %s: %s (%v)", method, path, resp.Status, body, err)
	}
	if out == nil {
		return nil
	}
	return json.Unmarshal(body, out)
}

// object is a JSON object.
type object = map[string]any

type metadata struct {
	Name, UID   string
	Labels      map[string]string
	Annotations map[string]string
}

// pod has the fields of a Kubernetes Pod that the tests use.
type pod struct {
	Metadata metadata
	Spec     struct {
		Hostname, Subdomain string
		EnableServiceLinks  bool
		SecurityContext     struct{ RunAsUser, RunAsGroup, FSGroup int }
		ServiceAccountName  string
		InitContainers      []struct {
			Command []string
			Env     []envVar
		}
		Containers []struct {
			Command, Args []string
			Env           []envVar
			Ports         []struct {
				Name          string
				ContainerPort int
			}
			LivenessProbe, ReadinessProbe probe
			VolumeMounts                  []struct{ Name, MountPath string }
		}
		Volumes []volume
	}

	// The running container.
	ip, netns, root string
	env             []string
	process         *process
	ready           bool
}

type envVar struct {
	Name, Value string
	ValueFrom   struct{ FieldRef struct{ FieldPath string } }
}

// environment resolves a container's variables to NAME=value. As in Kubernetes, a missing label is empty.
func (p *pod) environment(vars []envVar) (env []string) {
	fields := map[string]string{"metadata.name": p.Metadata.Name}
	for key, value := range p.Metadata.Labels {
		fields["metadata.labels['"+key+"']"] = value
	}
	for _, v := range vars {
		env = append(env, v.Name+"="+cmp.Or(v.Value, fields[v.ValueFrom.FieldRef.FieldPath]))
	}
	return env
}

// runInitContainers runs the commands of the init containers with the host's programs, until one fails.
func (p *pod) runInitContainers() error {
	for _, c := range p.Spec.InitContainers {
		cmd := exec.Command(c.Command[0], c.Command[1:]...)
		cmd.Env = p.environment(c.Env)
		if _, err := output(cmd); err != nil {
			return err
		}
	}
	return nil
}

type probe struct {
	HTTPGet struct{ Path, Port, Scheme string }
}

type volume struct {
	Name                  string
	PersistentVolumeClaim *struct{}
	ConfigMap             *struct{ Name string }
	Secret                *struct {
		SecretName  string
		DefaultMode os.FileMode
	}
}

type service struct {
	Metadata metadata
	Spec     struct {
		Type, ClusterIP          string
		PublishNotReadyAddresses bool
		Selector                 map[string]string
		Ports                    []struct{ Port, TargetPort, NodePort int }
	}
}

// selects reports whether the Service routes traffic to a pod.
func (s service) selects(p *pod) bool {
	return matchLabels(s.Spec.Selector, p) && (p.ready || s.Spec.PublishNotReadyAddresses)
}

func matchLabels(selector map[string]string, p *pod) bool {
	for key, value := range selector {
		if p.Metadata.Labels[key] != value {
			return false
		}
	}
	return len(selector) > 0
}

// namespace is a Kubernetes namespace. It also stands in for the kubelet and the cluster's DNS, which need a container
// engine: it runs each pod's command in a network namespace and a root directory that has only the binary, the pod's
// volumes and /etc/hosts.
type namespace struct {
	*kubernetes
	t     *testing.T
	name  string
	roots string          // a root directory per pod name, which keeps the persistent volume
	pods  map[string]*pod // the started pods by name
}

// newNamespace creates a namespace that enforces the restricted Pod Security Standard.
func (k *kubernetes) newNamespace(t *testing.T, name string) *namespace {
	must(t, k.call("POST", "/api/v1/namespaces", object{"metadata": object{
		"name": name, "labels": object{"pod-security.kubernetes.io/enforce": "restricted"},
	}}, nil))
	return &namespace{kubernetes: k, t: t, name: name, roots: t.TempDir(), pods: make(map[string]*pod)}
}

func (n *namespace) path(resource string) string {
	group := "/api/v1"
	switch kind, _, _ := strings.Cut(resource, "/"); kind {
	case "statefulsets":
		group = "/apis/apps/v1"
	case "poddisruptionbudgets":
		group = "/apis/policy/v1"
	case "networkpolicies":
		group = "/apis/networking.k8s.io/v1"
	}
	return group + "/namespaces/" + n.name + "/" + resource
}

func get[T any](n *namespace, resource string) (out T) {
	n.t.Helper()
	must(n.t, n.call("GET", n.path(resource), nil, &out))
	return out
}

func list[T any](n *namespace, resource string) []T {
	n.t.Helper()
	return get[struct{ Items []T }](n, resource).Items
}

func (n *namespace) secret(name, key string) string {
	n.t.Helper()
	return string(get[struct{ Data map[string][]byte }](n, "secrets/"+name).Data[key])
}

// helm runs a Helm command in the namespace.
func (n *namespace) helm(args ...string) (string, error) {
	cmd := exec.Command("helm", append(args, "--namespace="+n.name, "--kubeconfig="+n.dir+"/kubeconfig")...)
	cmd.Env = append(os.Environ(), "HOME="+n.dir)
	return output(cmd)
}

// awaitRollout runs the pods until all replicas of the StatefulSet jocko are current and ready.
func (n *namespace) awaitRollout() {
	n.t.Helper()
	eventually(n.t, func() error {
		set := get[struct {
			Metadata struct{ Generation int }
			Spec     struct{ Replicas int }
			Status   struct{ ObservedGeneration, Replicas, UpdatedReplicas, ReadyReplicas int }
		}](n, "statefulsets/jocko")
		n.syncPods()
		ready := 0
		for name, p := range n.pods {
			if p.process.exited() {
				n.t.Fatalf("%s exited: %v", name, p.process.err)
			}
			if p.ready {
				ready++
			}
		}
		want, s := set.Spec.Replicas, set.Status
		if s.ObservedGeneration != set.Metadata.Generation ||
			slices.ContainsFunc([]int{s.Replicas, s.UpdatedReplicas, s.ReadyReplicas, ready}, func(n int) bool { return n != want }) {
			return fmt.Errorf("the rollout is incomplete: %+v", set)
		}
		return nil
	})
}

// syncPods stops deleted pods, starts new ones, updates DNS and reports readiness to the API server.
func (n *namespace) syncPods() {
	wanted := list[*pod](n, "pods")
	for name, p := range n.pods {
		if !slices.ContainsFunc(wanted, func(w *pod) bool { return w.Metadata.UID == p.Metadata.UID }) {
			n.stopPod(name)
		}
	}
	for _, p := range wanted {
		if n.pods[p.Metadata.Name] == nil {
			n.createPod(p)
		}
	}
	hosts := n.hostsFile()
	for name, p := range n.pods {
		writeFile(n.t, p.root+"/etc/hosts.new", hosts, 0o644)
		must(n.t, os.Rename(p.root+"/etc/hosts.new", p.root+"/etc/hosts"))
		c := p.Spec.Containers[0]
		if p.process == nil {
			p.process = start(n.t, p.command(slices.Concat(c.Command, c.Args)...))
		}
		if ready := n.probe(p, c.LivenessProbe) && n.probe(p, c.ReadinessProbe); ready != p.ready {
			status := map[bool]string{true: "True", false: "False"}[ready]
			if n.call("PATCH", n.path("pods/"+name+"/status"), object{ // fails if the pod was just replaced
				"metadata": object{"uid": p.Metadata.UID},
				"status":   object{"phase": "Running", "conditions": []object{{"type": "Ready", "status": status}}},
			}, nil) == nil {
				p.ready = ready
			}
		}
	}
}

func (n *namespace) stopPod(name string) {
	p := n.pods[name]
	if !p.process.exited() {
		p.process.stop(n.t)
	}
	run(n.t, "ip", "netns", "delete", p.netns)
	delete(n.pods, name)
}

// createPod sets up a pod's network, with a new address, and its files and environment.
func (n *namespace) createPod(p *pod) {
	t := n.t
	n.started++
	p.ip, p.netns = fmt.Sprint("10.0.0.", 1+n.started), fmt.Sprint("pod", n.started)
	p.root = filepath.Join(n.roots, p.Metadata.Name)
	n.pods[p.Metadata.Name] = p
	run(t, "sh", "-ec", `ip netns add $0; ip link add $0 type veth peer name eth0 netns $0; ip link set $0 master pods up
		ip -n $0 link set lo up; ip -n $0 address add $1/24 dev eth0; ip -n $0 link set eth0 up
		rm -rf "$2/etc"; mkdir -p "$2/usr/bin"; ln -f "$3" "$2/usr/bin/jocko"`, p.netns, p.ip, p.root, n.dir+"/jocko")

	c := p.Spec.Containers[0]
	for _, mount := range c.VolumeMounts {
		dir := p.root + mount.MountPath
		must(t, os.MkdirAll(dir, 0o755))
		switch v := p.Spec.Volumes[slices.IndexFunc(p.Spec.Volumes, func(v volume) bool { return v.Name == mount.Name })]; {
		case v.PersistentVolumeClaim != nil:
			must(t, os.Chmod(dir, os.ModeSetgid|0o775))
		case v.ConfigMap != nil:
			for key, value := range get[struct{ Data map[string]string }](n, "configmaps/"+v.ConfigMap.Name).Data {
				writeFile(t, dir+"/"+key, value, 0o644)
			}
		case v.Secret != nil:
			for key, value := range get[struct{ Data map[string][]byte }](n, "secrets/"+v.Secret.SecretName).Data {
				writeFile(t, dir+"/"+key, string(value), v.Secret.DefaultMode)
			}
		}
		run(t, "chgrp", "-R", strconv.Itoa(p.Spec.SecurityContext.FSGroup), dir)
	}

	if p.Spec.EnableServiceLinks {
		t.Error("service links would be read as configs")
	}
	p.env = append(instruction(t, "ENV"), p.environment(c.Env)...)
	must(t, p.runInitContainers())
}

// command returns a command that runs in the pod's container. It expands $(NAME) as Kubernetes does.
func (p *pod) command(args ...string) *exec.Cmd {
	for _, v := range p.env {
		name, value, _ := strings.Cut(v, "=")
		for i := range args {
			args[i] = strings.ReplaceAll(args[i], "$("+name+")", value)
		}
	}
	chroot, _ := exec.LookPath("chroot")
	user := fmt.Sprintf("--userspec=%d:%d", p.Spec.SecurityContext.RunAsUser, p.Spec.SecurityContext.RunAsGroup)
	groups := fmt.Sprint("--groups=", p.Spec.SecurityContext.FSGroup)
	cmd := exec.Command("ip", append([]string{"netns", "exec", p.netns, chroot, user, groups, p.root}, args...)...)
	cmd.Env = append([]string{"PATH=/usr/bin"}, p.env...)
	return cmd
}

func (n *namespace) probe(p *pod, probe probe) bool {
	for _, port := range p.Spec.Containers[0].Ports {
		if get := probe.HTTPGet; port.Name == get.Port {
			resp, err := n.client.Get(fmt.Sprintf("%s://%s:%d%s", strings.ToLower(get.Scheme), p.ip, port.ContainerPort, get.Path))
			return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
		}
	}
	return false
}

// hostsFile returns the DNS records of the Services. Each resolves directly to its pods.
func (n *namespace) hostsFile() string {
	var b strings.Builder
	for _, s := range list[service](n, "services") {
		domain := s.Metadata.Name + "." + n.name + ".svc.cluster.local"
		for _, p := range n.pods {
			if !s.selects(p) {
				continue
			}
			fmt.Fprintln(&b, p.ip, domain)
			if s.Spec.ClusterIP == "None" && p.Spec.Subdomain == s.Metadata.Name {
				fmt.Fprintln(&b, p.ip, p.Spec.Hostname+"."+domain)
			}
		}
	}
	return b.String()
}

// forwardNodePorts forwards the node ports on hostIP to the current pods, as kube-proxy does.
func (n *namespace) forwardNodePorts() {
	for _, s := range list[service](n, "services") {
		for _, p := range n.pods {
			if s.Spec.Type != "NodePort" || !s.selects(p) {
				continue
			}
			// This fails if the Service selects a second pod.
			port := s.Spec.Ports[0]
			forwardPort(n.t, fmt.Sprint(hostIP, ":", port.NodePort), fmt.Sprint(p.ip, ":", port.TargetPort))
		}
	}
}
