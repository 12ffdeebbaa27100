package clientconfig

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/config"
)

// ReadSourceProperties reads the client properties of a mirror's source, and returns them with the addresses to connect
// to: bootstrap or, if that is empty, the file's bootstrap.servers. An empty path stands for no properties.
//
// The path and the addresses come from a request, so the file must consent to both. Otherwise a request could send any
// credentials on the machine to any host, or pass off a log segment as properties that read a secret (CVE-2024-31141).
// It therefore fails unless the path is absolute and ends in .properties, and the file's bootstrap.servers lists every
// address. It also fails like ReadProperties.
func ReadSourceProperties(path string, bootstrap []string) (config.Map, []string, error) {
	if path == "" {
		return config.Map{}, bootstrap, nil
	}
	if !filepath.IsAbs(path) || filepath.Ext(path) != ".properties" {
		return nil, nil, fmt.Errorf("%s: the path must be absolute and end in .properties", path)
	}
	p, err := ReadProperties(path)
	if err != nil {
		return nil, nil, err
	}
	listed := strings.Fields(strings.ReplaceAll(p[BootstrapServers], ",", " "))
	for _, addr := range bootstrap {
		if !slices.Contains(listed, addr) {
			return nil, nil, fmt.Errorf("%s: add %s to %s, because the file's credentials are used only for the addresses that it lists",
				path, addr, BootstrapServers)
		}
	}
	if len(listed) == 0 {
		return nil, nil, fmt.Errorf("%s: add %s with the source's addresses", path, BootstrapServers)
	}
	if len(bootstrap) == 0 {
		bootstrap = listed
	}
	return p, bootstrap, nil
}
