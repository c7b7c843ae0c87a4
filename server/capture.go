package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"time"

	"kvnet/agentapi"
	"kvnet/internal/jsonl"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/rest"
	"kvnet/server/agents"
)

// hostReportTimeout leaves time to dial the agent before the client gives up.
const hostReportTimeout = 8 * time.Second

// capture implements rest.Capturer. It needs no leader: port bindings are stored, and the host knows its agent.
func (s *server) capture(ctx context.Context, p *model.Port, q api.CaptureQuery, emit func(api.CaptureChunk) error) error {
	if s.agents == nil {
		return rest.CaptureRefusal("captures need agents: start the servers with --agent-listen, and kvnet agent --capture on the VM's node")
	}
	t, err := newCaptureTarget(s.db.Snapshot(), p)
	if err != nil {
		return err
	}
	agent, err := s.capturingAgent(ctx, t.node)
	if err != nil {
		return err
	}
	address := netip.AddrPortFrom(t.node.ManagementIP.Unmap(), agent.CapturePort)
	stream := s.agents.CaptureStream(t.node.Hostname, address, t.request(q))
	err = jsonl.Follow(ctx, stream, func(chunk api.CaptureChunk) (bool, error) {
		t.complete(s.db.Snapshot(), &chunk.CaptureStatus)
		return chunk.End != "", emit(chunk)
	})
	return explainCaptureError(err, t.node.Hostname, agent)
}

// capturingAgent returns the report of a node's agent, if that takes captures.
func (s *server) capturingAgent(ctx context.Context, n *model.Node) (model.AgentReport, error) {
	ctx, cancel := context.WithTimeout(ctx, hostReportTimeout)
	defer cancel()
	host, err := diagnoser{s}.inventory(ctx, n)
	switch {
	case err != nil:
		err = fmt.Errorf("node %s needs Open vSwitch and kvnet agent --capture, but does not respond: %w", n.Hostname, err)
	case host.Agent.Version == "":
		err = rest.CaptureRefusal(fmt.Sprintf("node %s has no agent: run kvnet agent --capture there; "+
			"with the chart, set capture=true and let agents.nodeSelector select the node", n.Hostname))
	case host.Agent.CapturePort == 0:
		err = rest.CaptureRefusal(fmt.Sprintf("captures are off on node %s: set capture=true in the chart, or else give its agent --capture, "+
			"which is capture: true in agent.yaml", n.Hostname))
	}
	return host.Agent, err
}

func explainCaptureError(err error, node string, agent model.AgentReport) error {
	if refusal, ok := errors.AsType[agents.CaptureRefusal](err); ok {
		return rest.CaptureRefusal(fmt.Sprintf("node %s: %s", node, refusal))
	}
	dial, ok := errors.AsType[*net.OpError](err)
	switch {
	case err == nil:
		return nil
	case !ok || dial.Op != "dial":
		return fmt.Errorf("the agent of node %s: %w", node, err)
	}
	remedy := "open that port for the servers in the firewalls"
	if errors.Is(err, syscall.ECONNREFUSED) {
		remedy = "start the agent, or see kvnet check"
	}
	if agent.AllowCapture != "" {
		remedy += "; to open the host's firewall, run on " + node + ": " + agent.AllowCapture
	}
	return fmt.Errorf("the agent of node %s is not reachable at TCP port %d (%w): %s", node, agent.CapturePort, dial.Err, remedy)
}

// captureTarget is a port, and where it was bound when its capture began.
type captureTarget struct {
	port    *model.Port
	network *model.Network
	node    *model.Node
	iface   string
}

func newCaptureTarget(db state.Snapshot, p *model.Port) (captureTarget, error) {
	t := captureTarget{port: p, network: db.Network(p.NetworkID)}
	if st := db.PortStatus(p); st != nil {
		t.node = db.NodeByIntegration(st.DeviceID)
		t.iface = st.Interface
	}
	if t.node == nil || t.iface == "" {
		return t, rest.CaptureRefusal(fmt.Sprintf("port %s is not bound to an interface: start its VM, or see kvnet check if that runs", p.MAC))
	}
	return t, nil
}

func (t captureTarget) vm() string {
	if t.port.VMName == "" {
		return t.port.Key()
	}
	return t.port.QualifiedVMName()
}

func (t captureTarget) request(q api.CaptureQuery) agentapi.CaptureRequest {
	q.VM = t.vm()
	request := agentapi.CaptureRequest{Query: q, Interface: t.iface, InterfaceIDs: t.port.InterfaceIDs}
	if !t.port.BindsOnlyByPod(t.network) {
		request.MAC = t.port.MAC
	}
	return request
}

// complete adds what the agent does not know: the names, and whether the port has left the interface.
func (t captureTarget) complete(db state.Snapshot, status *api.CaptureStatus) {
	status.VM = t.vm()
	status.Node = t.node.Hostname
	status.Interface = t.iface
	gone := status.End == api.CaptureEndInterface
	if status.End != "" && !gone {
		return
	}
	p := db.Port(t.port.MAC)
	if p == nil || p.Created != t.port.Created {
		status.End = api.CaptureEndInterface
		status.Reason = "the port was deleted"
		return
	}
	var plugs []model.Plug
	if st := db.PortStatus(p); st != nil && st.Interface != "" {
		plugs = st.Plugs()
	}
	// The source's interface may go before the binding follows the VM.
	if gone && len(plugs) > 0 && plugs[0].DeviceID == t.node.IntegrationBridge {
		plugs = plugs[1:]
	}
	switch {
	case len(plugs) > 0 && plugs[0].DeviceID != t.node.IntegrationBridge:
		status.End = api.CaptureEndMigration
		status.Reason = "the VM has migrated"
		if to := db.NodeByIntegration(plugs[0].DeviceID); to != nil {
			status.Reason += " to " + to.Hostname
		}
	case len(plugs) == 0 || plugs[0].Interface != t.iface:
		status.End = api.CaptureEndInterface
		status.Reason = "the " + t.port.WorkloadKind() + "'s interface is gone"
	}
}
