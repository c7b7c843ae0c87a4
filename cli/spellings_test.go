package cli

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"kvnet/internal/fieldtext"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
)

// Each template has a %s for a value.
const (
	rateTemplate   = portText + "bandwidth: {egressKbps: %s}"
	ruleTemplate   = "{id: g, name: g, rules: [{direction: ingress, %s}]}"
	routerTemplate = "{name: r, external: n, routeExternal6: true, %s}"
)

func TestUsualSpellingsMeanTheSame(t *testing.T) {
	host, host6 := []string{"10.9.0.7/32", "10.9.0.7"}, []string{"'fd00::7/128'", "'FD00::7'"}
	for template, spellings := range map[string][]string{
		rateTemplate: {"1100000", "1100Mbit", "1100 Mbit/s", "1.1Gbps", "1100mbit", "1100000kbit", "1.1 Gb/s"},
		portText + "bandwidth: {ingressKbps: %s}":                                   {"500", "0.5Mbit"},
		balancerText + "sessionAffinity: %s":                                        {"5400", "5400s", "90m", "1h30m"},
		changed(balancerText, "port: 80", "port: 80, interval: %s, timeout: %[1]s"): {"5", "5s", "5000ms"},
		networkText + "dhcpOptions: {domainName: %s, searchDomains: [%[1]s]}":       {"example.org", "example.org."},
		networkText + "dnsDomain: %s":                                               {"example.org", "example.org."},
		balancerText + "%s":                                                         {"", "sessionAffinity: None"},
		"{name: n, cidr: 10.9.0.0/24, ipPool: %s}":                                  {"{start: 10.9.0.16, end: 10.9.0.31}", "10.9.0.16-10.9.0.31", "10.9.0.16 - 10.9.0.31", "10.9.0.16/28"},
		physicalText + "floatingPool: %s":                                           {"{start: 198.18.0.0, end: 198.18.0.255}", "198.18.0.0/24"},
		physicalText + "grantedMacs: [%s]": {
			"{start: '02:aa:00:00:00:01', end: '02:aa:00:00:00:01'}", "'02:aa:00:00:00:01'", "02-AA-00-00-00-01", "'02:aa:00:00:00:01-02:aa:00:00:00:01'",
		},
		portText + "allowedAddresses: [%s]":                          host,
		balancerText + "sourceRanges: [%s]":                          host,
		networkText + "hostRoutes: [{destination: %s}]":              host,
		physicalText + "blockedPrefixes: [%s]":                       host6,
		groupText + "  remoteIpPrefix: %s":                           host6,
		ruleTemplate:                                                 {"protocol: 112", "protocol: vrrp", "protocol: VRRP"},
		portText + "%s":                                              {"", "ipAddress6: auto"},
		networkText + "cidr6: auto\n%s":                              {"", "gatewayIp6: auto"},
		"{name: r, external: {network: n, %s}, peerRouter: {%[1]s}}": {"", "ip6: Auto"},
		routerTemplate: {
			"peerRouter: {ip6: 'fe80::1', mac: 02:00:00:00:00:09}", "peerRouter: {ip6: 'FE80::1', mac: '020000000009'}",
		},
	} {
		want, _, _ := planned(fmt.Sprintf(template, spellings[0]))
		for _, spelling := range spellings {
			file := fmt.Sprintf(template, spelling)
			if got, warnings, err := planned(file); err != nil || got != want || warnings != "" {
				t.Errorf("%s\ngives %s%s%v\nwant  %s", file, got, warnings, err, want)
			}
		}
	}
}

