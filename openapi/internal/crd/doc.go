// Package crd makes the definitions of ONOS's kinds for Kubernetes (CustomResourceDefinition).
// kinds.yaml has all but the schemas of spec: these are made of the descriptions of REST,
// which takes the same JSON.
//
// A definition refuses early what REST refuses, too, and nothing else but booleans and
// fractions in the place of texts and whole numbers. Unknown fields are kept everywhere:
// a misspelt field of a security group's rule has to reach kvnet, which refuses it. Without
// the field, the rule would allow more.
//
// The kinds of kvnet.io are generated from northbound/kubernetes/internal/team.
package crd
