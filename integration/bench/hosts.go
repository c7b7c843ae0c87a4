package bench

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/model"
)

const (
	// hostSamples is how often each thing is done.
	hostSamples = 20
	// tenantWorkers is how many workers get the rules of a tunnel network.
	tenantWorkers = 10
	firstSegment  = 1000
)

// hosts is a lab of hosts that have nothing but Open vSwitch, with a server that makes their
// bridges.
type hosts struct {
	*testbed.Testbed
	server *server.Server
}

// measureHosts measures how soon new nodes (k), tunnel networks (l) and moved ports (m) are
// in force.
func (b *Bench) measureHosts(ctx context.Context, networks, moves bool) (fs []figure, err error) {
	bed, err := testbed.NewBare(ctx, lab.BareConfig{Workers: hostSamples}, server.Config{Binary: b.Binary, Name: "bench"}, 0)
	if err != nil {
		return nil, err
	}
	h := &hosts{bed, bed.Servers[0]}
	defer func() { err = errors.Join(err, h.Close()) }()

	var nodes times
	for i := range hostSamples {
		if err := h.addNode(ctx, i, &nodes); err != nil {
			return nil, err
		}
	}
	for _, name := range h.Workers[tenantWorkers:] {
		if err := h.server.Write(ctx, http.MethodDelete, server.NodePath+"/"+name, nil); err != nil {
			return nil, err
		}
	}
	if networks {
		f, err := h.measureNetworks(ctx)
		if err != nil {
			return fs, err
		}
		fs = append(fs, f)
	}
	if moves {
		f, err := h.measureMoves(ctx)
		if err != nil {
			return fs, err
		}
		fs = append(fs, f)
	}
	return append([]figure{{part: "k", ratio: fmt.Sprintf("node posted to COMPLETE: %.2f of the 0.3 s that it may take (median of %d)", over(nodes.median(), 300*time.Millisecond), len(nodes)),
		details: []string{"a host with nothing but Open vSwitch each: " + nodes.list()}}}, fs...), nil
}

// addNode posts the i-th worker and adds the time until it is COMPLETE.
func (h *hosts) addNode(ctx context.Context, i int, taken *times) error {
	body := lab.NodeBody{Nodes: h.NodeBody().Nodes[i : i+1]}
	began := time.Now()
	if err := h.server.Write(ctx, http.MethodPost, server.NodePath, body); err != nil {
		return err
	}
	name := body.Nodes[0].Hostname
	if err := eventually(ctx, name+" is COMPLETE", func() (bool, error) {
		state, err := h.server.NodeState(ctx, name)
		return state == string(model.NodeComplete), err
	}); err != nil {
		return err
	}
	*taken = append(*taken, time.Since(began))
	return nil
}

// measureNetworks posts tunnel networks, one after another, and waits for their rules on the
// bridges that they get on all workers. Only a worker with a port gets rules, so the ports come first.
func (h *hosts) measureNetworks(ctx context.Context) (f figure, err error) {
	var taken times
	for i := range hostSamples {
		if err := h.writePorts(ctx, i); err != nil {
			return f, err
		}
		began := time.Now()
		if err := h.Create(ctx, "network", tunnelNetwork(i)); err != nil {
			return f, err
		}
		for _, handler := range []string{"switching", "tenant"} {
			if err := eventually(ctx, "network is on all workers", func() (bool, error) {
				flows, _, err := h.server.Flows(ctx, "", handler+"/network/"+networkID(i))
				workers := map[string]bool{}
				for _, x := range flows {
					workers[x.Owner] = true
				}
				return len(workers) == tenantWorkers && installed(flows), err
			}); err != nil {
				return f, err
			}
		}
		taken = append(taken, time.Since(began))
		if err := h.deleteNetwork(ctx, i); err != nil {
			return f, err
		}
	}
	return goalOf100ms("l", fmt.Sprintf("tunnel network posted to its rules on new bridges of %d workers", tenantWorkers), taken), nil
}

// writePorts gives the n-th network a port on each worker.
func (h *hosts) writePorts(ctx context.Context, n int) error {
	for i, node := range h.NodeBody().Nodes[:tenantWorkers] {
		if err := h.Create(ctx, "port", tunnelPort(n, i, node.IntegrationBridge)); err != nil {
			return err
		}
	}
	return nil
}

