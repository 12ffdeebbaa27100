package main

import (
	"encoding/pem"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/travisjeffery/jocko/jockotest"
)

// TestSchemaRegistry runs scripts against brokers with and without their own registry, and an external one at $REGISTRY,
// which requires TLS and alice's password.
func TestSchemaRegistry(t *testing.T) {
	registry := srfake.NewRegistry(srfake.WithAuth("Basic YWxpY2U6c2VjcmV0"))
	registry.SeedSchema("orders-key", 1, 1, sr.Schema{
		Type: sr.TypeProtobuf, Schema: `syntax = "proto3"; message Key { string id = 1; }`,
	})
	registry.SeedSchema("orders-value", 1, 2, sr.Schema{
		Schema: `{"type":"record","name":"Order","fields":[{"name":"total","type":"long"}]}`,
	})
	server := httptest.NewTLSServer(registry.Handler())
	t.Cleanup(server.Close)
	addr := testCluster(t)
	withRegistry := jockotest.Start(t, jockotest.SchemaRegistry()).Addr()
	withoutRegistry := jockotest.Start(t).Addr()
	forApply := jockotest.Start(t, jockotest.SchemaRegistry()).Addr()
	forCopies := jockotest.Start(t, jockotest.SchemaRegistry()).Addr()
	forAmbiguity := jockotest.Start(t, jockotest.SchemaRegistry()).Addr()
	forEveryday := jockotest.Start(t, jockotest.SchemaRegistry()).Addr()
	otherRegistry := jockotest.Start(t, jockotest.SchemaRegistry()).SchemaRegistryURL()
	withACLs := jockotest.Start(t, jockotest.SchemaRegistry(), jockotest.Authorizer("User:admin"),
		jockotest.User("admin", "secret"), jockotest.User("writer", "secret")).Addr()
	testscript.Run(t, testscript.Params{
		Dir: "testdata/registry",
		Setup: func(e *testscript.Env) error {
			e.Setenv(bootstrapEnv, addr)
			e.Setenv("BOOTSTRAP_WITH_REGISTRY", withRegistry)
			e.Setenv("BOOTSTRAP_WITHOUT_REGISTRY", withoutRegistry)
			e.Setenv("BOOTSTRAP_FOR_APPLY", forApply)
			e.Setenv("BOOTSTRAP_FOR_COPIES", forCopies)
			e.Setenv("BOOTSTRAP_FOR_AMBIGUITY", forAmbiguity)
			e.Setenv("BOOTSTRAP_FOR_EVERYDAY", forEveryday)
			e.Setenv("OTHER_REGISTRY", otherRegistry)
			e.Setenv("BOOTSTRAP_WITH_ACLS", withACLs)
			e.Setenv("REGISTRY", server.URL)
			e.Setenv("HOME", e.WorkDir)
			ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
			return os.WriteFile(filepath.Join(e.WorkDir, "ca.pem"), ca, 0o600)
		},
	})
}
