package source_test

import (
	"fmt"
	"strings"
	"testing"
)

func TestHowTheNetworkOfAnInterfaceIsFound(t *testing.T) {
	v := one(t, `
kind: VirtualMachine
metadata: {name: v, namespace: here}
spec:
  template:
    spec:
      domain:
        devices:
          interfaces: [{name: default}, {name: cni0}, {name: a-net}, {name: b-net-net}, {name: c}, {name: pods}, {name: d}, {name: e}, {name: gone, state: absent}]
      networks:
      - {name: pods, pod: {}}
      - {name: d, multus: {networkName: there/x}}
      - {name: e, multus: {networkName: y}}
`)
	var got []string
	for _, i := range v.VM.Interfaces {
		got = append(got, i.Namespace+"/"+i.Network)
	}
	if want := "here/a here/b-net here/c there/x here/y"; strings.Join(got, " ") != want {
		t.Errorf("networks %v, want %s", got, want)
	}
}

func TestAVMThatCannotBeReadIsRefusedWithFieldAndReason(t *testing.T) {
	for text, want := range map[string]string{
		`metadata: {annotations: {interfaces: '[{"network":"n"}]'}}`:                            "annotation interfaces: [0]: each element needs network and ipAddress",
		`metadata: {annotations: {interfaces: '[{"network":"typo","ipAddress":"10.0.0.5"}]'}}`:  `network "typo" has no effect: the VM has no interface in it`,
		`metadata: {annotations: {interfaces: '{"network":"n"}'}}`:                              "found object instead of a list",
		`metadata: {annotations: {securityGroups: 'sg-1'}}`:                                     "annotation securityGroups: not the JSON",
		`spec: {domain: {devices: {interfaces: [{name: a, macAddress: "02:00"}]}}}`:             `interface "a": macAddress "02:00" is not a MAC address`,
		`spec: {domain: {devices: {interfaces: [{name: a, macAddress: "02-00-00-00-00-01"}]}}}`: "",
	} {
		o := one(t, "kind: VirtualMachine\nmetadata: {name: v, namespace: d}\nspec: {template: {"+text+"}}")
		if got := o.Complaint(); (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s:\nerror %v, want %q", text, got, want)
		}
	}
}

func TestAnInterfaceIsAlsoKnownByItsHashedName(t *testing.T) {
	const text = `
kind: VirtualMachineInstance
metadata: {name: v, namespace: default}
spec: {domain: {devices: {interfaces: [{name: tenant-a-net}]}}}
status: {activePods: {p: w1}, interfaces: [{name: tenant-a-net, podInterfaceName: "%s"}]}`
	for shown, want := range map[string]string{"": "p/pod4a775d7e964", "pod4a775d7e964": "p/pod4a775d7e964", "net1": "p/net1 p/pod4a775d7e964"} {
		if got := strings.Join(one(t, fmt.Sprintf(text, shown)).VM.Interfaces[0].IDs, " "); got != want {
			t.Errorf("podInterfaceName %q: ids %s, want %s", shown, got, want)
		}
	}
}
