package agent

import (
	"fmt"

	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
)

// innerNetwork is a VLAN of the plain network. kvnet knows neither its addresses nor its MACs.
var innerNetwork = testbed.Network{CIDR: "10.40.0.0/24"}

// addPlainNetwork adds two hypervisors, which start and migrate with the consumer and with web.
func (s *workloadSite) addPlainNetwork() {
	s.T.Helper()
	body := testbed.PlainBody("plain", 3)
	body["mtu"] = testbed.TunnelMTU
	s.Create(s.Ctx, "network", body)
	client := s.addHypervisor(s.consumer, 21)
	server := s.addHypervisor(s.web, 22)
	s.addedRoutes = append(s.addedRoutes, directRoute("VLAN of a plain network", client.NS, server.ip, server.NS))
}

func (s *workloadSite) addHypervisor(beside *workloadVM, host int) *workloadVM {
	s.T.Helper()
	name := fmt.Sprint("hv", host)
	vm := &workloadVM{mac: fmt.Sprintf("fa:16:3e:00:00:%02x", host), ip: innerNetwork.Address(host), worker: beside.worker, isPlain: true}
	var err error
	vm.Mobile, err = s.AddMobile(s.Ctx, lab.HostConfig{Name: name, MAC: vm.mac})
	s.NoError(err)
	s.ip(vm.NS, `link set eth0 promisc on
		link add link eth0 name inner address 52:54:00:00:00:%02x mtu %d up type vlan id 10
		address add %s/24 dev inner
		address add %s/64 dev inner nodad`, host, testbed.TunnelMTU, vm.ip, twin(vm.ip))
	s.startVM(vm, testbed.PlainPortBody(name, "plain", vm.mac))
	s.layout.placeBeside(name, beside.Name)
	return vm
}
