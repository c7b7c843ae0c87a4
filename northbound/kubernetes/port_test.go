package kubernetes

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
)

// withNetworks is a cluster that has the recorded networks and nodes.
func withNetworks(t *testing.T) *cluster {
	c := newCluster(t)
	c.refused(c.apply(append(recorded(t, "networks.yaml"), recorded(t, "nodes.yaml")...)...))
	c.refused(c.apply(one(t, "kind: SecurityGroup\nmetadata: {name: sg-web}\nspec: {id: sg-web, name: sg-web}")))
	return c
}

// ports are the ports of a VM in short: network, MAC, address, node.
func (c *cluster) ports(vm string) string {
	var out []string
	for p := range c.db.Snapshot().PortsByVM(vm) {
		at := "nowhere"
		for n := range c.db.Snapshot().Nodes() {
			if n.IntegrationBridge == p.DeviceID {
				at = n.Hostname
			}
		}
		out = append(out, fmt.Sprintf("%s %s %s %s", p.NetworkID, p.MAC, p.IP, at))
	}
	slices.Sort(out)
	return strings.Join(out, ", ")
}

func (c *cluster) wantPorts(vm, want string) {
	c.t.Helper()
	if got := c.ports(vm); got != want {
		c.t.Errorf("ports of %s: %s\nwant %s", vm, got, want)
	}
}

func TestAPortFollowsItsVMFromCreationToDeletion(t *testing.T) {
	c := withNetworks(t)
	c.apply(recorded(t, "vm.yaml")...)
	const port = "tenant-a fa:16:3e:00:00:31 10.10.0.31 "
	c.wantPorts("vm1", port+"nowhere")
	if p := c.db.Snapshot().PortByKey("fa:16:3e:00:00:31"); !slices.Equal(p.SecurityGroups, []string{"sg-web"}) {
		t.Errorf("security groups %v", p.SecurityGroups)
	}
	for _, step := range []struct{ file, node string }{
		{"1-scheduled", "w1"},
		{"2-running", "w1"},
		{"3-target-scheduled", "w1"},
		{"4-target-ready", "w2"},
		{"5-migrated", "w2"},
		{"3-target-scheduled", "w1"}, // another migration, which fails
		{"5-migration-failed", "w1"},
	} {
		c.refused(c.apply(recorded(t, "vmi/"+step.file+".yaml")...))
		if c.wantPorts("vm1", port+step.node); t.Failed() {
			t.Fatalf("after %s", step.file)
		}
	}
	c.apply(recorded(t, "vmi/3-target-scheduled.yaml")...)
	want := []string{"0e6b1f5c-6f0e-4d0b-9a51-2f6f5d5f0a01/pod4a775d7e964", "7c2d9a44-13b8-4c63-8e0f-91b0c3a7be02/pod4a775d7e964"}
	if p := c.db.Snapshot().PortByKey("fa:16:3e:00:00:31"); !slices.Equal(p.InterfaceIDs, want) {
		t.Errorf("interfaces %q, want those of both pods", p.InterfaceIDs)
	}
	c.refused(c.delete(recorded(t, "vmi/5-migrated.yaml")...)) // it is stopped
	c.wantPorts("vm1", port+"w1")
	c.refused(c.delete(recorded(t, "vm.yaml")...))
	c.wantPorts("vm1", "")
}

func TestTheSecurityGroupsOfAVMMayAllGo(t *testing.T) {
	c := withNetworks(t)
	v := recorded(t, "vm.yaml")
	c.apply(v...)
	without := *v[0]
	vm := *v[0].VM
	vm.Groups = nil
	without.VM = &vm
	c.refused(c.apply(&without))
	if p := c.db.Snapshot().PortByKey("fa:16:3e:00:00:31"); p.SecurityGroups != nil {
		t.Errorf("security groups %v", p.SecurityGroups)
	}
}

