package writes

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"kvnet/model"
)

// manifest is an object of Kubernetes. Its text has a variable for each request, and $OPTION for one of options.
type manifest struct {
	namespace, text string
	options         []string
	requests        []*request
}

// request is a field of a manifest that asks for a value which only one object can have.
type request struct {
	of       *manifest
	variable string
	// format writes the field. Without a value it is left out.
	format, value string
	*domain
	// grant returns the stored object with the value, or nil if that object is not stored yet.
	grant func(s site, value string) model.Object
	// held returns the value that the stored object has, or "".
	held func(s site) string
}

// domain is a set of values. Requests with one domain can swap theirs.
type domain struct{ draw func(*drawer) string }

func (r *request) String() string {
	name, _, _ := strings.Cut(r.of.text, ", spec:")
	return fmt.Sprintf("%s: %s}: "+r.format, r.of.namespace, name, r.value)
}

func (r *request) isMet(s site) bool {
	return r.held(s) != "" && (r.value == "" || r.held(s) == r.value)
}

func (m *manifest) render(option string) (*unstructured.Unstructured, error) {
	text := os.Expand(m.text, func(variable string) string {
		for _, r := range m.requests {
			if r.variable == variable && r.value != "" {
				return fmt.Sprintf(r.format, r.value)
			}
		}
		if variable == "OPTION" {
			return option
		}
		return ""
	})
	o := &unstructured.Unstructured{}
	err := yaml.Unmarshal([]byte(text), &o.Object)
	o.SetNamespace(m.namespace)
	return o, err
}

func object(namespace, kind, name, spec string, options ...string) *manifest {
	return &manifest{namespace: namespace, text: fmt.Sprintf("{kind: %s, metadata: {name: %s}, spec: {%s}}", kind, name, spec), options: append(options, "")}
}

// ask adds a request for a field of the stored object with a key.
func ask[T model.Object](m *manifest, r request, key string, read func(site, T) string, write func(site, T, string)) *manifest {
	r.of = m
	r.held = func(s site) string {
		if o, ok := s[model.Ref{Kind: (*new(T)).Kind(), Key: key}].(T); ok {
			return read(s, o)
		}
		return ""
	}
	r.grant = func(s site, value string) model.Object {
		o, ok := s[model.Ref{Kind: (*new(T)).Kind(), Key: key}].(T)
		if !ok {
			return nil
		}
		o = clone(o)
		write(s, o, value)
		return o
	}
	m.requests = append(m.requests, &r)
	return m
}

// askAddress is ask for the address of an object.
func askAddress[T model.Object](m *manifest, format string, d *domain, key string, write func(T, netip.Addr)) *manifest {
	return ask(m, request{variable: "ADDRESS", format: format, domain: d}, key,
		func(_ site, o T) string { return addressOf(o).String() }, func(_ site, o T, value string) { write(o, netip.MustParseAddr(value)) })
}

// addressesOf returns the addresses of a prefix that a team may request.
func addressesOf(prefix netip.Prefix) *domain {
	return &domain{func(d *drawer) string {
		for {
			if ip := d.address(prefix); ip.As4()[3] >= firstHost {
				return ip.String()
			}
		}
	}}
}

func oneOf(values ...string) *domain {
	return &domain{func(d *drawer) string { return pick(d, values...) }}
}

const providerSpec = "physicalNetwork: lan, cidr: 172.16.0.0/24, gateway: 172.16.0.1, cidr6: '2001:db8:f::/64', namespaceSelector: {}, mtu: 1500, "

var networkOptions = []string{
	"bandwidth: {ingress: 1G}", "clusterIngress: true", "defaultRoute: false", "dhcpOptions: {domainName: test}", "dnsDomain: corp",
	"dnsServers: [192.0.2.53]", "ipv4Mode: DHCP", "ipv6Mode: DHCPv6",
}

// manifests returns the objects of the administrator and of both tenants. The only requests that they begin with are those that a spec needs.
func manifests() (all []*manifest) {
	all = append(all,
		object("", "ProviderNetwork", "outside", providerSpec+
			"external: true, pool: {start: 172.16.0.10, end: 172.16.0.99}, $OPTION", "grantedAddresses: [172.16.0.16/28]",
			"blockedPrefixes: [198.51.100.0/24], allowedPrefixes: [198.51.100.0/28]", "distributedFloatingIps: true", "routedPrefixes: [10.0.0.0/8]",
			"routerBandwidth: {ingress: 1G}", "gatewayIp6: '2001:db8:f::1'"),
		object("", "ProviderNetwork", "direct", providerSpec+"pool: {start: 172.16.0.10, end: 172.16.0.99}, $OPTION",
			append(slices.Clone(networkOptions), "grantedMacs: [{start: '52:54:00:00:00:00', end: '52:54:00:00:00:ff'}]")...),
		object("", "FirewallPolicy", "mail", "priority: 1, action: Deny, namespaceSelector: {}, egress: [{protocol: TCP, port: 25}], $OPTION",
			"log: Denied", "vmSelector: {}", "ingress: [{protocol: TCP, port: 25}]"))
	onLAN := addressesOf(lan)
	for _, tenant := range tenants {
		all = append(all, object("", "Namespace", tenant, ""))
		all = append(all, manifestsOf(tenant, onLAN)...)
	}
	return all
}