func TestARefusalSaysWhatToWrite(t *testing.T) {
	for _, c := range []struct{ template, value, want string }{
		{rateTemplate, "100k", "a rate such as 100Mbit"},
		{rateTemplate, "100MB/s", "a rate such as 100Mbit"},
		{rateTemplate, "1.500Mbit", "a rate such as 100Mbit"},
		{rateTemplate, "0.1kbit", "a whole number of kbit/s"}, // 0 would be no limit
		{rateTemplate, "9Tbit", "fits in 32 bits"},
		{balancerText + "sessionAffinity: %s", "500ms", "a whole number of seconds"},
		{physicalText + "blockedPrefixes: [%s]", "10.0.0.0", "has no prefix length"},
		{physicalText + "blockedPrefixes: [%s]", "any", "write 0.0.0.0/0 for all"},
		{physicalText + "blockedPrefixes: [%s]", "10.0.0.0/255.240.0.0", "write 10.0.0.0/12"},
		{physicalText + "blockedPrefixes: [%s]", "10.0.0.0 255.0.0.0", "write 10.0.0.0/8"},
		{physicalText + "blockedPrefixes: [%s]", "10.0.0.0-10.0.0.5", "[10.0.0.0/30 10.0.0.4/31]"},
		{physicalText + "blockedPrefixes: ['%s']", "10.0.0.0/8,192.168.0.0/16", "separate items"},
		{physicalText + "dnses: ['%s']", "1.1.1.1, 8.8.8.8", "separate items"},
		{ruleTemplate, "remoteIpPrefix: '10.0.0.0/8, 192.0.2.7'", "one rule for each"},
		{ruleTemplate, "remoteIpPrefix: 10.0.0.0-10.0.0.5", "one rule for each"},
		{ruleTemplate, "remoteIpPrefix: 10.0.0.0-10.0.0.255", "write 10.0.0.0/24"},
		{"{name: p, priority: 1, action: Deny, rules: [{direction: egress, remoteIpPrefix: '%s'}]}", "10.0.0.0/8, fc00::/7", "one rule for each"},
		{routerTemplate, "routes: [{destination: '10.7.0.0/16, 10.8.0.0/16', nexthop: 10.1.0.5}]", "one route for each"},
		{changed(portText, "auto", "'%s'"), "10.10.0.5, 10.10.0.6", "takes only one"},
		{physicalText + "dhcpOptions: {ntpServers: [%s]}", "0.pool.ntp.org", "does not resolve names"},
		{physicalText + "floatingPool: %s", "198.18.0.5/24", "write FIRST-LAST"},
		{changed(portText, "auto", "%s"), "dhcp", "write auto"},
		{ruleTemplate, "protocol: TCP, portRangeMin: 80-90", "write portRangeMin: 80 and portRangeMax: 90"},
		{portText + "ipAddress6: '%s'", "[2001:db8:1::a]", "write 2001:db8:1::a without the brackets"},
		{balancerText + "members: ['%s']", "10.10.0.7:80", "write 10.10.0.7 without the port"},
		{physicalText + "%s: x", "dnsServers", "did you mean dnses? (nothing was changed)"},
		{physicalText + "bandwidth: %s", "100M", "write fields such as ingressKbps"},
		{physicalText + "%s: x", "vlan", "did you mean segmentId?"},
		{physicalText + "%s: x", "pool", "did you mean ipPool?"},
		{physicalText + "bandwidth: {%s: x}", "egress", "did you mean egressKbps?"},
		{routerTemplate, "networks: [n]", "did you mean internal?"},
		{routerTemplate, "routes: [{nextHop: x}]", "did you mean nexthop?"},
		{ruleTemplate, "cidr: x", "did you mean remoteIpPrefix?"},
		{ruleTemplate, "endPort: x", "did you mean portRangeMax?"},
		{"{routerName: r, %s: x}", "vm", "did you mean vmName?"},
	} {
		if _, _, err := planned(fmt.Sprintf(c.template, c.value)); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: %v, want %s", c.value, err, c.want)
		}
	}
}

