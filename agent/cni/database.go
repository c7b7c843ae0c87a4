package cni

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/containernetworking/cni/pkg/types"

	"kvnet/model"
	"kvnet/southbound/externalids"
	"kvnet/southbound/ovsdb"
)

// Tables of OVSDB.
const (
	tableRoot       = "Open_vSwitch"
	tableBridge     = "Bridge"
	tablePort       = "Port"
	tableInterface  = "Interface"
	tableController = "Controller"
)

// deadVLAN is the only VLAN of the plugin's switch ports. IEEE 802.1Q reserves it, so no network has it.
// kvnet's rules ignore a port's VLANs; this keeps the NORMAL action of a learning br-int from forwarding
// for an interface that the server has not seen yet.
const deadVLAN = 4095

// database is a session with the host's OVSDB.
type database struct {
	session   *ovsdb.Session
	replica   *ovsdb.Replica
	hasSlot   bool // see takeWaitingSlot
	firstSlot int
}

// switchPort is a port that the plugin has created.
type switchPort struct {
	attachment
	row  ovsdb.UUID
	name string
	// number is the OpenFlow port number: 0 until ovs-vswitchd has seen the port, -1 if it has failed.
	number  int64
	failure string
	// macResponse and macRefusal are empty until the leader has responded with one of them.
	macResponse  string
	macRefusal   string
	macRequested bool
	// ipResponse is the same for the addresses of a pod.
	ipResponse string
	// isIngress tells the attachment's second port, by which its pod forwards to the VM.
	isIngress bool
}

func connect(ctx context.Context, remote string) (*database, error) {
	socket, err := hostSocket(remote)
	if err != nil {
		return nil, err
	}
	s, err := ovsdb.DialUnix(ctx, socket)
	if err != nil {
		return nil, errorf(types.ErrTryAgainLater, "%v: is Open vSwitch running on this node?", err)
	}
	replica, err := s.Monitor(ctx, map[string][]string{
		tableRoot:      {"external_ids"},
		tableBridge:    {"name", "datapath_type", "external_ids", "controller"},
		tablePort:      {"interfaces"},
		tableInterface: {"name", "external_ids", "ofport", "error"},
		// status changes with each refresh, also if a server has returned to the same role since the last.
		tableController: {"target", "is_connected", "role", "status", "external_ids"},
	})
	if err != nil {
		s.Close()
		return nil, errorf(types.ErrTryAgainLater, "%v", err)
	}
	return &database{session: s, replica: replica}, nil
}

func (d *database) close() { d.session.Close() }

// integrationBridge returns br-int if it is that of a worker. Any other does not drop the frames of
// unbound interfaces.
func (d *database) integrationBridge() (*ovsdb.Record, error) {
	for b := range d.replica.Tables().All(tableBridge) {
		if ovsdb.Atom[string](b, "name") != model.BridgeIntegration {
			continue
		}
		kind, managed := b.Key("external_ids", externalids.NodeType)
		switch node := (model.Node{Type: model.NodeType(kind)}); {
		case !managed:
			return nil, errorf(types.ErrTryAgainLater, "no kvnet server manages br-int of this node: see kvnet describe node")
		case node.IsDedicatedGateway():
			return nil, errorf(types.ErrTryAgainLater, "this node is a dedicated gateway, and VMs run only on workers: set runVMs for it, or taint it")
		case !node.RunsVMs():
			return nil, errorf(types.ErrTryAgainLater, "this node is of type %s, and VMs run only on workers", kind)
		}
		return b, nil
	}
	return nil, errorf(types.ErrTryAgainLater, "this node has no br-int: see kvnet describe node")
}

// ports returns the switch ports that the plugin has created for a configuration.
func (d *database) ports(configuration string) []switchPort {
	return d.portsWith(externalids.Configuration, configuration)
}

// portsWith returns those of any configuration that have a value in external_ids.
func (d *database) portsWith(key, value string) (out []switchPort) {
	tables := d.replica.Tables()
	for p := range tables.All(tablePort) {
		i := tables.Get(tableInterface, ovsdb.Atom[ovsdb.UUID](p, "interfaces"))
		if i == nil {
			continue
		}
		if found, ok := i.Key("external_ids", key); !ok || found != value {
			continue
		}
		port := switchPort{row: p.ID, name: ovsdb.Atom[string](i, "name"), number: ovsdb.Atom[int64](i, "ofport"), failure: ovsdb.Atom[string](i, "error")}
		port.configuration, _ = i.Key("external_ids", externalids.Configuration)
		port.ipResponse, _ = i.Key("external_ids", externalids.IPResponse)
		port.containerID, _ = i.Key("external_ids", externalids.ContainerID)
		port.ifName, _ = i.Key("external_ids", externalids.IfName)
		port.macResponse, _ = i.Key("external_ids", externalids.MACResponse)
		port.macRefusal, _ = i.Key("external_ids", externalids.MACRefusal)
		port.macRequested = i.HasExternalID(externalids.MACRequest)
		port.isIngress = i.HasExternalID(externalids.ClusterIngressOf)
		out = append(out, port)
	}
	return out
}

