package team

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

func TestAnInvalidObjectNamesSeveralEntriesOfItsLists(t *testing.T) {
	const policy = "priority: 1, action: Deny, namespaceSelector: {}, "
	const provider = "physicalNetwork: lan, cidr: 192.0.2.0/24, namespaceSelector: {}, "
	for _, c := range []struct {
		kind Kind
		spec string
		want []string
	}{
		{KindFirewallPolicy, policy + "ingress: [{cidrs: [192.0.2.7/24, 198.51.100.0/24, 203.0.113.9/24]}]",
			[]string{"ingress[0].cidrs[0]", "192.0.2.7/32", "ingress[0].cidrs[2]", "203.0.113.0/24"}},
		{KindFirewallPolicy, policy + "ingress: [{port: 1}, {cidrs: [10.0.0.0/33], except: [10.0.0.1/8]}], egress: [{cidr: 10.0.0.0/8, except: [11.0.0.0/8]}]",
			[]string{"ingress[0]: port", "ingress[1].cidrs[0]", "ingress[1].except[0]", "egress[0].except[0]"}},
		{KindFirewallPolicy, policy + "egress: [{cidrs: [" + strings.Repeat("x, ", 9999) + "x]}]", []string{"cidrs[7]", "and 9992 more"}},
		{KindSecurityGroup, "vmSelector: {}, ingress: [{port: 1}, {}, {protocol: VRRP, port: 1}], egress: [{cluster: true}]", []string{"ingress[0]", "ingress[2]", "egress[0]"}},
		{KindSecurityGroup, "vmSelector: {matchLabels: {a: 'b c', d: 'e f'}, matchExpressions: [{key: 'g h', operator: Exists}]}", []string{"b c", "e f", "g h"}},
		{KindRouter, "networks: [a/b, c/d], routes: [{destination: 10.0.0.1/8, nextHop: 10.1.0.1}, {destination: 11.0.0.1/8, nextHop: 10.1.0.1}]",
			[]string{"a/b", "c/d", "routes[0]", "routes[1]"}},
		{KindNetwork, "cidr: 10.0.0.0/24, dhcpOptions: {ntpServers: [0.0.0.0, 224.0.0.1]}", []string{"ntpServers[0]", "ntpServers[1]"}},
		{KindProviderNetwork, provider + "external: true, routedPrefixes: [10.0.0.1/8, 11.0.0.1/8], blockedPrefixes: [12.0.0.1/8], allowedPrefixes: [13.0.0.1/8]",
			[]string{"routedPrefixes[0]", "routedPrefixes[1]", "blockedPrefixes[0]", "allowedPrefixes[0]"}},
		{KindProviderNetwork, provider + "grantedAddresses: [10.0.0.1/8, 11.0.0.1/8], grantedMacs: [{start: '03:00:00:00:00:01', end: '03:00:00:00:00:02'}]",
			[]string{"grantedAddresses[0]", "grantedAddresses[1]", "grantedMacs[0]"}},
	} {
		raw, err := yaml.YAMLToJSON([]byte("spec: {" + c.spec + "}"))
		if err != nil {
			t.Fatal(err)
		}
		o, err := Parse(c.kind, raw)
		if err != nil || o.Err == nil {
			t.Fatalf("%s %s is not invalid: %v", c.kind, c.spec, err)
		}
		t.Log(o.Err)
		for _, want := range c.want {
			if !strings.Contains(o.Err.Error(), want) {
				t.Errorf("%q is missing in: %v", want, o.Err)
			}
		}
	}
}

// Files and cidrs take a plain address, so users try one wherever a prefix may have any length.
func TestARefusedPrefixSaysHowToWriteOneAddress(t *testing.T) {
	files, err := filepath.Glob(filepath.Join(crds, "kvnet.io_*.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	fields := 0
	for _, file := range files {
		content, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, after := range strings.Split(strings.Join(strings.Fields(string(content)), " "), "message: must be a prefix")[1:] {
			fields++
			if message, _, _ := strings.Cut(after, "rule:"); !strings.Contains(message, "/32") {
				t.Errorf("%s: must be a prefix%s", file, message)
			}
		}
	}
	if fields == 0 {
		t.Error("no field takes a prefix")
	}
}
