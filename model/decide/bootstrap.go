package decide

import (
	"fmt"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/model/state"
)

// bootstrap is how far the bootstrap of a node has come.
type bootstrap struct {
	host *model.Host // nil: nothing is known of the node's database
	// basic: br-int and br-tun are connected. connected: all bridges are that must be.
	basic, connected bool
	// lost: a bridge is disconnected, and not just unknown yet.
	lost bool
	// coreLost is lost without the physical bridges.
	coreLost bool
	// unmade: kvnet makes the bridges, and they are not as they are wanted yet.
	unmade bool
	// missing and down are sentences about bridges that are not connected, and about a
	// gateway's interfaces that are down.
	missing, down []string
	// workerDown is the same as down of another node. It does not change the state.
	workerDown []string
}

func look(db state.Snapshot, n *model.Node, graceOver bool) bootstrap {
	b := bootstrap{host: db.Host(n.Hostname), basic: true, connected: true}
	var disconnected []string
	for i, r := range requiredBridges(n) {
		sw := db.Switch(r.dpid)
		switch {
		case r.dpid == 0:
			b.missing = append(b.missing, fmt.Sprintf("%s %q is not the id of an OpenFlow switch", r.field, model.Shown(string(r.id))))
			b.lost = true
		case sw == nil || !sw.Connected:
			disconnected = append(disconnected, model.Shown(r.name))
			b.lost = b.lost || sw != nil || graceOver
		default:
			continue
		}
		if !r.physical { // those come last
			b.coreLost = b.lost
		}
		b.connected = false
		b.basic = b.basic && i > 1
	}
	if len(disconnected) > 0 {
		b.missing = append(b.missing, "no OpenFlow connection from "+strings.Join(disconnected, ", "))
	}
	for _, p := range n.PhysIntfs {
		if n.IsGateway() {
			if Carrier(db.View, n, p) == ConditionFailed {
				b.down = append(b.down, uplinkDown(p))
			}
		} else if i := db.Interface(n.Hostname, p.Intf); i != nil && !i.Up && i.Bridge != "" { // else a fault says why
			b.workerDown = append(b.workerDown, uplinkDown(p))
		}
	}
	if h := b.host; h != nil && h.Managed {
		b.unmade = !h.Settled || len(h.Faults) > 0 || h.InitRequest != n.InitRequest
	}
	return b
}

func uplinkDown(p model.PhysicalIntf) string {
	return fmt.Sprintf("interface %s to physical network %s is down", p.Intf, model.Shown(p.Network))
}

// advance sets the state that follows on the stored one, and whether the node is degraded.
func (b bootstrap) advance(st *model.NodeStatus) {
	operable, lost := st.Operable(), b.lost
	if st.State == model.NodeInit || st.State == model.NodeDeviceCreated {
		lost = b.coreLost // the bridge of a new uplink has yet to connect
	}
	if st.Degraded && lost {
		st.State = model.NodeIncomplete
	}
	st.State = b.next(st.State)
	st.Degraded = st.State != model.NodeComplete && (operable && !lost || b.connected && !b.unmade)
}

// next is the state that follows on another one.
func (b bootstrap) next(s model.NodeState) model.NodeState {
	switch {
	case s == model.NodeComplete && (b.lost || len(b.down) > 0):
		return model.NodeIncomplete
	case s == model.NodeComplete || s == model.NodeIncomplete && !b.ready():
		return s
	case b.ready():
		return model.NodeComplete
	case b.basic:
		return model.NodeDeviceCreated
	}
	return model.NodeInit
}

func (b bootstrap) ready() bool { return b.connected && len(b.down) == 0 && !b.unmade }

// reason says why a node isn't COMPLETE, or what is wrong with one that is.
func (b bootstrap) reason(s model.NodeState) string {
	h := b.host
	if h == nil {
		h = &model.Host{}
	}
	if s == model.NodeComplete {
		all := slices.Concat(h.Faults, b.workerDown, h.OtherFaults)
		if h.Reason != "" {
			all = append([]string{"kvnet doesn't manage the bridges: " + h.Reason}, all...)
		}
		return sentences(all)
	}
	// The first cause explains the others.
	switch {
	case h.Reason != "" && !b.connected:
		return h.Reason
	case len(h.Faults) > 0:
		return sentences(h.Faults)
	case len(b.down) > 0:
		return sentences(b.down)
	case len(b.missing) > 0:
		return sentences(b.missing)
	}
	return "the bridges are being made"
}

// maxSentences bounds what is stored of the reasons of a node.
const maxSentences = 8

func sentences(all []string) string {
	if more := len(all) - maxSentences; more > 0 {
		all = append(all[:maxSentences:maxSentences], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(all, "; ")
}
