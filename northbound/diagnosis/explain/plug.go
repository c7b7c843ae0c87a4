package explain

import (
	"fmt"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/northbound/diagnosis"
	"kvnet/southbound/flow"
	"kvnet/southbound/trace"
)

// plug is where the trace takes the VM of a port to be.
type plug struct {
	// bridge is nil if the VM is on no worker. Without trouble, it is then in the physical network.
	bridge *trace.Bridge
	port   trace.Port // without a name if kvnet doesn't know the bridge's interfaces
	// others are the unbound interfaces of the bridge that the VM may be on instead.
	others []trace.Port
	// guessed says that the VM may be on another interface or worker.
	guessed bool
	// assumed says that nothing ties the VM to port: it is only an unbound interface that fits.
	assumed bool
	// trouble says why no packet passes, and unbound why the interface that names the port is not bound to it.
	trouble, unbound string
}

// offWorkers reports whether the VM counts as a machine somewhere in the physical network.
func (x plug) offWorkers() bool { return x.bridge == nil && x.trouble == "" }

// at reports whether the VM is behind a port of a bridge.
func (x plug) at(b *trace.Bridge, port trace.Port) bool { return x.bridge == b && x.port == port }

// plugOf returns where the VM of a port is.
func (f *fabric) plugOf(p *model.Port) plug {
	attachments, missing := handlers.AllAttachments(f.DB.View, p)
	attachments = slices.DeleteFunc(attachments, func(a handlers.Attachment) bool { return a.Target })
	named := decide.InterfacesOf(f.DB, p)
	switch {
	case len(attachments) == 0 && missing != nil:
		return plug{trouble: fmt.Sprintf("the port of %s is not ready: it waits for %s", vmName(p), missing.Message)}
	case len(attachments) > 0 && attachments[0].Interface != "":
		a := attachments[0]
		x := plug{bridge: f.bridgeOf(a.Switch)}
		x.port, _ = x.bridge.Port(flow.NamedPort(a.Interface))
		if slices.ContainsFunc(named, func(i *model.Interface) bool { return i.Hostname == a.Worker && i.Name == a.Interface && !i.Up }) {
			x.trouble = fmt.Sprintf("interface %s of %s is down", a.Interface, vmName(p))
		}
		return x
	case len(named) > 0 && f.DB.Node(named[0].Hostname) != nil && f.DB.Network(p.NetworkID) != nil:
		return f.misplugged(p, named[0])
	case handlers.IsPlain(f.DB.View, p.NetworkID):
		return plug{trouble: fmt.Sprintf("the port of %s is bound to no interface of br-int, which it must be in a plain network", vmName(p))}
	case len(attachments) == 0 && f.needsNoRules(p):
		return plug{}
	case len(attachments) == 0 && !handlers.MayBeAnywhere(f.DB.View, p):
		return plug{trouble: unplaced(p)}
	}
	return f.assumed(p, attachments)
}

// needsNoRules reports whether a port of a provider network works without rules on a worker: ports are open,
// or its machine is behind a gateway.
func (f *fabric) needsNoRules(p *model.Port) bool {
	return handlers.TunnelOf(f.DB.View, p.NetworkID) == handlers.Tunnel{} && (!f.DB.Policy().Enforced() || handlers.PlaceOf(f.DB.View, p).Worker != "")
}

func unplaced(p *model.Port) string {
	return fmt.Sprintf("kvnet does not know where %s runs: no interface has its MAC %s as attached-mac, and its deviceId names no worker", vmName(p), p.MAC)
}

// misplugged is the plug of an unbound port on an interface that names it.
func (f *fabric) misplugged(p *model.Port, i *model.Interface) plug {
	n, node := f.DB.Network(p.NetworkID), f.DB.Node(i.Hostname)
	if missing := handlers.TunnelOf(f.DB.View, n.ID).Problem; missing != nil {
		return plug{trouble: fmt.Sprintf("the port of %s is not ready: it waits for %s", vmName(p), missing.Message)}
	}
	if !n.AttachesTo(i.Bridge) {
		return plug{trouble: fmt.Sprintf("interface %s of %s is plugged into %s, but network %s is on %s", i.Name, vmName(p), i.Bridge, n.ID, n.Bridge())}
	}
	x := plug{bridge: f.integration(node), unbound: fmt.Sprintf("interface %s is not bound to %s yet", i.Name, vmName(p))}
	if segment, _ := n.Segment(); i.Bridge != model.BridgeIntegration {
		x.bridge = f.tenant(node, segment)
	} else if !i.HasTagOf(n) {
		x.unbound = fmt.Sprintf("interface %s of %s has %s, but network %s has %s, so the port is not bound to it", i.Name, vmName(p), tagName(i.Tag), n.ID, tagName(n.VLAN()))
	}
	var listed bool
	if x.port, listed = x.bridge.Port(flow.NamedPort(i.Name)); !listed {
		x.trouble = x.unbound
	}
	return x
}