func TestAnInterfaceThatIsPluggedInHasAPortAsSoonAsItHasAMAC(t *testing.T) {
	c := withNetworks(t)
	c.apply(recorded(t, "vm.yaml")...)
	c.refused(c.apply(recorded(t, "vmi/hot-plugged.yaml")...))
	const first = "tenant-a fa:16:3e:00:00:31 10.10.0.31 w1"
	c.wantPorts("vm1", first)
	plugged := recorded(t, "vmi/hot-plugged.yaml")
	plugged[0].VM.Interfaces[1].MAC = model.MAC{2, 0, 0, 0, 0, 7}
	c.refused(c.apply(plugged...))
	if got := c.ports("vm1"); !strings.HasPrefix(got, "office 02:00:00:00:00:07 192.168.100.") || !strings.HasSuffix(got, first) {
		t.Errorf("ports %s", got)
	}
	c.refused(c.apply(recorded(t, "vmi/2-running.yaml")...))
	c.wantPorts("vm1", first)
}

// instance is a running VM without addresses and MACs of its own. Each interface is a network and
// the MAC that KubeVirt has chosen.
func instance(t *testing.T, namespace, name string, interfaces ...string) *source.Object {
	var devices, networks, status []string
	for n, i := range interfaces {
		network, mac, _ := strings.Cut(i, " ")
		devices = append(devices, fmt.Sprintf("{name: i%d, bridge: {}}", n))
		networks = append(networks, fmt.Sprintf("{name: i%d, multus: {networkName: %s}}", n, network))
		status = append(status, fmt.Sprintf("{name: i%d, mac: '%s'}", n, mac))
	}
	return one(t, fmt.Sprintf(`
kind: VirtualMachineInstance
metadata: {name: %s, namespace: %s}
spec:
  domain: {devices: {interfaces: [%s]}}
  networks: [%s]
status: {nodeName: w1, interfaces: [%s]}
`, name, namespace, strings.Join(devices, ", "), strings.Join(networks, ", "), strings.Join(status, ", ")))
}

// machine is the VirtualMachine of an instance.
func machine(i *source.Object) *source.Object {
	m := *i
	stopped := *i.VM
	stopped.Interfaces = slices.Clone(stopped.Interfaces)
	for n := range stopped.Interfaces {
		stopped.Interfaces[n].MAC = model.MAC{}
	}
	stopped.Node = ""
	m.Kind, m.VM = source.Machines, &stopped
	return &m
}

func TestAVMKeepsItsAddressesWhenItStartsWithOtherMACs(t *testing.T) {
	c := withNetworks(t)
	first := instance(t, "default", "v", "office 02:00:00:00:00:01", "office 02:00:00:00:00:02")
	c.refused(c.apply(machine(first)))
	c.wantPorts("v", "")
	c.refused(c.apply(first))
	snap := c.db.Snapshot()
	one, two := snap.PortByKey("02:00:00:00:00:01"), snap.PortByKey("02:00:00:00:00:02")
	if one == nil || two == nil || !one.IP.IsValid() || !two.IP.IsValid() || one.IP == two.IP {
		t.Fatalf("ports %s, want two with an address each", c.ports("v"))
	}
	c.refused(c.delete(first))
	c.refused(c.apply(instance(t, "default", "v", "office 02:00:00:00:00:0a", "office 02:00:00:00:00:0b")))
	c.wantPorts("v", fmt.Sprintf("office 02:00:00:00:00:0a %s w1, office 02:00:00:00:00:0b %s w1", one.IP, two.IP))
}

func TestAVMThatIsReplacedKeepsItsAddresses(t *testing.T) {
	c := withNetworks(t)
	first := instance(t, "default", "v", "office 02:00:00:00:00:01")
	c.refused(c.apply(first))
	ip := c.db.Snapshot().PortByKey("02:00:00:00:00:01").IP
	c.inputs.Cache.Delete(first) // nothing is looked at in between
	c.refused(c.apply(instance(t, "default", "v", "office 02:00:00:00:00:0a")))
	c.wantPorts("v", fmt.Sprintf("office 02:00:00:00:00:0a %s w1", ip))
}

