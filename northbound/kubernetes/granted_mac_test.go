package kubernetes

import (
	"fmt"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

const vendorsMAC, qemusMAC = "00:1b:21:00:00:01", "52:54:00:00:00:01"

func (l *teamLab) offerLAN(fields string) {
	l.apply("", teamYAML(team.KindProviderNetwork, "lan", "{physicalNetwork: lan, cidr: 192.0.2.0/24, pool: {start: 192.0.2.100, end: 192.0.2.199}, "+fields+"}"))
}

func (l *teamLab) hasMACOnLAN(mac string) bool {
	p := l.db.Snapshot().PortByKey(mac)
	return p != nil && p.NetworkID == "kvnet.io/lan"
}

func stoppedVMYAML(annotations, iface string) string {
	return fmt.Sprintf(`{kind: VirtualMachine, metadata: {name: vm, annotations: {%s}}, spec: {template: {spec: {
		domain: {devices: {interfaces: [{name: net, %s}]}}, networks: [{name: net, multus: {networkName: lan}}]}}}}`, annotations, iface)
}

// macRequests are the ways in which a team asks for a MAC in the ProviderNetwork lan.
var macRequests = map[string]func(l podLab, mac string){
	"an instance":  func(l podLab, mac string) { l.apply("blue", instanceYAML("vm", "lan", mac, true, "")) },
	"a stopped VM": func(l podLab, mac string) { l.apply("blue", stoppedVMYAML("", "macAddress: '"+mac+"'")) },
	"a forged record": func(l podLab, mac string) {
		const record = `%s: '{"kind":"VirtualMachine","namespace":"blue","name":"vm","interfaces":{"net":{"mac":%q,"network":"kvnet.io/lan"}}}'`
		l.apply("blue", stoppedVMYAML(fmt.Sprintf(record, team.AllocatedAnnotation, mac), ""))
	},
	"another MAC": func(l podLab, mac string) {
		l.apply("blue", instanceYAML("vm", "lan", macOf(1), true, ""))
		l.apply("blue", instanceYAML("vm", "lan", mac, true, ""))
	},
	"another network": func(l podLab, mac string) {
		l.apply("blue", instanceYAML("vm", "app", mac, true, ""))
		l.has(model.KindPort, mac)
		l.apply("blue", instanceYAML("vm", "lan", mac, true, ""))
	},
	"a pod": func(l podLab, mac string) { l.start("blue", "pod", fmt.Sprintf(`[{"name":"lan","mac":%q}]`, mac)) },
}

func TestAHostsMACNeedsAGrantInAProviderNetwork(t *testing.T) {
	const grant = "grantedMacs: [{start: '00:1b:21:00:00:00', end: '00:1b:21:00:00:ff'}]"
	for way, request := range macRequests {
		for _, c := range []struct {
			mac, fields string
			gets        bool
		}{
			{vendorsMAC, "", false},
			{qemusMAC, grant, false},
			{vendorsMAC, grant, true},
			{"52:54:01:00:00:01", "", true},
			{qemusMAC, "ipv4Mode: External", true},
		} {
			if way == "a pod" && strings.Contains(c.fields, "External") { // it would need an address too
				continue
			}
			t.Run(fmt.Sprint(way, " ", c.mac, " ", c.gets), func(t *testing.T) {
				l := newPodLab(newTeamLab(t))
				l.offerLAN("namespaceSelector: {}, " + c.fields)
				request(l, c.mac)
				wantEqual(t, "it has the MAC", l.hasMACOnLAN(c.mac), fmt.Sprint(c.gets))
				if !c.gets && way != "a pod" {
					l.refused(fmt.Sprint(l.events(), l.session.events.Queued()), "grantedMacs of ProviderNetwork lan")
				}
			})
		}
	}
}

func TestAVMThatRequestsNoMACGetsANewOneInAProviderNetwork(t *testing.T) {
	l := newPodLab(newTeamLab(t))
	l.offerLAN("namespaceSelector: {}")
	l.apply("blue", strings.Replace(stoppedVMYAML("", "macAddress: '"+vendorsMAC+"'"), "networkName: lan", "networkName: app", 1))
	l.has(model.KindPort, vendorsMAC)
	l.apply("blue", stoppedVMYAML("", ""))
	if p := l.port("blue", "vm"); p.NetworkID != "kvnet.io/lan" || p.Key() == vendorsMAC {
		t.Errorf("the port is %+v: %s", p, l.events())
	}
	l.refused(l.start("blue", "pod", `[{"name":"lan","mac":"`+vendorsMAC+`"}]`).Refusal, "grantedMacs of ProviderNetwork lan")
}

// A release has stored such ports without a grant.
func TestAPortKeepsAHostsMACThatItHas(t *testing.T) {
	l := newRestoreLab(t)
	l.offerLAN("namespaceSelector: {}, grantedMacs: [{start: '" + vendorsMAC + "', end: '" + vendorsMAC + "'}]")
	l.apply("blue", instanceYAML("vm", "lan", vendorsMAC, true, ""))
	for _, step := range []struct {
		name string
		do   func()
	}{
		{"the end of the grant", func() { l.offerLAN("namespaceSelector: {}") }},
		{"the loss of the store", func() { l.replaceStore(nil) }},
		{"a mistake in the selector", func() {
			l.offerLAN("namespaceSelector: {matchLabels: {team: typo}}")
			l.has(model.KindPort)
			l.offerLAN("namespaceSelector: {}")
		}},
	} {
		step.do()
		l.converge()
		wantEqual(t, "it has the MAC after "+step.name, l.hasMACOnLAN(vendorsMAC), "true")
	}
	l.delete(source.Instances, "blue/vm")
	l.apply("blue", instanceYAML("next", "lan", vendorsMAC, true, ""))
	l.converge()
	l.has(model.KindPort)
}
