// Package testbed builds a lab together with its servers, and knows the objects that labs write and the states that
// they wait for. It returns errors, so that benchmarks and demos can use it. Tests use it through package harness.
package testbed
