package main

import (
	"fmt"
	"os"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// readResetPlan reads a file written by --export. Three-column lines apply to the single group named.
func readResetPlan(name string, groups []string) (client.ResetPlan, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	plan, err := client.ParseResetPlan(f, groups)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return plan, nil
}
