package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"reflect"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/admin/envelope"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/config/kafkaenv"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/declared"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

// loadDeclared returns the resources of apply.file and KAFKA_CREATE_TOPICS, or nil if neither is set. It fails for the
// mistakes that can be found without the cluster.
func loadDeclared(loaded kafkaenv.Result) (resources *declared.Resources, err error) {
	cfg := config.NewBroker(loaded.Static)
	path := config.ApplyFile.In(cfg)
	if path == "" && loaded.Topics == "" {
		return nil, nil
	}
	resources = new(declared.Resources)
	if path != "" {
		if resources, err = readDeclared(path, os.Stdin); err != nil {
			return nil, fmt.Errorf("%s: %w", config.ApplyFile.Name, err)
		}
	}
	if err := resources.AddTopicList(loaded.Topics, loaded.TopicSeparator); err != nil {
		return nil, fmt.Errorf("%s: %w", kafkaenv.TopicsVariable, err)
	}
	var errs []error
	for _, t := range resources.Topics {
		if err := cmp.Or(metadata.CheckTopicName(t.Name), config.CheckTopic(t.Configs, cfg)); err != nil {
			errs = append(errs, fmt.Errorf("declared topic %s: %w", t.Name, err))
		}
	}
	if len(resources.ACLs) > 0 && config.AuthorizerClassName.In(cfg) == "" {
		errs = append(errs, fmt.Errorf("%s has ACLs, which need %s", path, config.AuthorizerClassName.Name))
	}
	if resources.UsesRegistry() && config.SchemaRegistryListener.In(cfg) == "" {
		errs = append(errs, fmt.Errorf("%s has schemas, which need the schema registry: set %s", path, config.SchemaRegistryListener.Name))
	}
	return resources, errors.Join(errs...)
}

// provisioner is a node.Provisioner that applies each value of a file once per cluster (decision 0078).
type provisioner struct {
	resources *declared.Resources
	reload    func() (*declared.Resources, error) // nil if the file cannot be read again
	logger    *slog.Logger
	digests   map[string]string // nil until the cluster ID is known
	applied   map[string]bool   // the keys that are done, until the controller has recorded that
	passwords sync.Map          // whether a credential has a password, which is slow to compute
}

func newProvisioner(loaded kafkaenv.Result, resources *declared.Resources, logger *slog.Logger) *provisioner {
	p := &provisioner{resources: resources, logger: logger}
	if info, err := os.Stat(config.ApplyFile.In(loaded.Static)); err == nil && info.Mode().IsRegular() {
		p.reload = func() (*declared.Resources, error) { return loadDeclared(loaded) }
	}
	return p
}

// provisionTimeout bounds one request of a provisioner.
const provisionTimeout = 30 * time.Second

func openInProcess(ctx context.Context, dial node.DialFunc) (client.Client, error) {
	// Every connection leads to this broker, which would reject one that names another broker (KIP-1242).
	versions := envelope.Versions()
	versions.SetMaxKeyVersion(int16(kmsg.ApiVersions), 4)
	options := client.Options{Seeds: []string{"localhost"}, Timeout: provisionTimeout, Name: "jocko-apply", Version: kafkaVersion}
	return client.Open(ctx, options, kgo.Dialer(dial), kgo.MaxVersions(versions))
}

func (p *provisioner) Apply(ctx context.Context, n *node.Node, dial node.DialFunc) (err error) {
	if p.digests == nil {
		if p.digests, err = p.resources.Digests(n.Image().ClusterID()); err != nil {
			return err
		}
	}
	due, err := p.declare(ctx, n)
	if err != nil || len(due) == 0 {
		return err
	}
	adm, err := openInProcess(ctx, dial)
	if err != nil {
		return err
	}
	defer adm.Close()
	// The nodes of a new cluster all create the same topics at once. At the second attempt, these exist.
	var rejection error
	for attempt := 0; attempt < 2 && len(due) > 0; attempt++ {
		var outcome declared.Outcome
		outcome, rejection = p.resources.ApplySettings(ctx, adm, due, n, p.comparePasswords(n), listCopies(n.Image()))
		p.applied = outcome.Done
		p.logOutcome(outcome)
		due, err = p.declare(ctx, n)
	}
	if err := cmp.Or(rejection, err); err != nil {
		return errors.New(client.ErrorText(err))
	}
	return nil
}

// declare returns the keys of the settings to apply.
func (p *provisioner) declare(ctx context.Context, n *node.Node) (due map[string]bool, err error) {
	// A file that is missing or empty by mistake must not be new when it returns.
	due, err = n.DeclareSettings(ctx, p.digests, p.applied, p.resources.HasFile())
	if err == nil {
		p.applied = nil
	}
	return due, err
}

// listCopies returns the topics that a mirror or a restore writes to. Unlike client.ListMirroredTopics, it sends no request to the
// controller or to the sources of the mirrors.
func listCopies(img *metadata.Image) declared.Copies {
	copies := declared.NewCopies()
	for t := range img.Visible().Topics() {
		if r := img.MirroredTopic(t.ID); r != nil {
			copies.Mirrored[t.Name] = r.Mirror
		} else if img.IsRestoring(t.ID) {
			copies.Restoring[t.Name] = true
		}
	}
	return copies
}

func (p *provisioner) logOutcome(outcome declared.Outcome) {
	for _, note := range outcome.Notes {
		p.logger.Info("declared resource is mirrored; left as it is", "reason", note)
	}
	for _, reason := range outcome.Withheld {
		p.logger.Warn("declared change not applied; it needs confirmation", "reason", reason)
	}
	for _, c := range outcome.Changes {
		p.logger.Info("declared resource applied", "change", c.String())
	}
}

func (p *provisioner) Compare(ctx context.Context, n *node.Node, dial node.DialFunc) ([]string, error) {
	adm, err := openInProcess(ctx, dial)
	if err != nil {
		return nil, err
	}
	defer adm.Close()
	latest := p.resources
	if p.reload != nil {
		if latest, err = p.reload(); err != nil {
			return []string{"the broker's apply.file has become invalid, " +
				"or uses variables that the broker lacks; `jocko apply --dry-run` shows the errors in the file"}, nil
		}
	}
	plan, err := declared.NewPlan(ctx, adm, schemaregistry.ForCluster(adm), latest, p.comparePasswords(n), listCopies(n.Image()))
	if err != nil {
		return nil, err
	}
	differences := plan.Differences()
	if reflect.DeepEqual(latest, p.resources) {
		return differences, nil
	}
	if len(differences) > 0 {
		return append([]string{"the broker's apply.file has been edited, and the broker applies the edits at its next start"}, differences...), nil
	}
	// The edits are in effect, as after jocko apply. Unless that is recorded, the next start would undo later changes.
	p.resources = latest
	p.digests = nil
	p.applied = nil
	return nil, p.Apply(ctx, n, dial)
}

func (p *provisioner) comparePasswords(n *node.Node) declared.ComparePassword {
	return func(_ context.Context, u declared.User, mechanism string) (bool, error) {
		credential := n.Image().SCRAMCredential(u.Name, sasl.SCRAMType(mechanism))
		key := [2]any{credential, u.Password}
		matches, isKnown := p.passwords.Load(key)
		if !isKnown {
			matches = credential != nil && sasl.HasPassword(credential, u.Password)
			p.passwords.Store(key, matches)
		}
		return matches.(bool), nil
	}
}
