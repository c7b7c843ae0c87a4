package server

import (
	"fmt"
	"strings"
	"testing"

	"kvnet/northbound/kubernetes"
)

func TestARoleThatSelectsEveryNodeByMistakeGetsAWarning(t *testing.T) {
	const gateway = "gateway: out, uplinks: {out: eth1}"
	for text, want := range map[string]string{
		"[{nodes: [], " + gateway + "}]":                                     "run no VMs",
		"[{nodeSelector: {}, " + gateway + "}]":                              "run no VMs",
		"[{" + gateway + "}]":                                                "run no VMs",
		"[{nodes: [], runVMs: true, " + gateway + "}]":                       "empty list",
		"[{nodes: [a], " + gateway + "}, {nodes: [], uplinks: {lan: eth2}}]": "[1] has an empty list",
		"[{nodes: [], nodeSelector: {a: b}, " + gateway + "}]":               "",
		"[{nodeSelector: {}, runVMs: true, " + gateway + "}]":                "", // the chart's nodeEgress
		"[{nodes: ['a,b'], " + gateway + "}]":                                "which is one name",
		"[{uplinks: {lan: eth2}}]":                                           "",
	} {
		roles, err := kubernetes.ParseNodeRoles(text)
		if err != nil {
			t.Fatal(err)
		}
		var c Config
		c.NodeRoles = roles
		if got := c.CheckNodeRoles(); (len(got) == 0) != (want == "") || !strings.Contains(fmt.Sprint(got), want) {
			t.Errorf("%s: %+v, want %q", text, got, want)
		}
	}
}
