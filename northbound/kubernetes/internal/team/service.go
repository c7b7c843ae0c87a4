package team

import (
	"cmp"
	"maps"
	"math"
	"net/netip"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/defaults"
	"kvnet/northbound/diagnosis"
)

// maxServicePorts bounds the rules of one Service on its gateway.
const maxServicePorts = 64

// defaultAffinity is Kubernetes' default for ClientIP affinity, in seconds.
const defaultAffinity = 3 * 60 * 60

// Selects reports whether the Service selects a VM with these labels.
func (s *ServiceSpec) Selects(vm Labels) bool {
	return len(s.Selector) > 0 && vm.match(labels.ValidatedSetSelector(s.Selector))
}

// backend is a port of a VM that a Service selects.
type backend struct {
	*model.Port
	vm VM
}

// candidate is a VM that a Service selects or lists, with those of its ports that may become members.
type candidate struct {
	vm    VM
	ports []*model.Port
}

// candidates also returns the spec with the target ports that apply.
func (t Translator) candidates(r *Result, o *Object, spec *ServiceSpec, old *model.LoadBalancer) (_ *ServiceSpec, out []candidate) {
	if len(spec.Selector) == 0 {
		spec, listed := t.withEndpoints(r, o, spec, old)
		vms := t.Cluster.VMs(o.Namespace, func(Labels) bool { return true })
		return spec, t.listedVMs(r, o.Namespace, slices.Concat(vms, t.unlistedMembers(spec, old)), listed)
	}
	vms := t.Cluster.VMs(o.Namespace, spec.Selects)
	t.warnOfPlainVMs(r, o, vms)
	for _, vm := range slices.Concat(vms, t.unlistedMembers(spec, old)) {
		out = append(out, candidate{vm, t.portsOf(o.Namespace, vm.Name)})
	}
	return spec, out
}

func (t Translator) translateService(r *Result, o *Object, spec *ServiceSpec) {
	old := stored[*model.LoadBalancer](t.DB, o.ID())
	if old == nil {
		old = &model.LoadBalancer{}
	}
	backends := map[string][]backend{} // by network
	selected := false
	current := cmp.Or(old.NetworkID, o.Allocated.VIP.Network)
	namesCurrent := false
	spec, candidates := t.candidates(r, o, spec, old)
	for _, c := range candidates {
		vm, ports := c.vm, c.ports
		if vm.Pod != nil {
			// The port of an earlier pod with this name may still be stored.
			ports = slices.DeleteFunc(ports, func(p *model.Port) bool { return p.Origin.UID != vm.Instance })
			if len(ports) == 0 && !slices.Contains(vm.Networks, current) {
				continue
			}
		}
		selected = true
		vm.Ready = (vm.Ready || spec.PublishNotReadyAddresses) && (vm.Pod == nil || !vm.Pod.Terminating)
		namesCurrent = namesCurrent || slices.Contains(vm.Networks, current)
		for _, p := range ports {
			if spec.frozen && !hasMember(old, p.NetworkID, p.IP) {
				continue
			}
			b := backend{p, vm}
			// The kubelet probes a pod on eth0, so it is Ready without this interface too.
			if b.isReadyPod() && t.Cluster.PodLacksInterface(p) {
				b.vm.Ready = false
			}
			backends[p.NetworkID] = append(backends[p.NetworkID], b)
		}
	}
	name := spec.Network
	if name == "" && (namesCurrent || !selected) && t.awaitsNetwork(o.Namespace, current) {
		name = nameOf(current)
	}
	network := t.serviceNetwork(r, o, name, current, backends)
	r.Internal = spec.Internal || network != nil && t.staysInside(o.Namespace, network.ID)
	dualStack := t.servesIPv6(r, o, spec, network)
	requested := spec.requestedAddress(r)
	var targets []target
	if network != nil && network.ID == old.NetworkID && !decide.Usable(network, old.VIP) {
		r.dropUnusable(old.VIP, network.ID)
	} else if network != nil {
		lb := t.withTargetNumbers(spec, old, backends[network.ID]).balancer(r, o.ID(), old, dualStack)
		if spec.frozen {
			lb.Rules, lb.SourceRanges, lb.VIP6 = old.Rules, old.SourceRanges, old.VIP6
		}
		if lb.NetworkID = network.ID; old.NetworkID == network.ID {
			lb.VIP = old.VIP
			targets = []target{{network: network.ID, address: lb.VIP}}
		}
		t.omitTakenPorts(r, o, spec, requested, lb, old)
		// A Service that an earlier release stored is checked only if its annotation says so.
		lb.CheckedByDefault = old.CheckedByDefault || old.Origin.UID != string(o.UID)
		if old.Name == "" && o.Allocated.VIP.HasValue() {
			lb.CheckedByDefault = o.Allocated.HealthCheck
		}
		spec.addHealthCheck(r, lb)
		members := addMembers(r, lb, old, backends)
		if !r.IPv6Only {
			t.warnOfClosedPorts(r, lb, members, model.IPv4)
		}
		if dualStack {
			t.warnOfClosedPorts(r, lb, members, model.IPv6)
		}
		switch {
		case len(lb.Members) == 0 && len(spec.Selector) == 0:
			r.fail(model.CodeWaiting, "a ready endpoint in its EndpointSlices, with the address of a %s in Network %s", t.memberKinds(), lb.NetworkID)
		case !selected && len(spec.Selector) > 0:
			r.fail(model.CodeWaiting, "a ready %s: the selector %s selects no %[1]s of the namespace", t.memberKinds(), labels.Set(spec.Selector))
		case len(lb.Members) == 0:
			r.fail(model.CodeWaiting, "a ready %s that the selector selects, with its link up in Network %s", t.memberKinds(), lb.NetworkID)
		}
		if r.Internal && requested.IsValid() {
			if lb.VIP.IsValid() {
				r.fallBackTo(new(*lb))
			}
			lb.VIP = requested
		}
		r.store(lb)
	}
	if r.HasFloatingIP() {
		t.floatingIP(r, o, defaults.ServiceAddressID(o.ID()), requested, spec.ShareKey, targets)
	} else if r.Internal && spec.ShareKey != "" {
		r.Warnings.Add(diagnosis.IdleField, "annotation %s has no effect: the Service has no external address", shareAnnotation)
	}
}

