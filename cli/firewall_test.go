package cli

import (
	"net/http"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/northbound/client"
)

const policyFile = `
networks: [{name: app, cidr: 10.0.0.0/24}]
security-groups: [{name: g, log: denied, rules: [{direction: egress}]}]
ports: [{vmName: a, networkId: app, macAddress: "02:00:00:00:00:0a", ipAddress: auto, securityGroups: [g]}]
firewall-policies:
- {name: admit, priority: 5, action: allow, networks: [app], rules: [{direction: ingress, remoteIpPrefix: 192.0.2.7}]}
- {name: no-smtp, priority: 100, action: Deny, rules: [{direction: egress, protocol: tcp, portRangeMin: 25, except: [10.0.0.0/8]}]}
- {name: quarantine, priority: 5, action: Deny, networks: [], ports: [02-00-00-00-00-0A], rules: [{direction: ingress}]}
`

func TestPoliciesAreWrittenBeforeTheirPortsAndListedAsTheyDecide(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	l.expect(l.apply(policyFile), `^(\S+ created\n){4}firewall-policy/quarantine created\nport/\S+ created\n$`)
	l.expect(l.apply(policyFile), `^(\S+ unchanged\n)+$`)
	l.expect(l.get(firewallPolicies, Wide),
		`\nquarantine +5 +Deny +02:00:00:00:00:0a .*\nadmit +5 +Allow +app .*192.0.2.7/32.*\nno-smtp +100 +Deny +<all> +1 +egress:tcp/25:any!10.0.0.0/8 `)
	l.expect(l.diff(strings.Replace(policyFile, "25", "587", 1)), `\n- +portRangeMin: 25\n\+ +portRangeMin: 587\n`)
	l.expect(l.apply("{name: admit, priority: 5, action: Allow, rules: [{direction: ingress}]}"), "the policy now selects all ports")
	l.expect(l.withFile(policyFile, Session.DeleteAll), `^port/\S+ deleted\n(firewall-policy/\S+ deleted\n){3}`)
}

func TestAMistakeInAPolicyIsRefusedInFilesAndInREST(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	const valid = `{"name":"p","priority":1,"action":"Allow","rules":[{"direction":"egress"}]}`
	changed := func(from, to string) string { return strings.Replace(valid, from, to, 1) }
	policy := func(fields string) string { return changed(`"rules"`, fields+`,"rules"`) }
	rule := func(fields string) string { return changed(`"direction"`, fields+`,"direction"`) }
	for _, c := range [][2]string{
		{changed(`"priority":1,`, ""), "priority is required"},
		{changed("1", "1000"), "priority 1000 is not from 0 to 999"},
		{changed("1", "1.5"), "a whole number"},
		{changed("Allow", "Drop"), `action "Drop" is not one of Allow, Deny`},
		{changed(`"p"`, `""`), "name is empty"},
		{changed(`{"direction":"egress"}`, ""), "rules is "},
		{changed("egress", "out"), `rules[0].direction "out" is neither`},
		{policy(`"network":["a"]`), "did you mean networks?"},
		{policy(`"vmSelector":{}`), "list the MACs in ports"},
		{policy(`"networks":null`), "networks is blank"},
		{policy(`"networks":[""]`), "networks[0] is empty"},
		{policy(`"ports":[]`), "ports is empty, which selects all ports"},
		{policy(`"ports":["web"]`), `ports[0] "web" is not a MAC address`},
		{policy(`"ports":[25]`), "as portRangeMin in a rule"},
		{policy(`"selector":{}`), "or MACs in ports"},
		{policy(`"selects":["blue"]`), "selects is "},
		{policy(`"log":"true"`), `log "true" is not one of Denied, All`},
		{policy(`"action":"Deny"`), "action"},
		{rule(`"port":25`), "did you mean portRangeMin?"},
		{rule(`"remoteGroupId":"g"`), "rules[0].remoteGroupId"},
		{rule(`"protocol":""`), "rules[0].protocol is blank"},
		{rule(`"protocol":"smtp"`), `rules[0].protocol "smtp" is not`},
		{rule(`"protocol":0`), `rules[0].protocol "0" is not`},
		{rule(`"etherType":"IP6"`), `rules[0].etherType "IP6" is neither`},
		{rule(`"portRangeMin":25`), "rules[0].portRangeMin needs a protocol"},
		{rule(`"protocol":"tcp","portRangeMin":null`), "rules[0].portRangeMin is blank"},
		{rule(`"protocol":"tcp","portRangeMin":0`), "rules[0].portRangeMin 0 is not a port"},
		{rule(`"protocol":"tcp","portRangeMax":1023`), "rules[0].portRangeMax needs portRangeMin"},
		{rule(`"protocol":"tcp","portRangeMin":9,"portRangeMax":8`), "greater than portRangeMax"},
		{rule(`"protocol":"icmp","portRangeMin":8`), "rules[0].etherType is required"},
		{rule(`"remoteIpPrefix":""`), "rules[0].remoteIpPrefix is blank"},
		{rule(`"remoteIpPrefix":"10.0.0.1/8"`), "rules[0].remoteIpPrefix 10.0.0.1/8 has host bits"},
		{rule(`"etherType":"IPv6","remoteIpPrefix":"10.0.0.0/8"`), "is not an IPv6 prefix"},
		{rule(`"except":[""]`), `rules[0].except[0] "" is not an IP prefix`},
		{rule(`"remoteIpPrefix":"0.0.0.0/0","except":["fd00::/8"]`), "rules[0].except[0] fd00::/8 is outside"},
		{rule(`"remoteIpPrefix":"10.0.0.0/9","except":["10.0.0.0/8"]`), "rules[0].except leaves no address"},
		{rule(`"except":["1000::1/128","3000::1/128","5000::1/128","7000::1/128","fd00::1/128"]`), "entries after splitting"},
	} {
		body, want := c[0], c[1]
		if _, _, err := l.run(l.admin, "", l.apply(body)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("file %s: got %v, want %s", body, err, want)
		}
		_, err := l.admin.Write(t.Context(), http.MethodPost, client.FirewallPolicies.Path, []byte(body))
		if !client.Refused(err, http.StatusBadRequest) || !strings.Contains(err.Error(), want) {
			t.Errorf("POST %s: got %v, want %s", body, err, want)
		}
	}
	l.expect(l.apply(valid), "^firewall-policy/p created\n$")
}

