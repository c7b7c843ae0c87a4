package kubernetes

import (
	"fmt"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
)

const annotatedMAC = "02:00:00:00:00:01"

// annotated is a VirtualMachine or an instance v with one interface in network default/n.
func annotated(t *testing.T, k *source.Kind, namespace, interfaces string) *source.Object {
	annotations := fmt.Sprintf(`annotations: {interfaces: '%s'}`, interfaces)
	spec := `{domain: {devices: {interfaces: [{name: i, macAddress: "` + annotatedMAC + `"}]}}, networks: [{name: i, multus: {networkName: default/n}}]}`
	if k == source.Machines {
		return one(t, fmt.Sprintf("kind: %s\nmetadata: {name: v, namespace: %s}\nspec: {template: {metadata: {%s}, spec: %s}}", k.Name, namespace, annotations, spec))
	}
	return one(t, fmt.Sprintf("kind: %s\nmetadata: {name: v, namespace: %s, %s}\nspec: %s", k.Name, namespace, annotations, spec))
}

func allowing(t *testing.T, namespace, list string) *source.Object {
	return annotated(t, source.Machines, namespace, `[{"network":"n","allowedAddresses":`+list+`}]`)
}

func (c *cluster) wantAllowed(want string) {
	c.t.Helper()
	p := c.db.Snapshot().PortByKey(annotatedMAC)
	if p == nil || !p.IP.IsValid() || fmt.Sprint(p.AllowedAddresses) != want {
		c.t.Errorf("port %+v, want one with an address and the allowed addresses %s", p, want)
	}
}

func TestAVMInTheNamespaceOfItsNetworkGetsItsAllowedAddresses(t *testing.T) {
	c := newCluster(t)
	c.refused(c.apply(networkWith(t, ""), allowing(t, "default", `["10.0.0.100","10.77.0.0/24","10.0.0.100/32"]`)))
	c.wantAllowed("[10.0.0.100/32 10.77.0.0/24]")
	c.refused(c.apply(annotated(t, source.Instances, "default", ""), allowing(t, "default", `["10.0.0.101"]`)))
	c.wantAllowed("[10.0.0.101/32]") // also while it runs
	c.refused(c.apply(allowing(t, "default", `[]`)))
	c.wantAllowed("[]")
}

func TestABadAllowedAddressIsReportedAndLeftOut(t *testing.T) {
	c := newCluster(t)
	c.apply(networkWith(t, ""))
	for _, x := range []struct{ list, complaint, allowed string }{
		{`["10.0.0.100","x"]`, `[0].allowedAddresses[1] "x" is neither an IP address nor a prefix`, "[10.0.0.100/32]"},
		{`[7]`, `[0].allowedAddresses[0] "7" is neither`, "[]"},
		{`["10.0.0.100/24"]`, "[0].allowedAddresses[0] 10.0.0.100/24 has host bits set", "[]"},
		{`"10.0.0.100"`, "[0].allowedAddresses is not a list", "[]"},
	} {
		vm := allowing(t, "default", x.list)
		if got := vm.Complaint(); !strings.Contains(got, "annotation interfaces: "+x.complaint) {
			t.Errorf("%s: complaint %q, want %q", x.list, got, x.complaint)
		}
		c.refused(c.apply(vm))
		c.wantAllowed(x.allowed)
	}
}

func TestAVMOfAnotherNamespaceGetsOnlyGrantedAddresses(t *testing.T) {
	c := newCluster(t)
	vm := allowing(t, "guest", `["10.0.0.100","10.77.0.0/24","10.0.0.96/27"]`)
	for _, x := range []struct {
		grant, allowed string
		refused        int
	}{
		{`null`, "[]", 3},
		{`["10.0.0.96/28"]`, "[10.0.0.100/32]", 2}, // the /27 only overlaps
		{`["10.0.0.0/8"]`, "[10.0.0.100/32 10.77.0.0/24 10.0.0.96/27]", 0},
		{`["10.77.0.0/24","10.0.0.101"]`, "[10.77.0.0/24]", 2},
		{`["typo"]`, "[10.77.0.0/24]", 2}, // the definition is invalid, so nothing changes
		{`[]`, "[]", 3},
	} {
		c.apply(networkWith(t, `,"grantedAddresses":`+x.grant), vm)
		c.wantAllowed(x.allowed)
		events := source.Findings(c.reconcile(t.Context(), subject{model.KindPort, "guest/v"}))
		if len(events) != x.refused {
			t.Errorf("grant %s: refusals %v, want %d", x.grant, events, x.refused)
		}
		for _, e := range events {
			if !strings.Contains(e.Error(), "is refused: it is not within the grantedAddresses of network n") {
				t.Errorf("grant %s: %v", x.grant, e)
			}
		}
	}
}

func TestAnInvalidVMDoesNotKeepARevokedGrant(t *testing.T) {
	for _, broken := range []string{`{`, `[{"network":"n","ipAddress":"x","allowedAddresses":["10.0.0.100"]}]`} {
		c := newCluster(t)
		c.refused(c.apply(networkWith(t, `,"grantedAddresses":["10.0.0.100"]`), allowing(t, "guest", `["10.0.0.100"]`)))
		c.apply(annotated(t, source.Machines, "guest", broken))
		c.wantAllowed("[10.0.0.100/32]")
		c.apply(networkWith(t, ""))
		c.wantAllowed("[]")
	}
}

func TestAChangedGrantReachesThePortsOfOtherNamespaces(t *testing.T) {
	l := newTeamLab(t)
	l.set(allowing(t, "guest", `["10.0.0.100"]`))
	for _, step := range [][2]string{{"[]", "[]"}, {`["10.0.0.100"]`, "[10.0.0.100/32]"}, {"7", "[10.0.0.100/32]"}, {"[]", "[]"}} {
		l.set(networkWith(t, `,"grantedAddresses":`+step[0]))
		l.drain()
		l.wantAllowed(step[1])
	}
}

// A VM that requests a taken MAC keeps its stored port.
func TestAVMWhoseRequestIsRefusedDoesNotKeepARevokedGrant(t *testing.T) {
	const takenMAC = "02:00:00:00:00:02"
	vm := func(name, mac string) *source.Object {
		return one(t, fmt.Sprintf(`
kind: VirtualMachine
metadata: {name: %s, namespace: guest}
spec:
  template:
    metadata: {annotations: {interfaces: '[{"network":"n","allowedAddresses":["10.0.0.100"]}]'}}
    spec: {domain: {devices: {interfaces: [{name: i, macAddress: %q}]}}, networks: [{name: i, multus: {networkName: default/n}}]}
`, name, mac))
	}
	c := newCluster(t)
	c.refused(c.apply(networkWith(t, `,"grantedAddresses":["10.0.0.100"]`), vm("v", annotatedMAC), vm("other", takenMAC)))
	c.apply(vm("v", takenMAC))
	c.wantAllowed("[10.0.0.100/32]")
	c.apply(networkWith(t, ""))
	c.wantAllowed("[]")
}
