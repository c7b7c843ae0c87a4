// Command generate writes the descriptions of kvnet's calls, and the definitions of ONOS's custom resources
// for Kubernetes. It runs in the directory of package openapi.
package main

import (
	"fmt"
	"os"
	"path/filepath"

	"kvnet/openapi/internal/crd"
	"kvnet/openapi/internal/describe"
)

func main() {
	if err := generate(); err != nil {
		fmt.Fprintln(os.Stderr, "generate the descriptions of the calls:", err)
		os.Exit(1)
	}
}

func generate() error {
	descriptions, err := describe.Build("../northbound/rest", "../northbound/api")
	if err != nil {
		return err
	}
	definitions, err := crd.Build(descriptions["kubevirtnetworking.json"])
	if err != nil {
		return err
	}
	for directory, files := range map[string]map[string][]byte{".": descriptions, "../deploy/crds": definitions} {
		for name, content := range files {
			if err := os.WriteFile(filepath.Join(directory, name), content, 0o644); err != nil {
				return err
			}
		}
	}
	return nil
}