// deleteNetwork deletes the i-th network and waits until its bridges are gone. With more of
// them an Open vSwitch takes longer for the next one.
func (h *hosts) deleteNetwork(ctx context.Context, i int) error {
	if err := h.server.Write(ctx, http.MethodDelete, server.ObjectPath("network", networkID(i)), nil); err != nil {
		return err
	}
	for _, w := range h.Workers[:tenantWorkers] {
		if err := eventually(ctx, "the bridge of a deleted network is gone", func() (bool, error) {
			bridges, err := h.Node(w).Bridges(ctx)
			return !slices.Contains(bridges, model.TenantBridge(uint32(firstSegment+i))), err
		}); err != nil {
			return err
		}
	}
	return nil
}

// measureMoves moves a port from worker to worker. Each worker has another port of its
// network.
func (h *hosts) measureMoves(ctx context.Context) (f figure, err error) {
	nodes := h.NodeBody().Nodes[:tenantWorkers]
	const network = hostSamples // measureNetworks has used those before it
	if err := h.Create(ctx, "network", tunnelNetwork(network)); err != nil {
		return f, err
	}
	if err := h.writePorts(ctx, network); err != nil {
		return f, err
	}
	moved := tunnelPort(network, tenantWorkers, nodes[0].IntegrationBridge)
	if err := h.Create(ctx, "port", moved); err != nil {
		return f, err
	}
	owner := fmt.Sprintf("tenant/port/%s", moved["macAddress"])
	var taken times
	for i := range hostSamples + 1 {
		to := nodes[(i+1)%tenantWorkers]
		moved["deviceId"] = to.IntegrationBridge
		began := time.Now()
		if err := h.server.Write(ctx, http.MethodPut, server.ObjectPath("port", fmt.Sprint(moved["macAddress"])), moved); err != nil {
			return f, err
		}
		if err := eventually(ctx, "all workers send to "+to.Hostname, func() (bool, error) {
			flows, _, err := h.server.Flows(ctx, "", owner)
			return leadTo(flows, to.TunnelBridge, to.DataIP), err
		}); err != nil {
			return f, err
		}
		if i > 0 { // the first one makes the rules of the port, too
			taken = append(taken, time.Since(began))
		}
	}
	return goalOf100ms("m", fmt.Sprintf("moved port written to its tunnel rules on %d workers", tenantWorkers), taken), nil
}

func goalOf100ms(part, what string, taken times) figure {
	return figure{part: part, ratio: fmt.Sprintf("%s: %.2f of the 0.1 s that it may take (median of %d)", what, over(taken.median(), 100*time.Millisecond), len(taken)),
		details: []string{"request to commit replies as REST shows them: " + taken.list()}}
}

// installed reports whether there are rules and their switches have acknowledged them all.
func installed(flows []server.Flow) bool {
	for _, f := range flows {
		if f.State != "installed" {
			return false
		}
	}
	return len(flows) > 0
}

// leadTo reports whether the rules of a port are installed on all workers of its network, and
// lead to the one where it is.
func leadTo(flows []server.Flow, tunnelBridge, data string) bool {
	for _, f := range flows {
		if tunnelled := strings.Contains(f.Rule, "set_field:"+data+"->tun_dst"); tunnelled == (f.Switch == tunnelBridge) {
			return false
		}
	}
	return len(flows) == tenantWorkers && installed(flows)
}

// tunnelNetwork is the body of the i-th VXLAN network.
func tunnelNetwork(i int) map[string]any {
	body := network(networkID(i), fmt.Sprintf("10.%d.0", i+1))
	body["type"], body["segmentId"], body["mtu"] = model.NetworkVXLAN, fmt.Sprint(firstSegment+i), 1450
	return body
}

// tunnelPort is the body of the i-th port of the n-th VXLAN network.
func tunnelPort(n, i int, device string) map[string]any {
	return map[string]any{"vmName": fmt.Sprintf("vm-%d-%d", n, i), "networkId": networkID(n),
		"macAddress": mac(0x02, n<<8|i).String(), "ipAddress": fmt.Sprintf("10.%d.0.%d", n+1, 10+i), "deviceId": device}
}