// awaitsNetwork reports whether a Network has a Router, or may yet get one. A Service then stays in it
// while a restore, or a Network that is applied again, brings the parts one by one.
func (t Translator) awaitsNetwork(namespace, id string) bool {
	if defaults.Namespace(id) != namespace {
		return false
	}
	routers := t.Cluster.List(KindRouter, namespace)
	return len(routers) == 0 || slices.ContainsFunc(routers, func(o *Object) bool {
		spec := specOf[*RouterSpec](t.inEffect(o))
		return spec != nil && slices.Contains(spec.Networks, nameOf(id))
	})
}

// serviceNetwork returns the network of a Service's VIP, or nil. Without a name, the current one stays unless the selected
// VMs are all elsewhere.
func (t Translator) serviceNetwork(r *Result, o *Object, name, current string, backends map[string][]backend) *model.Network {
	if name != "" {
		ref := Ref{KindNetwork, o.Namespace, name}
		n := stored[*model.Network](t.DB, ref.ID())
		if n == nil {
			r.Problems = append(r.Problems, waitFor(ref))
		}
		if n.IsPlain() {
			r.Problems = append(r.Problems, notInPlain(n.ID))
			return nil
		}
		return n
	}
	routed := func(id string) bool { return t.routerOf(o.Namespace, id, "") != nil }
	var candidates []string
	if len(backends[current]) > 0 && routed(current) {
		candidates = append(candidates, current)
	}
	withVMs := slices.Sorted(maps.Keys(backends))
	candidates = append(candidates, slices.DeleteFunc(slices.Clone(withVMs), func(id string) bool { return !routed(id) })...)
	candidates = append(append(candidates, current), withVMs...)
	for _, router := range t.byAge(KindRouter, o.Namespace) {
		if s := specOf[*RouterSpec](router); s != nil {
			for _, name := range s.Networks {
				candidates = append(candidates, defaults.ID(o.Namespace, name))
			}
		}
	}
	for _, id := range candidates {
		if n := stored[*model.Network](t.DB, id); n != nil && !n.Plain && n.Origin.Namespace == o.Namespace {
			return n
		}
	}
	r.fail(model.CodeWaiting, "a Router with a Network")
	return nil
}

// staysInside reports whether a network's router asks for no external network.
func (t Translator) staysInside(namespace, network string) bool {
	router := t.routerOf(namespace, network, "")
	if router == nil {
		return false
	}
	ref, _ := RefOf(Key{model.KindRouter, router.Name})
	spec := specOf[*RouterSpec](t.inEffect(t.Cluster.Get(ref)))
	return spec != nil && spec.External == ""
}

func (s *ServiceSpec) requestedAddress(r *Result) netip.Addr {
	ip, err := netip.ParseAddr(s.LoadBalancerIP)
	if s.LoadBalancerIP != "" && (err != nil || !ip.Is4()) {
		r.Warnings.Add(diagnosis.IdleField, "loadBalancerIP %q has no effect: it is not an IPv4 address", model.Shown(s.LoadBalancerIP))
		return netip.Addr{}
	}
	return ip
}

