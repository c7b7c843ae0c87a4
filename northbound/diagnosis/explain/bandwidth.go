package explain

import (
	"fmt"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"

	"kvnet/southbound/trace"
)

const stageBandwidth = "bandwidth"

// isLimit reports whether a step looks up a bandwidth limit. The rule before it goes on afterwards.
func isLimit(s trace.Step) bool {
	return s.Hop == nil && (s.Table == flow.TableIngressLimit || s.Table == flow.TableEgressLimit)
}

// limitOf returns the bandwidth limit of a rule; 0: it has none.
func limitOf(r flow.Rule) model.Kbps {
	if len(r.Actions) != 1 {
		return 0
	}
	m, _ := r.Actions[0].(flow.Meter)
	return model.Kbps(m.Kbps)
}

// withLimit returns a rule with the rate that its meter has among a switch's meters, if that is a bandwidth limit.
func withLimit(r flow.Rule, meters []openflow.MeterConfig) flow.Rule {
	if len(r.Actions) != 1 {
		return r
	}
	if m, ok := r.Actions[0].(flow.Meter); ok {
		m.Kbps = 0
		for _, c := range meters {
			if c.ID == m.ID && c.InKbps() {
				m.Kbps = c.Rate
			}
		}
		r.Actions = []flow.Action{m}
	}
	return r
}

// limitStep says whose traffic a step limits, and to what rate; empty: the step is no limit of kvnet's.
func (f *fabric) limitStep(s trace.Step) string {
	if !isLimit(s) || s.Rule.Owner == foreign {
		return ""
	}
	direction, rate := "from", limitOf(s.Rule.Rule)
	if s.Table == flow.TableIngressLimit {
		direction = "to"
	}
	mac := handlers.Subject(s.Rule.Match.Metadata.Value).MAC()
	if r := f.DB.RouterByMAC(mac); r != nil {
		return fmt.Sprintf("external traffic %s router %s is limited to %s", direction, r.Name, rate)
	}
	vm := f.portWith(mac)
	if vm == nil {
		return ""
	}
	text, own := fmt.Sprintf("traffic %s %s is limited to %s", direction, vmName(vm), rate), vm.Bandwidth.EgressKbps
	if s.Table == flow.TableIngressLimit {
		own = vm.Bandwidth.IngressKbps
	}
	if own == nil {
		text += ", the default of network " + vm.NetworkID
	}
	return text
}