func TestAMACMayGoFromOneInterfaceOfAVMToAnother(t *testing.T) {
	c := withNetworks(t)
	i := instance(t, "default", "v", "office 02:00:00:00:00:01")
	c.apply(i)
	i = instance(t, "default", "v", "office 02:00:00:00:00:01")
	i.VM.Interfaces[0].Name = "other"
	c.inputs.Cache.Put(i)
	if err := c.reconcile(t.Context(), subject{model.KindPort, "default/v"}); err != nil {
		t.Error(err)
	}
	c.has(model.KindPort, "02:00:00:00:00:01")
}

func TestInstancesWithoutAVirtualMachineHavePortsToo(t *testing.T) {
	c := withNetworks(t)
	i := instance(t, "default", "v", "office 02:00:00:00:00:01")
	c.refused(c.apply(i))
	c.has(model.KindPort, "02:00:00:00:00:01")
	c.refused(c.delete(i))
	c.has(model.KindPort)
}

func TestVMsOfOneNameInTwoNamespacesHaveTheirOwnPorts(t *testing.T) {
	c := withNetworks(t)
	a := instance(t, "a", "v", "default/office 02:00:00:00:00:01")
	c.refused(c.apply(a, instance(t, "b", "v", "default/office 02:00:00:00:00:02")))
	c.has(model.KindPort, "02:00:00:00:00:01", "02:00:00:00:00:02")
	c.refused(c.delete(a))
	c.has(model.KindPort, "02:00:00:00:00:02")
}

func TestAMACBelongsToTheVMThatHadItFirst(t *testing.T) {
	c := withNetworks(t)
	first := instance(t, "default", "v", "office 02:00:00:00:00:01")
	c.apply(first)
	c.refused(c.apply(instance(t, "default", "clone", "office 02:00:00:00:00:01")),
		`VirtualMachineInstance default/clone: interface "i0": its MAC 02:00:00:00:00:01 is in use by VM "v"`)
	c.refused(c.delete(first))
	if got := c.ports("clone"); !strings.HasPrefix(got, "office 02:00:00:00:00:01") {
		t.Errorf("ports of the clone: %s", got)
	}
}

func TestTheSecondVMWithAnAddressGetsItOnlyAfterTheFirst(t *testing.T) {
	c := withNetworks(t)
	c.refused(c.apply(recorded(t, "vm.yaml")...))
	second := strings.NewReplacer("vm1", "vm2", "fa:16:3e:00:00:31", "fa:16:3e:00:00:32")
	c.refused(c.apply(one(t, second.Replace(file(t, "vm.yaml")))), `VirtualMachine default/vm2: interface "tenant-a-net": its address 10.10.0.31 is in use by VM "vm1", so the interface has no port`)
	c.wantPorts("vm2", "")
	c.refused(c.delete(recorded(t, "vm.yaml")...))
	c.wantPorts("vm2", "tenant-a fa:16:3e:00:00:32 10.10.0.31 nowhere")
}

func TestInterfacesInOtherNetworksHaveNoPort(t *testing.T) {
	c := withNetworks(t)
	c.refused(c.apply(instance(t, "default", "v", "sriov 02:00:00:00:00:01")))
	c.refused(c.apply(instance(t, "default", "w", "absent 02:00:00:00:00:02", "other/office 02:00:00:00:00:03")),
		"NetworkAttachmentDefinition default/absent does not exist", "NetworkAttachmentDefinition other/office does not exist")
	c.has(model.KindPort)
}

func TestPortsWaitForTheirNetworkAndOutliveIt(t *testing.T) {
	c := newCluster(t)
	networks := recorded(t, "networks.yaml")
	c.refused(c.apply(instance(t, "default", "v", "office 02:00:00:00:00:01")), "default/office does not exist")
	c.has(model.KindPort)
	c.refused(c.apply(networks...))
	c.has(model.KindPort, "02:00:00:00:00:01")
	c.refused(c.delete(networks...), "default/office was deleted, so the VM has no network")
	c.has(model.KindPort, "02:00:00:00:00:01")
}