// assumed is the plug of a port that no interface names. The switch learns its interface from its frames. If
// the learned rules are not at hand, the trace takes the first that fits and that the sender is not on.
func (f *fabric) assumed(p *model.Port, attachments []handlers.Attachment) plug {
	anywhere := handlers.MayBeAnywhere(f.DB.View, p)
	if a, ok := f.blind(attachments); ok {
		return plug{bridge: f.bridgeOf(a.Switch), port: trace.Port{MAC: p.MAC, Tag: a.Segment.Tag()}, guessed: len(attachments) > 1}
	}
	var sender, first plug
	if f.sender != nil && f.sender.MAC != p.MAC {
		sender = f.plugOf(f.sender)
	}
	for _, a := range attachments {
		if first.bridge != nil && !f.readsSwitches {
			first.guessed = first.guessed || len(f.unboundFor(a)) > 0
			continue
		}
		for _, name := range f.unboundFor(a) {
			b := f.bridgeOf(a.Switch)
			switch port, _ := b.Port(flow.NamedPort(name)); {
			case slices.Contains(learnedOn(b, port), p.MAC):
				return plug{bridge: b, port: port}
			case sender.at(b, port):
			case first.bridge == nil:
				first = plug{bridge: b, port: port, assumed: true, guessed: len(learnedOn(b, port)) > 0}
			case first.bridge == b:
				first.guessed, first.others = true, append(first.others, port)
			default:
				first.guessed = true
			}
		}
	}
	if first.assumed {
		f.assumedPorts[bridgePort{first.bridge, first.port.Name}] = true
	}
	if first.bridge == nil && !anywhere {
		a := attachments[0]
		first.trouble = fmt.Sprintf("%s of %s has no interface for %s: none has its MAC %s as attached-mac, and no unbound one with %s is left",
			a.Name, a.Worker, vmName(p), p.MAC, tagName(a.Segment.Tag()))
	}
	return first
}

// blind returns the first attachment on a bridge whose interfaces kvnet doesn't know.
func (f *fabric) blind(attachments []handlers.Attachment) (handlers.Attachment, bool) {
	for _, a := range attachments {
		if a.Interface == "" && !handlers.InterfacesKnown(f.DB.View, a.Worker) {
			return a, true
		}
	}
	return handlers.Attachment{}, false
}

// unboundFor returns the names of the interfaces that an unbound port may be on.
func (f *fabric) unboundFor(a handlers.Attachment) (names []string) {
	for _, i := range handlers.UnboundInterfacesOf(f.DB.View, a.Switch) {
		if diagnosis.Fits(a, i) {
			names = append(names, i.Name)
		}
	}
	return names
}

// learnedOn returns the MACs that a bridge has learned on a port.
func learnedOn(b *trace.Bridge, port trace.Port) (macs []model.MAC) {
	toPort := func(a flow.Action) bool {
		o, ok := a.(flow.Output)
		return ok && o.Port == flow.NumberedPort(port.Number)
	}
	for _, r := range b.Rules {
		if r.Table == flow.TableLearned && slices.ContainsFunc(r.Actions, toPort) {
			macs = append(macs, r.Match.EthDst)
		}
	}
	return macs
}

// isAssumed reports whether the trace has only picked an interface for a VM. Its name could be another VM's, so no text shows it.
func (f *fabric) isAssumed(b *trace.Bridge, p trace.Port) bool {
	return f.assumedPorts[bridgePort{b, p.Name}] || p.Name == "" && p.Number == 0
}

// interfaceName names the interface of a VM in a sentence.
func (f *fabric) interfaceName(b *trace.Bridge, p trace.Port) string {
	if f.isAssumed(b, p) {
		return "the VM's interface"
	}
	return "interface " + portName(p)
}
