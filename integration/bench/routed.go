package bench

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strconv"

	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/model"
	"kvnet/southbound/openflow/oftest"
)

// Case u is case r with tenants: each has several networks, one group that admits itself, a router and a load balancer.
// There are two gateways, and no two nodes have adjacent addresses.
const (
	networksPerTenant = 5
	fleetGateways     = 2
	membersPerTenant  = 3
)

func (b *Bench) measureRoutedFleet(ctx context.Context) (figure, error) {
	workers := cmp.Or(b.Workers, DefaultWorkers)
	if workers%networksPerTenant != 0 || workers < portsPerNetwork {
		return figure{}, fmt.Errorf("%d workers: case u needs a multiple of %d, and at least %d", workers, networksPerTenant, portsPerNetwork)
	}
	ports := workers * networksPerWorker * portsPerNetwork
	c, err := b.measureCost(ctx, simulation{
		write:    func(ctx context.Context, s *server.Server) error { return writeRoutedFleet(ctx, s, workers) },
		child:    "routed-workers",
		workers:  workers,
		switches: 2 * (workers + fleetGateways),
		minRules: rulesOfPort * portsPerNetwork * ports,
	})
	return figure{part: "u", details: c.details(),
		ratio: fmt.Sprintf("%d workers with %d ports behind routers: %d rules, %d MiB at peak (goal 2048)", workers, ports, c.rules, c.peak()>>20)}, err
}

func writeRoutedFleet(ctx context.Context, s *server.Server, workers int) (err error) {
	write := func(path string, body map[string]any) {
		if err == nil {
			err = s.Write(ctx, http.MethodPost, path, body)
		}
	}
	var nodes []map[string]any
	for i := range workers + fleetGateways {
		name, ip := worker(i), fleetAddress(3*i)
		n := map[string]any{"type": model.NodeWorker, "managementIp": ip, "dataIp": ip}
		if i >= workers {
			name, n["type"], n["gatewayBridgeName"] = lab.GatewayName(1+i-workers), model.NodeGateway, "external"
		}
		n["hostname"], n["integrationBridge"], n["tunnelBridge"] = name, lab.BridgeDPID(name, lab.BrInt).String(), lab.BridgeDPID(name, lab.BrTun).String()
		nodes = append(nodes, n)
	}
	write(server.NodePath, map[string]any{"nodes": nodes})
	external := network(externalNet, "172.16.0")
	external["cidr"] = "172.16.0.0/16"
	write(server.NetworkingPath+"/network", external)
	for tenant := range workers * networksPerWorker / networksPerTenant {
		var ids, members []string
		for i := range networksPerTenant {
			n := tenant*networksPerTenant + i
			body := network(networkID(n), fmt.Sprint("10.1.", i))
			body["type"], body["segmentId"], body["mtu"], body["dedicatedBridge"] = model.NetworkVXLAN, strconv.Itoa(firstSegment+n), 1450, false
			write(server.NetworkingPath+"/network", body)
			ids = append(ids, networkID(n))
		}
		for i := range membersPerTenant {
			members = append(members, fmt.Sprint("10.1.0.", 10+i))
		}
		id := ids[0]
		write(server.NetworkingPath+"/security-group", map[string]any{"id": id, "name": id, "rules": []any{
			map[string]any{"id": id, "securityGroupId": id, "direction": "ingress", "remoteGroupId": id}}})
		write(server.NetworkingPath+"/router", map[string]any{
			"name": id, "mac": mac(0xfa, tenant).String(), "enableSnat": true, "internal": ids,
			"external":   map[string]any{"ip": address(172<<24|16<<16|256, tenant).String(), "network": externalNet},
			"peerRouter": map[string]any{"ip": "172.16.0.1", "mac": mac(0x52, 1).String()},
		})
		write(server.NetworkingPath+"/loadbalancer", map[string]any{"name": id, "networkId": id, "vip": "10.1.0.250", "members": members,
			"rules": []any{map[string]any{"protocol": "TCP", "portRangeMin": 80, "portRangeMax": 80}}})
	}
	if err != nil {
		return err
	}
	return writeBoundPorts(ctx, s, workers, networksPerTenant)
}

// bridgesOfRoutedFleet are the switches of a worker in case u. The first worker brings those of the gateways.
func bridgesOfRoutedFleet(name string) []*oftest.Switch {
	bridges := bridgesOfManyNetworks(name)
	for i := 1; i <= fleetGateways && name == worker(0); i++ {
		bridges = append(bridges, oftest.New(lab.BridgeDPID(lab.GatewayName(i), lab.BrInt), gatewayPorts[gatewayInt]...),
			oftest.New(lab.BridgeDPID(lab.GatewayName(i), lab.BrTun), gatewayPorts[gatewayTun]...))
	}
	return bridges
}