func (d *database) port(a attachment) (switchPort, bool) {
	for _, p := range d.ports(a.configuration) {
		if p.attachment == a && !p.isIngress {
			return p, true
		}
	}
	return switchPort{}, false
}

// addPorts adds the host's ends of the veth pairs to a bridge, in one transaction. mac is that of the container's interface.
func (d *database) addPorts(ctx context.Context, bridge ovsdb.UUID, r *request, mac net.HardwareAddr, ingress bool) error {
	ops := []ovsdb.Operation{ovsdb.WaitForAny(tableBridge, ovsdb.IsRow(bridge))}
	ids := r.externalIDs()
	ids[externalids.InterfaceID] = r.containerID + "/" + r.ifName
	ids[externalids.AttachedMAC] = mac.String()
	if r.pod != (pod{}) {
		ids[externalids.InterfaceID] = r.pod.namespace + "/" + r.pod.name + "/" + r.ifName
		ids[externalids.PodUID] = r.pod.uid
	}
	// Also with a MAC of its own: a port is bound by its pod, so KubeVirt must not migrate a VM to one that the leader does not know.
	if r.isLauncher && d.leaderAssignsMACs() {
		ids[externalids.MACRequest] = "true"
	}
	if r.needsAddresses {
		ids[externalids.IPRequest] = "true"
	}
	if ingress {
		name := r.ingress().hostName()
		ids[externalids.ClusterIngress] = name
		second := r.externalIDs()
		second[externalids.ClusterIngressOf] = r.hostName()
		ops = append(ops, insertPort(bridge, name, second)...)
	}
	if _, err := d.session.Transact(ctx, append(ops, insertPort(bridge, r.hostName(), ids)...)...); err != nil {
		return fmt.Errorf("add port %s to br-int: %w", r.hostName(), err)
	}
	return nil
}

func (a attachment) externalIDs() map[string]string {
	return map[string]string{externalids.Configuration: a.configuration, externalids.ContainerID: a.containerID, externalids.IfName: a.ifName}
}

func insertPort(bridge ovsdb.UUID, name string, ids map[string]string) []ovsdb.Operation {
	intf, port := "intf_"+name, "port_"+name
	return []ovsdb.Operation{
		ovsdb.Insert(tableInterface, intf, ovsdb.Row{"name": ovsdb.Of(name), "external_ids": ovsdb.StringMap(ids)}),
		ovsdb.Insert(tablePort, port, ovsdb.Row{
			"name": ovsdb.Of(name), "interfaces": ovsdb.Of(ovsdb.Named(intf)), "vlan_mode": ovsdb.Of("trunk"), "trunks": ovsdb.Of(deadVLAN),
			"external_ids": ovsdb.Map{externalids.Configuration: ids[externalids.Configuration]},
		}),
		ovsdb.Mutate(tableBridge, []ovsdb.Mutation{{Column: "ports", Mutator: "insert", Value: ovsdb.Of(ovsdb.Named(port))}}, ovsdb.IsRow(bridge)),
	}
}

// setExternalID sets a key of an attachment's Interface row.
func (d *database) setExternalID(ctx context.Context, a attachment, key, value string) error {
	_, err := d.session.Transact(ctx, ovsdb.Mutate(tableInterface, []ovsdb.Mutation{
		{Column: "external_ids", Mutator: "delete", Value: ovsdb.Of(key)},
		{Column: "external_ids", Mutator: "insert", Value: ovsdb.Map{key: value}},
	}, ovsdb.Condition{Column: "name", Function: "==", Value: ovsdb.Of(a.hostName())}))
	return err
}

// waitAttached waits until ovs-vswitchd has opened the port of an attachment.
func (d *database) waitAttached(ctx context.Context, a attachment) error {
	slotAt := time.Now().Add(switchGrace)
	missing := errorf(types.ErrTryAgainLater, "ovs-vswitchd has not opened port %s in time: is it running?", a.hostName())
	for {
		switch p, found := d.port(a); {
		case !found:
			return fmt.Errorf("port %s was removed from br-int", a.hostName())
		case p.number > 0:
			return nil
		case p.number < 0:
			return fmt.Errorf("ovs-vswitchd cannot open port %s: %s", p.name, p.failure)
		}
		if err := d.awaitChange(ctx, slotAt, missing); err != nil {
			return err
		}
	}
}

// removePorts removes switch ports from their bridge.
func (d *database) removePorts(ctx context.Context, ports ...switchPort) error {
	var ops []ovsdb.Operation
	for _, p := range ports {
		row := ovsdb.Of(p.row)
		ops = append(ops, ovsdb.Mutate(tableBridge, []ovsdb.Mutation{{Column: "ports", Mutator: "delete", Value: row}},
			ovsdb.Condition{Column: "ports", Function: "includes", Value: row}))
	}
	if len(ops) == 0 {
		return nil
	}
	if _, err := d.session.Transact(ctx, ops...); err != nil {
		return errorf(types.ErrTryAgainLater, "remove port %s: %v", ports[0].name, err)
	}
	return nil
}
