package chaos

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// machine is a host of the deployment.
type machine struct {
	id    int    // of its node
	roles string // process.roles, or "" for a combined node
	rack  string
}

// machines is indexed by host.
var machines = []machine{
	{rack: "a"}, // the clients and the operator
	{1, "controller", "a"},
	{2, "controller", "b"},
	{3, "controller", "c"},
	{11, "broker", "a"},
	{12, "broker", "b"},
	{13, "broker", "c"},
	{14, "broker", "c"},
	{21, "", "standby"},
	{22, "", "standby"},
	{23, "", "standby"},
	{31, "", "a"}, // replaces both sites
}

// roundTrips has the distance between two racks, in alphabetical order.
var roundTrips = map[[2]string]time.Duration{
	{"a", "b"}:       2 * time.Millisecond,
	{"a", "c"}:       60 * time.Millisecond,
	{"b", "c"}:       50 * time.Millisecond,
	{"a", "standby"}: 80 * time.Millisecond,
	{"b", "standby"}: 80 * time.Millisecond,
	{"c", "standby"}: 80 * time.Millisecond,
}

// firstPassword is the password of all users in the apply file.
const firstPassword = "the-password-in-the-file"

// deployment is a primary cluster, its standby and their clients.
type deployment struct {
	t                *testing.T
	hosts            *hosts
	store            *objectStore
	primary, standby *site
	sites            []*site
	traffic          *traffic
	conditions       []condition // see fromNowOn
	hasHistory       bool        // see writeHistory
}

// newDeployment writes the files of all nodes, and starts nothing.
func newDeployment(t *testing.T) *deployment {
	t.Setenv("FIRST_PASSWORD", firstPassword)
	binary := buildJocko(t)
	d := &deployment{t: t, hosts: newHosts(t, len(machines)-1)}
	d.hosts.delay(func(from, to int) time.Duration {
		a, b := machines[from].rack, machines[to].rack
		return roundTrips[[2]string{min(a, b), max(a, b)}] / 2
	})
	d.store = startObjectStore(t)
	d.primary = newSite(t, "primary", binary, d.store.url("primary"), 384<<20, []int{1, 2, 3}, []int{11, 12, 13})
	d.standby = newSite(t, "standby", binary, d.store.url("standby"), 256<<20, nil, []int{21, 22, 23})
	d.sites = []*site{d.primary, d.standby}
	d.traffic = newTraffic(t)
	return d
}

func (d *deployment) brokers() []*member { return append(d.primary.brokers(), d.standby.brokers()...) }

// linkSites delivers or silently drops the packets between the two clusters.
func (d *deployment) linkSites(arrives bool) {
	for _, a := range d.primary.nodes {
		for _, b := range d.standby.nodes {
			d.hosts.link(a.host, b.host, arrives)
			d.hosts.link(b.host, a.host, arrives)
		}
	}
}

// linkMachine delivers or silently drops all packets to and from a node.
func (d *deployment) linkMachine(n *member, arrives bool) {
	for host := range machines {
		d.hosts.link(n.host, host, arrives)
		d.hosts.link(host, n.host, arrives)
	}
}

// site is one cluster of the deployment, and its operator.
type site struct {
	*operator
	name      string
	dir       string // the output of jocko security init
	bucketURL string
	diskSize  int64 // bytes per node
	quorum    []int // the dedicated controllers
	seeds     []int // the first brokers, which stay in the clients' configuration
	nodes     []*member
	isUp      bool
	tls       *tls.Config
	passwords sync.Map // by user, if it is not firstPassword
}

func newSite(t *testing.T, name, binary, bucketURL string, diskSize int64, controllers, brokers []int) *site {
	s := &site{name: name, dir: filepath.Join(t.TempDir(), name), bucketURL: bucketURL, diskSize: diskSize, quorum: controllers, seeds: brokers}
	s.operator = &operator{Cluster: &Cluster{t: t}, binary: binary, flags: []string{"--command-config", s.path("admin.properties")}}
	s.runSecurity(append([]string{"init"}, formatAddresses("%s", brokers)...)...)
	s.tls = &tls.Config{RootCAs: x509.NewCertPool()}
	s.tls.RootCAs.AppendCertsFromPEM(mustRead(t, s.path("ca.pem")))
	for _, id := range slices.Concat(controllers, brokers) {
		s.addNode(id)
	}
	s.writeApplyFile("")
	s.writeMirrorFile()
	return s
}

func (s *site) path(name string) string { return filepath.Join(s.dir, name) }

func (s *site) runSecurity(args ...string) {
	out, err := exec.Command(s.binary, slices.Concat([]string{"security"}, args, []string{"--dir", s.dir})...).CombinedOutput()
	if err != nil {
		s.t.Fatalf("jocko security %v: %v\n%s", args, err, out)
	}
}

// jocko runs a command as the admin, and ends the test if it fails.
func (s *site) jocko(format string, args ...any) {
	s.t.Helper()
	line := fmt.Sprintf(format, args...)
	note(s.t, "%s$ jocko %s", s.name, line)
	s.run(strings.Fields(line)...)
}

