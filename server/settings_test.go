package server

import (
	"fmt"
	"strings"
	"testing"

	"kvnet/northbound/kubernetes"
)

func wantSettingWarning(t *testing.T, what string, c *Config, want string) {
	t.Helper()
	if got := c.CheckSettings(); (len(got) == 0) != (want == "") || !strings.Contains(fmt.Sprint(got), want) {
		t.Errorf("%s: %+v, want %q", what, got, want)
	}
}

func TestAnUplinkThatIsReplacedOnAllOfItsNodesGetsAWarning(t *testing.T) {
	for text, want := range map[string]string{
		"[{uplinks: {a: eth1}}, {uplinks: {b: eth1}}]":                                             "eth1 to physical network a has no effect",
		"[{uplinks: {a: eth1}}, {uplinks: {a: eth2}}]":                                             "the same nodes eth2 to a",
		"[{nodes: [w], uplinks: {a: eth2}}, {uplinks: {a: eth1}}]":                                 "eth2 to physical network a has no effect",
		"[{nodes: [w], uplinks: {a: eth1}}, {nodes: [v, w], gateway: b, uplinks: {b: eth1}}]":      "the same nodes eth1 to b",
		"[{uplinks: {a: eth1}}, {nodes: [w], uplinks: {a: eth2}}]":                                 "",
		"[{nodeSelector: {r: a}, uplinks: {a: eth1}}, {nodeSelector: {r: b}, uplinks: {a: eth2}}]": "",
		"[{nodes: [w], uplinks: {a: eth1}}, {nodes: [w], gateway: a, uplinks: {a: eth1}}]":         "",
		"[{uplinks: {a: eth1}}, {uplinks: {b: eth2}}]":                                             "",
	} {
		roles, err := kubernetes.ParseNodeRoles(text)
		if err != nil {
			t.Fatal(err)
		}
		wantSettingWarning(t, text, &Config{NodeRoles: roles}, want)
	}
}

func TestBridgeSettingsThatCannotWorkGetAWarning(t *testing.T) {
	for i, c := range []struct {
		config *Config
		want   string
	}{
		{&Config{ManageBridges: true, DatapathType: "kernel"}, "write system"},
		{&Config{ManageBridges: true, DatapathType: "netdev"}, ""},
		{&Config{DatapathType: "system"}, ""},
		{&Config{OpenFlowLocalOnly: true}, "--plaintext=true"},
		{&Config{OpenFlowLocalOnly: true, ManageBridges: true}, ""},
		{&Config{DatapathType: "netdev"}, "no effect with --manage-bridges=false"},
		{&Config{OpenFlowAdvertise: "tcp:192.0.2.1:6653"}, "neither a host name nor an address"},
		{&Config{OpenFlowAdvertise: "192.0.2.1/24"}, "neither a host name nor an address"},
		{&Config{OpenFlowAdvertise: "2001:db8::1"}, ""},
		{&Config{OpenFlowAdvertise: "kvnet.example.net"}, ""},
	} {
		wantSettingWarning(t, fmt.Sprint("case ", i), c.config, c.want)
	}
}
