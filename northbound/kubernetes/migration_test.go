package kubernetes

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/northbound/kubernetes/internal/source"
)

// webWith is webIn with the MAC macOf(1) and a status.
func webWith(t *testing.T, namespace, network, status string) *source.Object {
	return one(t, webText(namespace, network, 1, "")+"status: {"+status+"}")
}

// withStatus returns the next version of an instance of webWith that is in the cluster.
func withStatus(t *testing.T, o *source.Object, status string) *source.Object {
	text := webText(o.Namespace, o.VM.Interfaces[0].Definition(), 1, "") + "status: {" + status + "}"
	return one(t, strings.Replace(text, "name: web,", fmt.Sprintf("name: web, uid: %q,", o.UID), 1))
}

func TestAMigrationBetweenNamespacesHandsThePortOver(t *testing.T) {
	const onW1, onW2 = "nodeName: w1, activePods: {source: w1}", "activePods: {target: w2}"
	for name, seen := range map[string]bool{"while a leader watches": true, "while none does": false} {
		t.Run(name, func(t *testing.T) {
			c := withNetworks(t)
			sender, receiver := webWith(t, "blue", "default/office", onW1), webWith(t, "green", "default/office", onW2)
			c.refused(c.apply(machine(sender), sender))
			ip := c.db.Snapshot().PortByKey(macOf(1)).IP
			c.refused(c.apply(receiver), `is in use by VM "blue/web"`)
			state := func(more string) string {
				return fmt.Sprintf(", migrationState: {targetNode: w2, targetState: {virtualMachineInstanceUID: %q}%s}", receiver.UID, more)
			}
			if seen {
				c.refused(c.apply(withStatus(t, sender, onW1+state(""))))
				p := c.db.Snapshot().PortByKey(macOf(1))
				if p.Origin.Namespace != "blue" || !slices.Contains(p.InterfaceIDs, "target/"+defaults.HashedInterfaceName("i")) {
					t.Errorf("during the migration: %+v", p)
				}
				c.refused(c.apply(withStatus(t, receiver, onW2+state(", targetNodeDomainReadyTimestamp: now"))))
				c.wantPorts("web", fmt.Sprintf("office %s %s w2", macOf(1), ip))
			}
			c.delete(sender)
			c.apply(withStatus(t, receiver, "nodeName: w2, "+onW2+state(", completed: true")))
			c.wantPorts("web", fmt.Sprintf("office %s %s w2", macOf(1), ip))
			if p := c.db.Snapshot().PortByKey(macOf(1)); p.Origin.Namespace != "green" {
				t.Errorf("after the migration: %+v", p)
			}
		})
	}
}

func TestAReceiverCannotClaimThePortOfAnotherTeam(t *testing.T) {
	c := newCluster(t)
	c.inputs.Legacy = source.LegacyNamespaces{"blue"}
	sender, receiver := webWith(t, "blue", "app", ""), webWith(t, "green", "blue/app", "")
	c.apply(appIn(t, "blue", 1, `,"sharedWith":["*"]`), machine(sender), sender)
	c.apply(receiver)
	c.delete(sender)
	c.refused(c.apply(withStatus(t, receiver, fmt.Sprintf("migrationState: {completed: true, targetState: {virtualMachineInstanceUID: %q}}", receiver.UID))), "in use by a VM in another namespace")
	if p := c.db.Snapshot().PortByKey(macOf(1)); p.Origin.Namespace != "blue" {
		t.Errorf("port %+v", p)
	}
}

func TestAChangedNetworkNameTakesEffectOnTheMigrationTarget(t *testing.T) {
	c := withNetworks(t)
	const both = "nodeName: w1, activePods: {source: w1, target: w2}, migrationState: {targetNode: w2"
	c.refused(c.apply(webWith(t, "default", "office", "nodeName: w1, activePods: {source: w1}")))
	before := c.ports("web")
	for _, status := range []string{"nodeName: w1, activePods: {source: w1}", both + "}", both + ", targetNodeDomainReadyTimestamp: now, failed: true, completed: true}"} {
		c.refused(c.apply(webWith(t, "default", "tenant-a", status)), "networkName default/tenant-a takes effect when the VM migrates or restarts")
		c.wantPorts("web", before)
	}
	c.refused(c.apply(webWith(t, "default", "tenant-a", both+", targetNodeDomainReadyTimestamp: now}")))
	if got := c.ports("web"); !strings.HasPrefix(got, "tenant-a "+macOf(1)+" 10.10.0.") || !strings.HasSuffix(got, "w2") {
		t.Errorf("ports %s", got)
	}
	c.has(model.KindPort, macOf(1))
}
