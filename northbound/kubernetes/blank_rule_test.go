package kubernetes

import (
	"fmt"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// firstPorts returns where the port range of each stored rule of a group begins, or 0.
func (l *teamLab) firstPorts(group string) (ports []int32) {
	for _, r := range l.db.Snapshot().SecurityGroup(group).Rules {
		port := int32(0)
		if r.PortRangeMin != nil {
			port = *r.PortRangeMin
		}
		ports = append(ports, port)
	}
	return ports
}

func TestARuleWithABlankRestrictionAdmitsNobody(t *testing.T) {
	l := newTeamLab(t)
	l.populate("blue", 1)
	const ssh = "protocol: TCP, port: 22, "
	for _, c := range []struct{ rule, says string }{
		{ssh + "cidr: null", "cidr has no value"},
		{ssh + "cidr: ''", "cidr has no value"},
		{ssh + "network: null", "network has no value"},
		{ssh + "securityGroup: null", "securityGroup has no value"},
		{ssh + "cluster: null", "cluster has no value"},
		{ssh + "cluster: false", "cluster is false"},
		{"protocol: TCP, port: null, network: app", "port has no value"},
		{"protocol: null, network: app", "protocol has no value"},
		{ssh, ""},
		{ssh + "endPort: null", ""},
		{ssh + "cidr: null, cluster: false, securityGroup: web", ""},
	} {
		for _, direction := range []string{"ingress", "egress"} {
			l.apply("blue", teamYAML(team.KindSecurityGroup, "web",
				fmt.Sprintf("{vmSelector: {}, ipFamilies: [IPv4, IPv6], %s: [{%s}, {protocol: TCP, port: 80}]}", direction, c.rule)))
			if c.says == "" {
				wantEqual(t, c.rule, l.firstPorts("blue/web"), "[22 80 22 80]")
				continue
			}
			wantEqual(t, c.rule, l.firstPorts("blue/web"), "[80 80]")
			text := direction + "[0]." + c.says + ", so the rule admits nobody"
			l.refused(l.told(), text)
			l.wantStatus(team.KindSecurityGroup, "blue/web", `"type":"Ready","status":"True"`, `"type":"Degraded","status":"True"`, text)
		}
	}

	// The direction does not return to its default, and the limit of warnings spares no rule.
	l.apply("blue", teamYAML(team.KindSecurityGroup, "web", "{vmSelector: {}, egress: ["+strings.Repeat("{cidr: null},", 2*source.MaxReasons)+"]}"))
	wantEqual(t, "rules", l.firstPorts("blue/web"), "[]")
	wantEqual(t, "groups", l.port("blue", "web-1").SecurityGroups, "[blue/app:ingress blue/web]")
}

// kubectl apply leaves the blank only in its annotation, which a patch does not update.
func TestABlankRuleStaysOutWhenAPatchMovesIt(t *testing.T) {
	l := newTeamLab(t)
	const applied = `, annotations: {kubectl.kubernetes.io/last-applied-configuration:
		'{"spec":{"ingress":[{"protocol":"TCP","port":22,"cidr":null},{"protocol":"TCP","port":80}]}}'}}, spec:`
	for ports, want := range map[string]string{"22 80": "[80]", "80 22": "[80]", "443 22 80": "[443 80]", "22": "[]", "2222 80": "[80]"} {
		var rules string
		for port := range strings.FieldsSeq(ports) {
			rules += "{protocol: TCP, port: " + port + "},"
		}
		l.apply("blue", strings.Replace(teamYAML(team.KindSecurityGroup, "web", "{vmSelector: {}, ingress: ["+rules+"]}"), "}, spec:", applied, 1))
		wantEqual(t, "of the ports "+ports, l.firstPorts("blue/web"), want)
	}
}

func TestABlankRuleOfONOSsKindsAdmitsNobody(t *testing.T) {
	l := newTeamLab(t)
	const rule, ssh = "id: %s, securityGroupId: o, direction: ingress, %s", "protocol: TCP, portRangeMin: 22, "
	write := func(fields string) {
		l.apply("", onosYAML("SecurityGroup", "id: o, name: o, rules: [{"+fmt.Sprintf(rule, "a", fields)+"}, {"+fmt.Sprintf(rule, "b", "protocol: TCP, portRangeMin: 80")+"}]"),
			onosYAML("SecurityGroupRule", fmt.Sprintf(rule, "c", fields)))
	}
	for _, fields := range []string{ssh + "remoteIpPrefix: null", ssh + "remoteGroupId: ''", ssh + "cluster: false", "protocol: null", "protocol: TCP, portRangeMin: null"} {
		write(ssh + "portRangeMax: null, remoteGroupId: '', remoteIpPrefix: 10.0.0.0/8")
		wantEqual(t, "rules before", l.firstPorts("o"), "[22 80 22]")
		write(fields)
		wantEqual(t, fields, l.firstPorts("o"), "[80]")
		wantEqual(t, "events", strings.Count(l.told(), "so the rule admits nobody"), "2")
		l.has(model.KindSecurityGroup, "o")
	}
}