// note adds a line to the diary, with a time that can be found in the nodes' logs.
func note(t *testing.T, format string, args ...any) {
	fmt.Fprintln(t.Output(), time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}

// start starts the nodes seconds apart, the brokers first.
func (s *site) start() {
	var started sync.WaitGroup
	for _, n := range slices.Backward(s.nodes) {
		started.Go(n.start)
		time.Sleep(2 * time.Second)
	}
	started.Wait()
	s.isUp = true
}

func (s *site) crash() {
	for _, n := range s.nodes {
		n.crash()
	}
	s.isUp = false
}

// node returns nil if the site has no such node.
func (s *site) node(id int) *member {
	for _, n := range s.nodes {
		if n.id == id {
			return n
		}
	}
	return nil
}

func (s *site) brokers() []*member {
	return slices.DeleteFunc(slices.Clone(s.nodes), func(n *member) bool { return n.roles == "controller" })
}

func (s *site) activeController() *member {
	var described client.Cluster
	s.runJSON(&described, "cluster", "describe")
	return s.node(int(described.Quorum.Leader))
}

func (s *site) password(user string) string {
	password, _ := s.passwords.LoadOrStore(user, firstPassword)
	return password.(string)
}

// newPassword gives the user's clients a new password, and returns a file that has it.
func (s *site) newPassword(user string) string {
	s.passwords.Store(user, rand.Text())
	path := s.path(user + ".password")
	Must(s.t, os.WriteFile(path, []byte(s.password(user)), 0o600))
	return path
}

func (s *site) applyFile() string { return s.path("cluster.yaml") }

func (s *site) writeApplyFile(addition string) {
	original := mustRead(s.t, "testdata/production.yaml")
	Must(s.t, os.WriteFile(s.applyFile(), append(original, addition...), 0o600))
}

// mirrorFile returns the client properties with which the other site mirrors this one.
func (s *site) mirrorFile() string { return s.path("mirror.properties") }

func (s *site) writeMirrorFile() {
	writeProperties(s.t, s.mirrorFile(), config.Map{
		"bootstrap.servers":       strings.Join(formatAddresses("%s:9092", s.seeds), ","),
		"security.protocol":       "SASL_SSL",
		"ssl.truststore.location": s.path("ca.pem"),
		"sasl.mechanism":          "SCRAM-SHA-512",
		"sasl.username":           "mirror",
		"sasl.password":           s.password("mirror"),
	})
}

// member is a node of a site.
type member struct {
	machine
	site     *site
	host     int
	process  *Process
	disk     string
	keystore string
}

// addNode prepares the machine of a node.
func (s *site) addNode(id int) *member {
	host := findHost(id)
	n := &member{machine: machines[host], site: s, host: host}
	n.disk = s.path(fmt.Sprintf("%d.disk", id))
	n.keystore = s.path(fmt.Sprintf("%d.pem", id))
	n.process = &Process{
		t: s.t, Addr: hostIP(host) + ":9092", Binary: s.binary, network: hostName(host), Log: new(LogBuffer),
		configFile: s.path(fmt.Sprintf("%d.properties", id)),
	}
	mountTmpfs(s.t, n.disk, s.diskSize)
	writeProperties(s.t, n.process.configFile, n.configure())
	s.t.Cleanup(func() {
		n.process.Kill()
		saveArtifact(s.t, fmt.Sprintf("node-%d.log", id), n.process.Log.String())
	})
	s.nodes = append(s.nodes, n)
	if n.roles != "controller" {
		n.issueCertificate()
		s.Brokers = append(s.Brokers, n.process)
	}
	return n
}

// configure combines the shipped file, that of jocko security init, and "Dedicated controllers" in docs/reference/cluster-setups.md.
func (n *member) configure() config.Map {
	s := n.site
	configs := readShippedConfig(s.t, "small.properties")
	configs["log.retention.disk.usage.percent"] = "85" // as the file's comment suggests
	secure, err := config.ParseProperties(mustRead(s.t, s.path("node-1/server.properties")))
	Must(s.t, err)
	if n.roles == "controller" {
		configs["listeners"] = "CONTROLLER://" + hostIP(n.host) + ":9093"
		configs["cluster.secret.file"] = secure["cluster.secret.file"]
	} else {
		maps.Copy(configs, secure)
		configs["advertised.listeners"] = "SASL_SSL://" + n.process.Addr
		configs["ssl.keystore.location"] = n.keystore
		configs["sasl.enabled.mechanisms"] += ",PLAIN" // for kcat; see "PLAIN" in docs/reference/security.md
		configs["audit.log.file"] = filepath.Join(n.disk, "audit.log")
		configs["apply.file"] = s.applyFile()
		configs["schema.registry.listener"] = "8081"
		configs["num.replica.fetchers"] = "4"
	}
	if n.roles != "" {
		delete(configs, "cluster.join")
		delete(configs, "cluster.bootstrap.expect")
		configs["process.roles"] = n.roles
		configs["controller.quorum.bootstrap.servers"] = strings.Join(formatAddresses("%s:9093", s.quorum), ",")
		configs["controller.listener.names"] = "CONTROLLER"
		configs["default.replication.factor"] = "3"
		configs["broker.rack"] = n.rack
	}
	configs["node.id"] = fmt.Sprint(n.id)
	configs["log.dirs"] = n.disk
	configs["remote.storage.url"] = s.bucketURL
	configs["log.retention.check.interval.ms"] = "5000"
	configs["backup.interval.ms"] = "10000"
	configs["backup.retention.ms"] = "120000"
	return configs
}

func (n *member) start() {
	note(n.site.t, "node %d starts", n.id)
	n.process.Start()
}

// stop ends the test unless the node shuts down cleanly within the minute that the documentation allows.
func (n *member) stop() {
	note(n.site.t, "node %d stops", n.id)
	cmd := n.process.cmd
	timeout := time.AfterFunc(time.Minute, func() { _ = cmd.Process.Kill() })
	defer timeout.Stop()
	n.process.Stop()
	if !cmd.ProcessState.Success() {
		n.site.t.Fatalf("node %d: %v\n%s", n.id, cmd.ProcessState, Tail(n.process.Log.String()))
	}
}

func (n *member) crash() {
	note(n.site.t, "node %d crashes", n.id)
	n.process.Kill()
}

// retire stops the node permanently.
func (n *member) retire() {
	n.stop()
	n.site.nodes = slices.DeleteFunc(n.site.nodes, func(other *member) bool { return other == n })
}

func (n *member) eraseDisk() {
	note(n.site.t, "node %d gets an empty disk", n.id)
	files, err := os.ReadDir(n.disk)
	Must(n.site.t, err)
	for _, f := range files {
		Must(n.site.t, os.RemoveAll(filepath.Join(n.disk, f.Name())))
	}
}

// fillDisk takes all free space with another program's file, and returns the function that removes it.
func (n *member) fillDisk() (remove func()) {
	note(n.site.t, "a file fills the disk of node %d", n.id)
	f, err := os.Create(filepath.Join(n.disk, "core"))
	Must(n.site.t, err)
	defer f.Close()
	occupy(f, n.site.diskSize)
	return func() { Must(n.site.t, os.Remove(f.Name())) }
}

func (n *member) issueCertificate() {
	n.site.runSecurity("issue", fmt.Sprint("node-", n.id), hostIP(n.host), "--out", n.keystore)
}

func (n *member) readCertificate() tls.Certificate {
	certificate, err := tls.LoadX509KeyPair(n.keystore, n.keystore)
	Must(n.site.t, err)
	return certificate
}

// ageCertificate replaces the node's certificate with one that differs only in its expiry, as if two years had passed.
func (n *member) ageCertificate(expiry time.Time) {
	t := n.site.t
	ca, err := tls.LoadX509KeyPair(n.site.path("ca.pem"), n.site.path("ca.key"))
	Must(t, err)
	current := n.readCertificate()
	current.Leaf.NotAfter = expiry
	aged, err := x509.CreateCertificate(rand.Reader, current.Leaf, ca.Leaf, current.Leaf.PublicKey, ca.PrivateKey)
	Must(t, err)
	key, err := x509.MarshalPKCS8PrivateKey(current.PrivateKey)
	Must(t, err)
	keystore := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})
	keystore = append(keystore, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: aged})...)
	Must(t, os.WriteFile(n.keystore, keystore, 0o600))
}