func TestAMistakeThatIsAcceptedGetsAWarning(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	l.expect(l.apply(policyFile), "created")
	l.expect(l.apply("networks: [{name: out, physicalNetwork: lan, cidr: 192.0.2.0/24, ipPool: 192.0.2.2-192.0.2.254}]\nrouters: [{name: edge, internal: [app], external: out}]"), "created")
	policy := func(fields, rule string) string {
		return "{name: p, " + fields + ", rules: [{direction: egress, " + rule + "}]}"
	}
	const late, early, quiet = "priority: 100, action: Pass", "priority: 99, action: Pass", `^\S+ configured\n$`
	for _, c := range [][2]string{
		{policy(late, "protocol: tcp, portRangeMin: 25, remoteIpPrefix: 192.0.2.0/24"), `rules\[0\] has no effect, because .*no-smtp.* \(Deny at priority 100\)`},
		{policy(late, "protocol: tcp, portRangeMin: 25"), quiet},
		{policy(late, "protocol: tcp, portRangeMin: 25, portRangeMax: 26, remoteIpPrefix: 192.0.2.0/24"), quiet},
		{policy(early, "protocol: tcp, portRangeMin: 25, remoteIpPrefix: 192.0.2.0/24"), quiet},
		{policy(early+", log: All", "protocol: icmp, etherType: IPv4, portRangeMin: 0, portRangeMax: 255"), "type 0 has no code 255"},
		{policy(early, "protocol: udp"), "log was All and is now removed"},
		{policy(early+", networks: [out]", "protocol: udp"), "an external network, which selects no VM"},
		{strings.Replace(policyFile, "vmName: a,", "vmName: a, firewallPolicies: [p],", 1), "firewallPolicies is read-only and is ignored"},
		{"routers: [{name: edge, internal: [app, out], external: out}]", "external.network out is also in internal"},
		{"networks: [{name: host, physicalNetwork: kvnet-egress, cidr: 169.254.64.0/24, allowedPrefixes: ['fd00::/8']}]", "carries no IPv6"},
	} {
		l.expect(l.apply(c[0]), c[1])
	}
}

func TestAnExportedPolicyFromKubernetesNeverSelectsAllPorts(t *testing.T) {
	t.Parallel()
	from := startServer(t)
	revision, err := from.store.Create(t.Context(), &model.FirewallPolicy{
		Name: "p", Action: model.FirewallDeny, NamedByPorts: true, Rules: []model.FirewallRule{{Direction: "egress"}},
		Selectors: `[{"namespaceSelector":{"matchLabels":{"a":"b"},"matchExpressions":[{"key":"c","operator":"In","values":["d"]}]},"vmSelector":{}}]`})
	from.check(err)
	from.check(from.db.WaitRevision(t.Context(), revision))
	from.expect(from.get(firewallPolicies, Table), `all VMs in namespaces with a=b,c In \(d\)`)
	exported, _, err := from.run(from.admin, "", from.get(firewallPolicies, YAML))
	from.check(err)
	from.expect(from.apply(exported), "^firewall-policy/p unchanged\n$")
	to := startServer(t)
	to.expect(to.apply(exported), "namedByPorts selects no port")
}