func TestAPortIsThereAlsoIfNoAddressIsFree(t *testing.T) {
	c := newCluster(t)
	const definition = `
kind: NetworkAttachmentDefinition
metadata:
  name: small
  namespace: default
  annotations: {network-config: '{"type":"FLAT","mtu":1500,"gatewayIp":"10.0.0.1","cidr":"10.0.0.0/24","ipPool":{"start":"10.0.0.2","end":"10.0.0.%d"}}'}
`
	c.apply(one(t, fmt.Sprintf(definition, 2)))
	c.refused(c.apply(instance(t, "default", "v", "small 02:00:00:00:00:01", "small 02:00:00:00:00:02")), "all addresses of its ipPool")
	c.wantPorts("v", "small 02:00:00:00:00:01 10.0.0.2 nowhere, small 02:00:00:00:00:02 invalid IP nowhere")
	c.refused(c.apply(one(t, fmt.Sprintf(definition, 3))))
	c.wantPorts("v", "small 02:00:00:00:00:01 10.0.0.2 nowhere, small 02:00:00:00:00:02 10.0.0.3 nowhere")
}

func TestAPortOfRESTStaysAsItIs(t *testing.T) {
	c := withNetworks(t)
	c.byREST(&model.Port{VMName: "v", NetworkID: "external", MAC: model.MAC{2, 0, 0, 0, 0, 1}})
	c.refused(c.apply(instance(t, "default", "v", "office 02:00:00:00:00:01")), "written by REST")
	c.wantPorts("v", "external 02:00:00:00:00:01 invalid IP nowhere")
}

func TestAChangedAddressTakesEffectAtTheNextStart(t *testing.T) {
	at := func(k *source.Kind, ip string) *source.Object {
		if ip == "" {
			return annotated(t, k, "default", "")
		}
		return annotated(t, k, "default", `[{"network":"n","ipAddress":"`+ip+`"}]`)
	}
	const port = "n " + annotatedMAC + " %s nowhere"
	for _, first := range []string{"10.0.0.50", ""} {
		c := newCluster(t)
		c.refused(c.apply(networkWith(t, ""), at(source.Machines, first), at(source.Instances, first)))
		old := c.db.Snapshot().PortByKey(annotatedMAC).IP
		c.refused(c.apply(at(source.Machines, "10.0.0.51")), "ipAddress 10.0.0.51 takes effect at the VM's next start; the running instance keeps "+old.String())
		c.wantPorts("v", fmt.Sprintf(port, old))
		c.refused(c.apply(at(source.Instances, "10.0.0.51"))) // a restart whose stop the mirror did not see
		c.wantPorts("v", fmt.Sprintf(port, "10.0.0.51"))
		c.refused(c.apply(at(source.Machines, "10.0.0.52")), "next start")
		c.refused(c.delete(at(source.Instances, "10.0.0.51")))
		c.wantPorts("v", fmt.Sprintf(port, "10.0.0.52"))
		// An earlier release applied the change at once; the address must not change back.
		c.refused(c.apply(at(source.Instances, "10.0.0.51")))
		c.wantPorts("v", fmt.Sprintf(port, "10.0.0.52"))
	}
}

func TestAChangeToAnotherVMsAddressIsReportedBeforeTheRestart(t *testing.T) {
	at := func(k *source.Kind, ip string) *source.Object {
		return annotated(t, k, "default", `[{"network":"n","ipAddress":"`+ip+`"}]`)
	}
	c := newCluster(t)
	other := one(t, instanceYAML("other", "n", nthMAC(7), true, `namespace: default, annotations: {interfaces: '[{"network":"n","ipAddress":"10.0.0.51"}]'}`))
	c.refused(c.apply(networkWith(t, ""), at(source.Machines, "10.0.0.50"), at(source.Instances, "10.0.0.50"), other))
	c.refused(c.apply(at(source.Machines, "10.0.0.51")), "ipAddress 10.0.0.51 is in use by another VM")
}