func TestAStoredProtocolNameHasNoEffectUntilItIsAppliedAgain(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	const group = `{"id":"g","name":"g","rules":[{"id":"r","securityGroupId":"g","direction":"ingress","protocol":"vrrp"}]}`
	warnings, err := l.admin.Write(t.Context(), http.MethodPost, "/onos/kubevirtnetworking/security-group", []byte(group))
	if err != nil || !strings.Contains(fmt.Sprint(warnings), "write 112") || len(l.db.Snapshot().SecurityGroup("g").Lists()) != 0 {
		t.Fatalf("the rule must be stored without effect, and with a warning: %q, %v", warnings, err)
	}
	l.expect(l.apply(group), "configured")
	l.expect(l.apply(group), "unchanged")
	if g := l.db.Snapshot().SecurityGroup("g"); len(g.Lists()) != 1 || fieldtext.Strings(model.LintRules(g)) != nil {
		t.Errorf("the rule has no effect: %q", fieldtext.Strings(model.LintRules(g)))
	}
}

func TestAnIPv6AddressInAFieldForIPv4IsNeverSilent(t *testing.T) {
	db := state.New()
	if err := db.Replace(1, []model.Object{knownNetwork}); err != nil {
		t.Fatal(err)
	}
	for field, template := range map[string]string{
		"gatewayIp":     changed(networkText, "10.10.0.1\n", "%s\n"),
		"ipPool":        changed(networkText, "10.10.0.99", "%s"),
		"hostRoutes":    networkText + "hostRoutes: [{destination: 10.9.0.0/24, nexthop: %s}]",
		"ntpServers":    networkText + "dhcpOptions: {ntpServers: [%s]}",
		"ipAddress":     changed(portText, "auto", "%s"),
		"external.ip":   "{name: r, external: {network: n, ip: %s}}",
		"peerRouter.ip": "{name: r, external: n, peerRouter: {ip: %s}}",
		"nexthop":       "{name: r, external: n, routes: [{destination: 10.9.0.0/24, nexthop: %s}]}",
		"vip":           changed(balancerText, "10.10.0.5", "%s"),
		"members":       balancerText + "members: [%s]",
		"floating IP":   "{id: f, routerName: r, floatingIp: %s}",
	} {
		m, err := ReadManifest([]string{"-"}, strings.NewReader(fmt.Sprintf(template, "'2001:db8::1'")), nil)
		said := fmt.Sprint(err)
		for _, o := range m.objects {
			stored, err := o.kind.store.model(o.node)
			if err != nil {
				t.Fatal(err)
			}
			said = fmt.Sprint(lint.Checks.Run(db.Snapshot(), stored, lint.Advisory))
		}
		if !strings.Contains(said, field) {
			t.Errorf("%s: %s", field, said)
		}
	}
}

func TestARuleWhoseOnlyPeerIsTurnedOffGetsAWarning(t *testing.T) {
	for fields, want := range map[string]bool{
		"cluster: false": true, "cluster: true": false, "cluster: false, remoteIpPrefix: 10.0.0.0/8": false, "cluster: false, remoteGroupId: g": false,
	} {
		if _, warnings, err := planned(fmt.Sprintf(ruleTemplate, fields)); err != nil || strings.Contains(warnings, "admits every address") != want {
			t.Errorf("%s: %q, %v", fields, warnings, err)
		}
	}
}

func TestARefusalShowsTheFormToWrite(t *testing.T) {
	for field, want := range map[string]string{
		"floatingPool: 198.18.0.10-20":          "FIRST-LAST",
		"ipPool: 10.1.0.20-10.1.0.10":           "the lower first",
		"grantedMacs: ['02:aa:00:00:00:00-ff']": "FIRST-LAST",
		"ipv4Mode: External":                    "write dhcp: false",
		"external: true":                        "a router's external",
	} {
		if _, _, err := planned("{kind: network, name: n, cidr: 10.1.0.0/24, " + field + "}"); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %q", field, err, want)
		}
	}
}

func TestAListItemThatEndsInAColonIsToldToUseQuotes(t *testing.T) {
	t.Parallel()
	for _, list := range []string{" [2001:db8::, 192.0.2.1]", "\n- 2001:db8::"} {
		_, err := ReadManifest([]string{"-"}, strings.NewReader("name: n\ncidr: 10.0.0.0/24\ndnses:"+list), nil)
		if want := `dnses[0]: a value that ends in a colon needs quotes: write "2001:db8::"`; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", list, err)
		}
	}
}