// balancer returns the load balancer of a Service, without network, VIP and members.
func (s *ServiceSpec) balancer(r *Result, id string, old *model.LoadBalancer, dualStack bool) *model.LoadBalancer {
	lb := &model.LoadBalancer{Name: id, Rules: s.rules(r), PreserveClientAddress: s.PreserveClientAddress}
	if dualStack {
		lb.VIP6 = model.DerivedVIP6
	}
	lb.SourceRanges = s.sourceRanges(r, dualStack, room(lb, model.MaxSourceRanges, model.MaxSourceRangePortMasks, len(old.SourceRanges)*len(old.Rules)))
	if len(s.LoadBalancerSourceRanges) > 0 && len(lb.SourceRanges) == 0 {
		lb.Rules = nil // no ranges would admit everybody
	}
	if len(lb.Rules) == 0 {
		r.fail(model.CodeInvalid, "%s", strings.Join(append([]string{"no port can be served"}, r.Warnings.Texts()...), "; "))
		r.Warnings = nil
	}
	if s.SessionAffinity == "ClientIP" {
		seconds := cmp.Or(s.SessionAffinityConfig.ClientIP.TimeoutSeconds, defaultAffinity)
		if lb.SessionAffinity = min(seconds, math.MaxUint16); lb.SessionAffinity != seconds {
			r.Warnings.Add(diagnosis.LimitExceeded, "session affinity lasts %d seconds, which is the maximum, instead of %d", lb.SessionAffinity, seconds)
		}
	}
	if len(s.ExternalIPs) > 0 {
		r.Warnings.Add(diagnosis.NotServed, "kvnet does not serve externalIPs: request an address with loadBalancerIP")
	}
	return lb
}

// addHealthCheck has the target of the first TCP port checked.
func (s *ServiceSpec) addHealthCheck(r *Result, lb *model.LoadBalancer) {
	switch {
	case !*cmp.Or(s.HealthCheck, &lb.CheckedByDefault):
	case slices.ContainsFunc(lb.Rules, func(rule model.LoadBalancerRule) bool { return rule.Protocol == model.ProtocolTCP }):
		lb.HealthCheck = &model.HealthCheck{Type: model.CheckTCP}
	case s.HealthCheck != nil:
		r.Warnings.Add(diagnosis.IdleField, "annotation %s has no effect: the check needs a TCP port", healthCheckAnnotation)
	}
}

func (s *ServiceSpec) rules(r *Result) (out []model.LoadBalancerRule) {
	for i, p := range s.Ports {
		rule := model.LoadBalancerRule{Protocol: cmp.Or(p.Protocol, model.ProtocolTCP), PortRangeMin: &p.Port, PortRangeMax: &p.Port}
		switch {
		case len(out) == maxServicePorts:
			r.Warnings.Add(diagnosis.LimitExceeded, "ports[%d] and later ones are not served: a Service may have %d ports", i, maxServicePorts)
			return out
		case !model.HasPorts(rule.Protocol):
			r.Warnings.Add(diagnosis.NotServed, "port %d is not served: its protocol %s is neither TCP nor UDP", p.Port, rule.Protocol)
			continue
		case p.TargetPort.Type == intstr.String && p.lacksInPods:
			r.Warnings.Add(diagnosis.NotServed, "port %d is not served: no ready pod has a %s port named %q", p.Port, rule.Protocol, p.TargetPort.StrVal)
			continue
		case p.TargetPort.Type == intstr.String:
			r.Warnings.Add(diagnosis.NotServed, "port %d is not served: targetPort %q must be a number, because only pods that kvnet has attached to a Network have named ports", p.Port, p.TargetPort.StrVal)
			continue
		case p.TargetPort.IntVal != 0 && p.TargetPort.IntVal != p.Port:
			rule.TargetPort = &p.TargetPort.IntVal
		}
		out = append(out, rule)
	}
	return out
}

func (s *ServiceSpec) sourceRanges(r *Result, dualStack bool, limit int) (out []netip.Prefix) {
	for _, text := range s.LoadBalancerSourceRanges {
		switch p, err := netip.ParsePrefix(strings.TrimSpace(text)); {
		case len(out) == limit:
			r.Warnings.Add(diagnosis.LimitExceeded, "source range %s and later ones admit nobody: a Service with these ports may have %d", model.Shown(text), limit)
			return out
		case err != nil || p.Addr().Is4In6():
			r.Warnings.Add(diagnosis.NotServed, "source range %s admits nobody: it is not an IP prefix", model.Shown(text))
		case p.Addr().Is6() && !dualStack:
			r.Warnings.Add(diagnosis.NotServed, "source range %s admits nobody: the Service has no IPv6 address", model.Shown(text))
		case !slices.Contains(out, p.Masked()):
			out = append(out, p.Masked())
		}
	}
	return out
}

