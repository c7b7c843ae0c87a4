// Command refuseblanks edits the generated CRDs in a directory, so that they refuse blank and unknown keys in selectors and in
// the rules of policies. The API server would drop those, and the object would select more. controller-gen has no marker that
// makes the values of a map nullable.
package main

import (
	"fmt"
	"log"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"
)

const (
	// knownKeys works because iteration sees a null or unknown key, and the operator in does not.
	knownKeys    = "dyn(self).all(k, k in dyn(self))"
	filledLabels = "self.all(k, dyn(self[k]) != null)"
)

// node is an object in a CRD.
type node map[string]any

// at returns the object at a path, or nil.
func (n node) at(path ...string) node {
	for _, key := range path {
		n, _ = n[key].(map[string]any)
	}
	return n
}

func (n node) require(rule, message string) {
	const key = "x-kubernetes-validations"
	rules, _ := n[key].([]any)
	n[key] = append(rules, node{"rule": rule, "message": message})
}

// keepNull lets a null reach the validation.
func (n node) keepNull() { n["nullable"] = true }

func (n node) refuseDroppedKeys() {
	fields := slices.Sorted(maps.Keys(n.at("properties")))
	for _, name := range fields {
		n.at("properties", name).keepNull()
	}
	n["x-kubernetes-preserve-unknown-fields"] = true
	n.require(knownKeys, "has a key without a value, or an unknown one; the keys are "+strings.Join(fields, ", "))
}

func editSpec(spec node, isPolicy bool) {
	fields := spec.at("properties")
	for name := range fields {
		if labels := fields.at(name, "properties", "matchLabels"); labels != nil {
			fields.at(name).refuseDroppedKeys()
			labels.at("additionalProperties").keepNull()
			labels.require(filledLabels, `has a label without a value: give it one, write "" for an empty one, or remove it`)
		}
	}
	if isPolicy { // in the other kinds, a selector is required or selects nothing if it is absent
		fields.at("vmSelector").keepNull()
		spec.require(knownKeys, "vmSelector has no value: give it one, or remove it to select all VMs")
		fields.at("ingress", "items").refuseDroppedKeys()
		fields.at("egress", "items").refuseDroppedKeys()
	}
}

func editFile(path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var crd node
	if err := yaml.Unmarshal(text, &crd); err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	for _, version := range crd.at("spec")["versions"].([]any) {
		spec := node(version.(map[string]any)).at("schema", "openAPIV3Schema", "properties", "spec")
		editSpec(spec, crd.at("spec", "names")["kind"] == "FirewallPolicy")
	}
	if text, err = yaml.Marshal(crd); err != nil {
		return fmt.Errorf("encode %s: %w", path, err)
	}
	return os.WriteFile(path, append([]byte("---\n"), text...), 0o644)
}

func main() {
	files, _ := filepath.Glob(filepath.Join(os.Args[1], "kvnet.io_*.yaml")) // the pattern is valid
	for _, path := range files {
		if err := editFile(path); err != nil {
			log.Fatal(err)
		}
	}
}