// awaitCertificate waits until the Kafka listener and the registry present the certificate in the node's keystore.
func (n *member) awaitCertificate() {
	want := n.readCertificate().Leaf
	for _, port := range []string{":9092", ":8081"} {
		n.site.await(func(s *site) error {
			conn, err := tls.DialWithDialer(&net.Dialer{Timeout: CallTimeout}, "tcp", hostIP(n.host)+port, s.tls)
			if err != nil {
				return err
			}
			defer conn.Close()
			if !conn.ConnectionState().PeerCertificates[0].Equal(want) {
				return fmt.Errorf("node %d presents its previous certificate at %s", n.id, port)
			}
			return nil
		})
	}
}

func findHost(id int) int {
	return slices.IndexFunc(machines, func(m machine) bool { return m.id == id })
}

// formatAddresses applies format to the IP address of each node.
func formatAddresses(format string, ids []int) (addresses []string) {
	for _, id := range ids {
		addresses = append(addresses, fmt.Sprintf(format, hostIP(findHost(id))))
	}
	return addresses
}

func mustRead(t *testing.T, path string) []byte {
	data, err := os.ReadFile(path)
	Must(t, err)
	return data
}

func writeProperties(t *testing.T, path string, properties config.Map) {
	var file []byte
	for key, value := range properties {
		file = fmt.Appendf(file, "%s=%s\n", key, value)
	}
	Must(t, os.WriteFile(path, file, 0o600))
}
