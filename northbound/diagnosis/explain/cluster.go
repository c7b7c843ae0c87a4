package explain

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/istio"
	"kvnet/model/state"
	"kvnet/northbound/diagnosis/vmname"
	"kvnet/southbound/flow"
	"kvnet/southbound/trace"
)

// cluster is the name of a sender that connects through an ordinary Service.
const cluster = "cluster"

// meansCluster reports whether the name of a sender stands for the pod of the receiver. The client may have put a namespace
// before it, and a VM of that name wins.
func meansCluster(db state.Snapshot, name string) bool {
	return path.Base(name) == cluster && len(vmname.Ports(db, name)) == 0
}

// resolveCluster completes a packet that the pod of a VM forwards to it.
func resolveCluster(db state.Snapshot, to string, p trace.Packet) (machine, trace.Packet, error) {
	ports := vmname.Ports(db, to)
	forwarded := slices.IndexFunc(ports, func(p *model.Port) bool {
		st := db.PortStatus(p)
		return st != nil && st.ClusterIngress != ""
	})
	if forwarded < 0 { // the trace says why that port gets nothing
		forwarded = slices.IndexFunc(ports, func(p *model.Port) bool {
			n := db.Network(p.NetworkID)
			return n != nil && n.ClusterIngress
		})
	}
	if forwarded >= 0 && vmname.OfOneVM(ports) {
		ports = ports[forwarded : forwarded+1]
	}
	if len(ports) == 0 || ports[0].IsPod() {
		return machine{}, p, invalid("to: %q is not a VM, which a trace from the %s needs", model.Shown(to), cluster)
	}
	port, err := vmname.One("to", to, ports)
	p.Src = model.ClusterIngressSource
	p.Dst = model.ClusterIngressTarget
	return machine{podOf: port}, p, err
}

// fromPod returns the hop from the pod of a VM to its bridge.
func (f *fabric) fromPod(vm *model.Port, p trace.Packet) trace.Hop {
	x, n, st := f.plugOf(vm), f.DB.Network(vm.NetworkID), f.DB.PortStatus(vm)
	switch {
	case n == nil || !n.ClusterIngress:
		return lost("network %s has no clusterIngress", vm.NetworkID)
	case p.Protocol != flow.ProtoTCP && p.Protocol != flow.ProtoUDP:
		return lost("the pod of %s forwards only TCP and UDP", vmName(vm))
	case p.Protocol == flow.ProtoTCP && istio.IsSidecarPort(p.DstPort):
		return lost("the pod of %s keeps TCP port %d for Istio's sidecar", vmName(vm), p.DstPort)
	case x.trouble != "":
		return lost("%s", x.trouble)
	case x.bridge == nil || st == nil || st.ClusterIngress == "":
		return lost("the pod of %s does not forward to this interface: it was started without clusterIngress, or another interface has that", vmName(vm))
	case !handlers.OwnAddress(f.DB.View, vm).IsValid():
		return lost("%s has no address from kvnet", vmName(vm))
	case !f.DB.Policy().Enforced():
		return lost("clusterIngress needs security groups, and --security-groups is false")
	}
	f.note("The trace begins in the pod of %s. It does not cover the Service and NetworkPolicies.", vmName(vm))
	p.EthSrc = model.ResponderMAC
	p.EthDst = model.ResponderMAC
	in, _ := x.bridge.Port(flow.NamedPort(st.ClusterIngress))
	return trace.Hop{Bridge: x.bridge, In: in, Packet: p}
}

// podBehind returns the port whose pod forwards to it through a switch port, or nil.
func (f *fabric) podBehind(b *trace.Bridge, port string) *model.Port {
	return f.pods[bridgePort{b, port}]
}

// whyNotFromCluster says why a bridge drops a packet from or to the address of the pods, or returns "".
func (f *fabric) whyNotFromCluster(l leg) string {
	p := l.path.Packet
	switch {
	case l.sender.podOf != nil:
		return fmt.Sprintf("no rule with cluster: true lets %s in (%s)", p.Service(), vmName(l.sender.podOf))
	case l.sender.network != nil && l.sender.network.ClusterIngress && model.ClusterIngressPrefix.Contains(p.Dst):
		return "a VM cannot open connections to its pod"
	}
	return ""
}

// noteForeignInterfaces says that the trace is not about all interfaces of a VM.
func (f *fabric) noteForeignInterfaces(p *model.Port) {
	if p.IsPod() {
		f.note("The trace covers only %s of %s. Its default route normally uses eth0, where no security group or firewall policy applies.", p.Origin.Part, vmName(p))
		f.note(`A pod gets its routes when it starts. It has those to peers and static routes only with the annotation kvnet.io/static-routes: "true".`)
	}
	if len(p.ForeignInterfaces) > 0 {
		f.note("%s also has an interface outside kvnet (%s). Its traffic there passes no security group, and is not traced.",
			vmName(p), strings.Join(p.ForeignInterfaces, ", "))
	}
}