// room returns how many entries a list of a balancer may have. Each has OpenFlow rules for each port, so entries × ports
// is limited too, unless it is no more than what is stored.
func room(lb *model.LoadBalancer, entries, product, stored int) int {
	return min(entries, max(product, stored)/max(len(lb.Rules), 1))
}

// presentFirst puts the addresses that are in a sorted list before the others.
func presentFirst(addresses, present []netip.Addr) []netip.Addr {
	var first, others []netip.Addr
	for _, ip := range addresses {
		if _, ok := slices.BinarySearchFunc(present, ip, netip.Addr.Compare); ok {
			first = append(first, ip)
		} else {
			others = append(others, ip)
		}
	}
	return append(first, others...)
}

// addMembers adds the VMs that can serve in the balancer's network, and warns of VMs that will get no connections.
// It returns their ports, sorted by VM.
func addMembers(r *Result, lb, old *model.LoadBalancer, backends map[string][]backend) (ports []*model.Port) {
	inNetwork, joined, instances := map[string]bool{}, map[string]bool{}, map[netip.Addr]string{}
	var elsewhere []string
	for _, b := range backends[lb.NetworkID] {
		inNetwork[b.VMName] = true
		stays := !b.vm.GraceUntil.IsZero() && hasMember(old, lb.NetworkID, b.IP)
		if joined[b.VMName] || !b.vm.Ready && !stays || slices.Contains(b.vm.Down, b.Origin.Part) {
			continue
		}
		if slices.Contains(b.vm.Excused, b.Origin.Part) && !hasMember(old, lb.NetworkID, b.IP) {
			continue
		}
		lb.Members = append(lb.Members, b.IP)
		joined[b.VMName] = true
		if b.vm.Pod == nil { // a ready pod waits for no first check, because its predecessor ends at once
			instances[b.IP] = b.vm.Instance
		}
		if !b.vm.Ready && (r.Expires.IsZero() || b.vm.GraceUntil.Before(r.Expires)) {
			r.Expires = b.vm.GraceUntil
		}
		ports = append(ports, b.Port)
	}
	for _, list := range backends {
		for _, b := range list {
			if !inNetwork[b.VMName] {
				elsewhere = append(elsewhere, b.VMName)
			}
		}
	}
	slices.SortFunc(lb.Members, netip.Addr.Compare)
	if limit := room(lb, model.MaxMembers, model.MaxMemberPortMasks, len(old.Members)*len(old.Rules)); len(lb.Members) > limit {
		r.Warnings.Add(diagnosis.LimitExceeded, "only %d of the selected VMs are members, which is the maximum for a Service with these ports", limit)
		lb.Members = presentFirst(lb.Members, old.Members)[:limit]
		slices.SortFunc(lb.Members, netip.Addr.Compare)
	}
	if lb.HealthCheck != nil {
		lb.Instances = checkedInstances(lb, old, instances)
	}
	if len(elsewhere) > 0 {
		r.Warnings.Add(diagnosis.VMInOtherNetwork, "%s is selected, but is not in Network %s; the annotation %s chooses the network", model.Workload(slices.Min(elsewhere)), lb.NetworkID, networkAnnotation)
	}
	slices.SortFunc(ports, func(a, b *model.Port) int { return cmp.Compare(a.VMName, b.VMName) })
	return ports
}

func hasMember(lb *model.LoadBalancer, network string, ip netip.Addr) bool {
	_, ok := slices.BinarySearchFunc(lb.Members, ip, netip.Addr.Compare)
	return ok && lb.NetworkID == network
}

// checkedInstances returns LoadBalancer.Instances. Members that were in use before the check was turned on wait for none.
func checkedInstances(lb, old *model.LoadBalancer, uids map[netip.Addr]string) (out map[netip.Addr]string) {
	const length = 8 // enough to tell two starts of a VM apart
	for _, ip := range lb.Members {
		if _, isVM := uids[ip]; !isVM || old.Instances[ip] == "" && hasMember(old, lb.NetworkID, ip) {
			continue
		}
		if out == nil {
			out = map[netip.Addr]string{}
		}
		out[ip] = uids[ip][:min(len(uids[ip]), length)]
	}
	return out
}