func manifestsOf(tenant string, onLAN *domain) (all []*manifest) {
	add := func(m *manifest) { all = append(all, m) }
	id := func(name string) string { return tenant + "/" + name }
	prefix := func(n int) netip.Prefix {
		return netip.MustParsePrefix(fmt.Sprintf("10.%d.%d.0/24", 10+numberOf(tenant), n))
	}
	inApp := addressesOf(prefix(0))
	add(object(tenant, "Network", "app", fmt.Sprintf("cidr: %s, gateway: %s, pool: {start: %s, end: %s}, cidr6: auto, $OPTION",
		prefix(0), host(prefix(0), 1), host(prefix(0), firstHost), host(prefix(0), lastInPool)), append(slices.Clone(networkOptions), "namespaceSelector: {}")...))
	for n := 1; n <= 3; n++ {
		add(object(tenant, "Network", fmt.Sprint("n", n), fmt.Sprintf("cidr: %s, mtu: 1400", prefix(n))))
	}
	add(object(tenant, "SecurityGroup", "web", "vmSelector: {}, ingress: [{protocol: TCP}], $OPTION", "audit: true", "egress: [{}]", "ipFamilies: [IPv4, IPv6]", "log: All"))

	other := tenants[2-numberOf(tenant)]
	add(askAddress(object(tenant, "Router", "edge", "networks: [app], external: outside, $ADDRESS $OPTION", "routeExternal: true", "routeExternal6: true",
		fmt.Sprintf("routes: [{destination: 10.98.0.0/24, nextHop: %s}]", host(prefix(0), 3)),
		fmt.Sprintf("peerings: [{namespace: %s, router: edge, key: 4f9c27d1, cidrs: [10.%d.0.0/16]}]", other, 10+numberOf(other))),
		"externalAddress: %s,", onLAN, id("edge"), func(r *model.Router, ip netip.Addr) {
			r.External = &model.External{NetworkID: r.External.NetworkID, IPText: ip.String()}
		}))

	setPortAddress := func(p *model.Port, ip netip.Addr) { p.IP = ip }
	vmMAC := func(name string) model.MAC { return portMAC(tenant, 0x10+int(name[1]-'0')) }
	for _, name := range []string{"v1", "v2", "v3", "v4"} {
		network, addresses := "app", inApp
		if name == "v4" {
			network, addresses = "direct", onLAN
		}
		add(askAddress(object(tenant, "VirtualMachine", name, fmt.Sprintf(`template: {
  metadata: {labels: {app: %s}, annotations: {interfaces: '[{$ADDRESS "network": %[1]q, "bandwidth": {"egress": "1G"}}]'}},
  spec: {domain: {devices: {interfaces: [{name: net, macAddress: %q}]}}, networks: [{name: net, multus: {networkName: %[1]s}}]}}`, network, vmMAC(name))),
			`"ipAddress": %q,`, addresses, vmMAC(name).String(), setPortAddress))
	}

	setFloatingAddress := func(f *model.FloatingIP, ip netip.Addr) { f.FloatingIP = ip }
	networks, vms, ports := oneOf("n1", "n2", "n3"), oneOf("v1", "v2", "v3"), oneOf("81", "82", "83")
	for _, n := range []string{"1", "2"} {
		add(ask(object(tenant, "Router", "core"+n, "$NETWORK"), request{variable: "NETWORK", format: "networks: [%s]", value: "n" + n, domain: networks}, id("core"+n),
			func(_ site, r *model.Router) string { return strings.TrimPrefix(strings.Join(r.Internal, ","), id("")) },
			func(_ site, r *model.Router, value string) { r.Internal = []string{id(value)} }))

		floating := askAddress(object(tenant, "FloatingIP", "ip"+n, "$VM $ADDRESS $OPTION", "network: app"), "externalAddress: %s,", onLAN, id("ip"+n), setFloatingAddress)
		add(ask(floating, request{variable: "VM", format: "vm: %s,", value: "v" + n, domain: vms}, id("ip"+n),
			func(s site, f *model.FloatingIP) string {
				if f.VMName == nil || *f.VMName == "" || addressOf(s[model.Ref{Kind: model.KindPort, Key: vmMAC(*f.VMName).String()}]) != f.FixedIP {
					return ""
				}
				return *f.VMName
			},
			func(s site, f *model.FloatingIP, vm string) {
				f.RouterName, f.VMName, f.FixedIP = id("edge"), &vm, addressOf(s[model.Ref{Kind: model.KindPort, Key: vmMAC(vm).String()}])
			}))

		add(ask(service(tenant, "shared"+n, "kvnet.io/share-address: one", "$PORT"), request{variable: "PORT", format: "ports: [{port: %s}]", value: "8" + n, domain: ports}, id("shared"+n),
			func(s site, lb *model.LoadBalancer) string {
				first, second := get[*model.FloatingIP](s, id("shared1:service")), get[*model.FloatingIP](s, id("shared2:service"))
				if len(lb.Rules) == 0 || first == nil || second == nil || first.FloatingIP != second.FloatingIP {
					return ""
				}
				return fmt.Sprint(*lb.Rules[0].PortRangeMin)
			},
			func(_ site, lb *model.LoadBalancer, value string) {
				port, _ := strconv.Atoi(value) // the domain has only numbers
				lb.Rules = []model.LoadBalancerRule{{Protocol: model.ProtocolTCP, PortRangeMin: new(int32(port)), PortRangeMax: new(int32(port))}}
			}))
	}
	add(askAddress(service(tenant, "public", "", "$ADDRESS ports: [{port: 80}]"), "loadBalancerIP: %s,", onLAN, id("public:service"), setFloatingAddress))
	return all
}

func service(namespace, name, annotation, spec string) *manifest {
	m := object(namespace, "Service", name, "type: LoadBalancer, loadBalancerClass: kvnet.io/lb, selector: {app: app}, "+spec+", $OPTION",
		"sessionAffinity: ClientIP", "loadBalancerSourceRanges: [192.0.2.0/24]")
	m.text = strings.Replace(m.text, "}, spec:", ", annotations: {kvnet.io/network: app, "+annotation+"}}, spec:", 1)
	return m
}
