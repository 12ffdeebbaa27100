package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/protocol/schema"
)

func TestExtensionsNeedADescription(t *testing.T) {
	const request = "request FooRequest key 1 versions 0 flexible 0+\n"
	for name, text := range map[string]string{
		"FooRequest.Items.Bar": request + "  Items []Item 0+\n    Bar int32 0+ tag 1000 0+\n",
		"FooStart":             request + "  Action int8 0+\n    code FooStart 1\n",
		"FooRequest":           "request FooRequest key 200 versions 0 flexible 0+\n",
		"FooRecord":            "metadata FooRecord key 100 versions 0 flexible 0+\n",
	} {
		messages, err := schema.Parse("foo", text)
		if err != nil {
			t.Fatal(err)
		}
		_, err = renderExtensions(messages, nil)
		if err == nil || !strings.Contains(err.Error(), " "+name+" ") {
			t.Errorf("undocumented %s: got error %v", name, err)
		}
	}
}

// The schemas name Go types as text, so the compiler does not notice when one is renamed.
func TestJSONTypesExist(t *testing.T) {
	messages, err := schema.Load()
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range messages {
		for _, f := range appendFields(nil, m, "", m.Fields) {
			if f.JSON == "" {
				continue
			}
			pkg, name, _ := strings.Cut(f.JSON, ".")
			files, _ := filepath.Glob(filepath.Join("../..", "*", pkg, "*.go"))
			declares := func(file string) bool {
				source, err := os.ReadFile(file)
				return err == nil && strings.Contains(string(source), "\ntype "+name+" struct")
			}
			if !slices.ContainsFunc(files, declares) {
				t.Errorf("%s.%s holds %s, which does not exist", m.Name, f.path, f.JSON)
			}
		}
	}
}
