package explain

import (
	"fmt"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/trace"
)

// The stages of a worker's bridges, as docs/develop/pipeline.md names them.
const (
	stageClassify     = "classify"
	stagePortSecurity = "port security"
	stageServices     = "services"
	stageEgress       = "egress groups"
	stageForward      = "forward"
	stageRoute        = "route"
	stageBalance      = "balance"
	stageIngress      = "ingress groups"
	stageOutput       = "output"
)

// stages has the stage of each table. Those of security group rules serve two stages, and are absent.
var stages = map[uint8]string{
	flow.TableClassify: stageClassify, flow.TableClassifyMAC: stageClassify, flow.TableTunnelSource: stageClassify,
	flow.TablePortSecurity: stagePortSecurity, flow.TableClaims: stagePortSecurity,
	flow.TableMessages: stagePortSecurity, flow.TableTargets: stagePortSecurity,
	flow.TableServices: stageServices, flow.TableMetered: stageServices, flow.TableAdvertise: stageServices, flow.TableAdvertised: stageServices,
	flow.TableDNSLease: stageServices, flow.TableDNSMeter: stageServices, flow.TableDNSDispatch: stageServices, flow.TableAgentLease: stageServices,
	flow.TableEgress:  stageEgress,
	flow.TableForward: stageForward, flow.TableNotLocal: stageForward, flow.TableFloodTrack: stageForward, flow.TableFlood: stageForward,
	flow.TablePlainMACs: stageForward, flow.TablePlainSource: stageForward, flow.TablePlainLearn: stageForward, flow.TablePlainDeliver: stageForward,
	flow.TablePlainControl:     stageForward,
	flow.TableRouteDestination: stageRoute, flow.TableRouteMember: stageRoute, flow.TableRouteTracked: stageRoute, flow.TableRoute: stageRoute,
	flow.TableRoutePeer: stageRoute, flow.TableRouteSource: stageRoute,
	flow.TableBalanceCopy: stageBalance, flow.TableBalanceProbe: stageBalance,
	flow.TableBalanceClient: stageBalance, flow.TableBalance: stageBalance, flow.TableGwAffinity: stageBalance, flow.TableGwSlots: stageBalance,
	flow.TableGwMember: stageBalance, flow.TableBalanceCommit: stageBalance, flow.TableBalanceForward: stageBalance,
	flow.TableBalanceRecord: stageBalance, flow.TableBalanceNAT: stageBalance, flow.TableBalanceReply: stageBalance,
	flow.TableFloating:     stageRoute,
	flow.TableRemoteSource: stageClassify, flow.TableRemoteForward: stageForward,
	flow.TableVRFSource: stageRoute, flow.TableVRFSender: stageRoute, flow.TableVRFRoute: stageRoute,
	flow.TableIngress: stageIngress, flow.TableRunning: stageIngress,
	flow.TableArrival: stageOutput, flow.TableArrivalReset: stageOutput, flow.TableArrivalSource: stageOutput,
	flow.TableOutput: stageOutput, flow.TableLearned: stageOutput, flow.TableUnbound: stageOutput, flow.TableUplink: stageOutput,
	flow.TableInterface: stageOutput, flow.TableUntag: stageOutput, flow.TableMigrated: stageOutput,
}

// routes reports whether a bridge runs routers, so that its tables have other purposes.
func (f *fabric) routes(b *trace.Bridge) bool {
	n := f.DB.Node(b.Node)
	return n.IsGateway() && b.Name == n.GatewayBridge()
}

// fromRouters reports whether the packet of a step has come to br-tun from the routers of the same node.
func (f *fabric) fromRouters(s trace.Step) bool {
	n := f.DB.Node(s.Bridge.Node)
	return n.IsGateway() && s.In.Name == n.GatewayTunnelPortPeer()
}

// stageLabel is stageOf for the reader, to whom firewall policies are no part of the groups.
func (f *fabric) stageLabel(steps []trace.Step) string {
	stage := f.stageOf(steps)
	if isFirewallTable(steps[len(steps)-1].Table) {
		return strings.Replace(stage, "groups", "policies", 1)
	}
	return stage
}

// stageOf returns the stage of the last of some steps, or "" for the routing tables of a gateway.
func (f *fabric) stageOf(steps []trace.Step) string {
	last := steps[len(steps)-1]
	switch {
	case isLimit(last):
		return stageBandwidth
	case f.routes(last.Bridge) && last.Table != flow.TableClassify:
		return ""
	case last.Table == flow.TableTunnelDefault && f.fromRouters(last):
		return stageForward
	}
	for i, s := range slices.Backward(steps) {
		// Packets between a VM and its pod go straight to the rules of the groups.
		toGroups := i < len(steps)-1 && steps[i+1].Table == flow.TableGroupRules
		switch stage := stages[s.Table]; {
		case stage == stageClassify && toGroups:
			return stageIngress
		case stage == stageServices && toGroups:
			return stageEgress
		case stage != "":
			return stage
		}
	}
	return ""
}

// purpose says what a rule decides that neither changes nor sends the packet; empty: nothing worth a line.
func (f *fabric) purpose(s trace.Step) string {
	r, from, to := s.Rule, f.DB.Port(s.Packet.EthSrc), f.DB.Port(s.Packet.EthDst)
	if r.Priority == 0 || r.Owner == foreign {
		return ""
	}
	if f.routes(s.Bridge) {
		if router := f.DB.RouterByMAC(s.Packet.EthDst); router != nil && s.Table == flow.TableClassify {
			return "it comes from a network of router " + router.Name
		}
		return ""
	}
	switch s.Table {
	case flow.TableClassify:
		if vm := f.DB.Port(s.In.MAC); vm != nil {
			return fmt.Sprintf("%s is bound to %s", f.interfaceName(s.Bridge, s.In), vmName(vm))
		}
		if vm := f.podBehind(s.Bridge, s.In.Name); vm != nil {
			return "it comes from the pod of " + vmName(vm)
		}
		if r.Goto == flow.TableClassifyMAC {
			return f.interfaceName(s.Bridge, s.In) + " is not bound to a port"
		}
	case flow.TableClassifyMAC:
		if from != nil && r.Goto == flow.TablePortSecurity {
			return fmt.Sprintf("recognises %s by its MAC", vmName(from))
		}
	case flow.TableTunnelSource:
		return fmt.Sprintf("the tunnel's source %s is a known node", s.Packet.TunSrc)
	case flow.TablePortSecurity:
		return "allows the source MAC and address"
	case flow.TableForward:
		if to != nil && s.Bridge.Name != model.BridgeTunnel {
			return "the destination is " + vmName(to)
		}
	case flow.TableUnbound:
		if to != nil && r.Goto == 0 {
			return fmt.Sprintf("%s is unbound: the switch learns its interface, and until then floods to the unbound interfaces", vmName(to))
		}
	}
	return ""
}

// physicalName returns the name of the physical network behind a patch port.
func physicalName(patch string) string {
	return strings.TrimSpace("physical network " + strings.TrimPrefix(asIntegrationPort(patch), model.PatchPortPrefix))
}
