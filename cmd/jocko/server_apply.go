package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/travisjeffery/jocko/internal/auth/sasl"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/kafkaenv"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/node"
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
	if len(resources.Schemas) > 0 && config.SchemaRegistryListener.In(cfg) == "" {
		errs = append(errs, fmt.Errorf("%s has schemas, which need %s", path, config.SchemaRegistryListener.Name))
	}
	return resources, errors.Join(errs...)
}

// provisioner applies declared resources when a broker starts.
type provisioner struct {
	resources *declared.Resources
	logger    *slog.Logger
	hasWarned bool
}

// provisionTimeout bounds one request of a provisioner.
const provisionTimeout = 30 * time.Second

// provision implements node.Env.Provision.
func (p *provisioner) provision(ctx context.Context, n *node.Node, dial node.DialFunc) error {
	// Every connection leads to this broker, which would reject one that names another broker (KIP-1242).
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(int16(kmsg.ApiVersions), 4)
	options := client.Options{Seeds: []string{"localhost"}, Timeout: provisionTimeout, Name: "jocko-apply", Version: kafkaVersion}
	adm, err := client.Open(ctx, options, kgo.Dialer(dial), kgo.MaxVersions(versions))
	if err != nil {
		return err
	}
	defer adm.Close()
	// ACLs are first, because the broker may have to serve clients before it has created thousands of partitions.
	rest := *p.resources
	rest.ACLs = nil
	rest.Schemas = nil
	aclErr := p.apply(ctx, n, adm, &declared.Resources{ACLs: p.resources.ACLs})
	if err = p.apply(ctx, n, adm, &rest); err != nil {
		// The nodes of a new cluster all create the same topics at once. By now, these exist.
		err = p.apply(ctx, n, adm, &rest)
	}
	// Schemas are last and separate, because the registry may need brokers that have not started yet.
	schemaErr := p.apply(ctx, n, adm, &declared.Resources{Schemas: p.resources.Schemas})
	if err := errors.Join(aclErr, err, schemaErr); err != nil {
		return errors.New(client.ErrorText(err))
	}
	return nil
}

// apply makes all changes that the cluster accepts. A conflict is only logged, because a topic that an operator has
// changed since must not keep a restarted broker from being ready.
func (p *provisioner) apply(ctx context.Context, n *node.Node, adm client.Client, resources *declared.Resources) error {
	compare := func(_ context.Context, u declared.User, mechanism string) (bool, error) {
		scramType := sasl.SCRAMSHA256Type
		if mechanism == sasl.SCRAMSHA512 {
			scramType = sasl.SCRAMSHA512Type
		}
		credential := n.Image().SCRAMCredential(u.Name, scramType)
		return credential != nil && sasl.HasPassword(credential, u.Password), nil
	}
	plan, err := declared.NewPlan(ctx, adm, schemaregistry.ForCluster(adm), resources, compare)
	if err != nil {
		return err
	}
	if !p.hasWarned && len(plan.Conflicts) > 0 {
		p.hasWarned = true
		for _, conflict := range plan.Conflicts {
			p.logger.Warn("declared resource differs from the cluster; left as it is", "reason", conflict)
		}
	}
	changes, err := plan.Apply(ctx)
	for _, c := range changes {
		p.logger.Info("declared resource applied", "change", c.String())
	}
	return err
}
