package vmport

import (
	"errors"
	"fmt"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
	"kvnet/southbound/externalids"
)

// Response is the result of an ADD that waits.
type Response struct {
	// Link is the switch port that has asked.
	Link   *model.Interface
	Config externalids.IPConfig
	// Port is nil unless Config has its addresses.
	Port *model.Port
}

// conclude reports why an interface does not get its port, if there is an error, and responds to a pod's ADD.
func (p *planner) conclude(r *request, err error) {
	isUndecided := errors.Is(err, source.ErrUnsynced) || errors.Is(err, store.ErrConflict)
	if r.pod != nil && err != nil && !isUndecided {
		if none, ok := errors.AsType[*store.NoAddressError](err); ok {
			err = none // without the store's context
		}
		err = fmt.Errorf("%w. %s", err, r.podRemedy(err))
	}
	p.report(r, err)
	if !r.pod.isWaiting() || isUndecided {
		return
	}
	response := Response{Link: r.pod.link}
	switch {
	case errors.Is(err, errForeign):
	case err != nil:
		response.Config.Refusal = err.Error()
	case r.current() == nil:
		return // the port is yet to be written
	default:
		response.Port = r.old
		response.Config = r.ipConfig(r.old)
	}
	p.Responses = append(p.Responses, response)
}

var errHidesClusterIP = errors.New("the ClusterIP of the API server or of a Service in kube-system")

func (r *request) podRemedy(err error) string {
	switch {
	case errors.Is(err, errDenied):
		return "Use a network that exists and admits the VMs of namespace " + r.vm.Namespace
	case errors.As(err, new(*store.NoAddressError)):
		return "Widen the network's cidr or pool, or delete pods or VMs in it"
	case errors.Is(err, store.ErrNoSpace):
		return "Ask the administrator to run kvnet check"
	case errors.Is(err, errHidesClusterIP):
		return "Use a network with another prefix"
	case r.vm.Finding(err).IsTransient():
		return "The kubelet retries. If this lasts, read the status of the network"
	case r.pod.isConfigured():
		return "A running pod cannot take other addresses, so recreate the pod"
	}
	remedy := "Correct the pod's annotation " + source.NetworksAnnotation
	if entry := r.vm.VM.Pod.Entries[r.Name]; entry.IP.IsValid() || !entry.MAC.IsZero() {
		remedy += ". If another pod of its Deployment has the address or MAC, use one replica and the strategy Recreate"
	}
	return remedy
}

// checkClusterIPs refuses a network that would get the pod's connections to the API server or to DNS.
func (r *request) checkClusterIPs() error {
	if !r.in.Listed(source.TeamKinds[team.KindService]) {
		return source.ErrUnsynced
	}
	n := r.in.DB.Network(r.attachment.network)
	for _, ip := range r.in.EssentialClusterIPs() {
		if n.Prefix().Contains(ip) || n.CIDR6.Contains(ip) {
			return fmt.Errorf("network %s covers %s, %w", n.ID, ip, errHidesClusterIP)
		}
	}
	return nil
}

func (r *request) ipConfig(p *model.Port) externalids.IPConfig {
	n := r.in.DB.Network(p.NetworkID)
	if n.Plain {
		return externalids.IPConfig{Network: n.ID, MAC: p.MAC.String()}
	}
	subnets := []externalids.Subnet{{Prefix: n.Prefix(), Address: p.IP, Gateway: n.GatewayIP}}
	if n.CIDR6.IsValid() {
		subnets = append(subnets, externalids.Subnet{Prefix: n.CIDR6, Address: n.Addressing6().OfPort(p), Gateway: n.Gateway6()})
	}
	for _, route := range r.pod.routes {
		for i, s := range subnets {
			if s.Address.BitLen() == route.Addr().BitLen() {
				subnets[i].Routes = append(subnets[i].Routes, route)
			}
		}
	}
	return externalids.IPConfig{Network: n.ID, MAC: p.MAC.String(), Subnets: subnets}
}
