// Command gen generates the code of internal/protocol from the schemas in internal/protocol/schema: one file per
// schema file, the API key table and the error codes. It also writes the reference page of Jocko's protocol
// extensions. Run it with go generate in internal/protocol.
//
// The output is deterministic, so a test can check that the committed files match the schemas.
package main

import (
	"flag"
	"log"
	"os"
	"path/filepath"
)

func main() {
	dir := flag.String("dir", ".", "directory of package protocol")
	flag.Parse()
	files, err := Generate()
	if err != nil {
		log.Fatal(err)
	}
	if err := write(*dir, files); err != nil {
		log.Fatal(err)
	}
}

// write writes the files to dir and removes obsolete generated files.
func write(dir string, files map[string][]byte) error {
	old, err := filepath.Glob(filepath.Join(dir, "zz_generated_*.go"))
	if err != nil {
		return err
	}
	for _, name := range old {
		if files[filepath.Base(name)] == nil {
			if err := os.Remove(name); err != nil {
				return err
			}
		}
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o644); err != nil {
			return err
		}
	}
	return nil
}
