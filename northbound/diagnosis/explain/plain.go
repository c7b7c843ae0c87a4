package explain

import (
	"cmp"
	"fmt"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis/vmname"
	"kvnet/southbound/flow"
	"kvnet/southbound/trace"
)

// plainEtherType is reserved for experiments. It stands for any protocol, because a plain network reads none.
const plainEtherType = 0x88b5

func namesPlainPort(db state.Snapshot, name string) bool {
	ports := vmname.Ports(db, name)
	return len(ports) == 1 && db.Network(ports[0].NetworkID).IsPlain()
}

// tracePlain follows a frame between the MACs of two ports of a plain network, and one back.
func (f *fabric) tracePlain(q api.TraceQuery) (api.Trace, error) {
	from, fromErr := f.plainEnd("from", q.From)
	to, toErr := f.plainEnd("to", q.To)
	switch err := cmp.Or(fromErr, toErr); {
	case err != nil:
		return api.Trace{}, err
	case from.MAC == to.MAC:
		return api.Trace{}, invalid("to: %s is the sender's own port", to.MAC)
	case q.Live:
		return api.Trace{}, invalid("live: in a plain network kvnet knows no address that would respond; use kvnet capture")
	}
	if from.NetworkID == to.NetworkID {
		f.assumeLearned(from, to) // A bridge gets its rules when it is first used, so this comes before all else.
	}
	if why := f.whyUndeliverable(from, to); why != "" {
		l := f.frameBetween(from, to)
		l.stuck = why
		request := f.way(l, l.packet)
		request.End = "not delivered: " + why
		return api.Trace{Request: request, Plain: true}, nil
	}
	x := exchange{f.sendFrame(from, to)}
	out := api.Trace{Request: f.way(x[0], x[0].packet), Plain: true}
	if x.works() {
		x = append(x, f.sendFrame(to, from))
		out.Answer = new(f.way(x[1], x[0].packet))
	}
	out.Works = x.works()
	f.note("Network %s is plain, so all protocols and VLANs take this path. The trace assumes that the switches have learned both MACs at their ports; "+
		"kvnet describe network lists what they have learned.", from.NetworkID)
	f.note("Frames for a group or an unknown MAC are flooded instead. A port may flood %d a second, and as many control frames, such as ARP.", model.MaxFloodRate)
	f.noteTrouble(x)
	out.Notes = f.notes
	out.Unreachable = f.unreachableNodes(x)
	return out, nil
}

func (f *fabric) plainEnd(field, name string) (*model.Port, error) {
	ports := vmname.Ports(f.DB, name)
	if len(ports) == 0 {
		return nil, invalid("%s: %q is not a VM or the MAC of a port. The other end is in a plain network, where kvnet knows no addresses", field, model.Shown(name))
	}
	return vmname.One(field, name, ports)
}

// assumeLearned gives each bridge the rules that it learns when the ports send from their own MACs.
func (f *fabric) assumeLearned(ports ...*model.Port) {
	db := f.DB.View
	addDesired := f.rules
	f.rules = func(b *trace.Bridge) {
		addDesired(b)
		for _, p := range ports {
			worker := handlers.PlaceOf(db, p).Worker
			entry := handlers.LearnedMAC{MAC: p.MAC, Location: handlers.LocationRemote}
			switch isLocal := worker == b.Node; {
			case b.Name == model.BridgeTunnel && isLocal:
				continue
			case b.Name == model.BridgeTunnel:
				entry.Location = handlers.AddressBits(handlers.DataAddress(db, worker))
			case isLocal:
				entry.Location = handlers.PlainLocationOf(db, p, worker)
			}
			segment := handlers.TunnelSegment(handlers.TunnelOf(db, p.NetworkID).Segment)
			b.Rules = append(b.Rules, trace.Rule{Rule: entry.Rule(segment), Owner: learned})
		}
	}
}

// frameBetween returns a leg that has not started.
func (f *fabric) frameBetween(from, to *model.Port) leg {
	p := trace.Packet{EthSrc: from.MAC, EthDst: to.MAC, EtherType: plainEtherType}
	return leg{sender: machine{port: from, network: f.DB.Network(from.NetworkID)}, packet: p, path: trace.Path{Packet: p}}
}

func (f *fabric) sendFrame(from, to *model.Port) leg {
	l := f.frameBetween(from, to)
	start := f.plugOf(from)
	l.path = f.nearest(trace.New(f).Trace(start.bridge, start.port, l.packet))
	return l
}

// whyUndeliverable says why no frame passes between two ports, or returns "".
func (f *fabric) whyUndeliverable(from, to *model.Port) string {
	if from.NetworkID != to.NetworkID {
		return fmt.Sprintf("%s is in network %s, and %s in %s. No frame enters or leaves a plain network", vmName(to), to.NetworkID, vmName(from), from.NetworkID)
	}
	return cmp.Or(f.whyCutOff(from), f.whyCutOff(to))
}

// whyCutOff says why a port of a plain network neither sends nor receives, or returns "".
func (f *fabric) whyCutOff(p *model.Port) string {
	policy := f.DB.QuarantinedBy(p)
	switch {
	case policy == "":
		return f.plugTrouble(p.MAC)
	case f.DB.FirewallPolicy(policy) == nil:
		return fmt.Sprintf("firewall policy %s of %s is missing, so the port passes nothing", policy, vmName(p))
	}
	return fmt.Sprintf("firewall policy %s quarantines %s, so it sends and receives nothing in a plain network", policy, vmName(p))
}

// plainStep says what a rule of a plain network does, if its actions do not show that.
func plainStep(s trace.Step) (text string, minor bool) {
	if s.Packet.EtherType != plainEtherType {
		return "", false
	}
	switch s.Table {
	case flow.TablePortSecurity:
		return "allows any frame, because the network is plain", false
	case flow.TableArrival:
		return "takes it from the tunnel, because a worker sent it", true
	case flow.TablePlainMACs:
		return "finds where the MAC is", true
	case flow.TablePlainLearn:
		return "remembers where the source MAC is", true
	}
	return "", false
}
