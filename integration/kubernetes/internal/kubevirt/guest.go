package kubevirt

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"kvnet/integration/internal/nic"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
)

// Guest is what runs in a VM.
type Guest interface {
	// Run starts the guest in a pod, or moves it there, and gives it exactly these NICs.
	Run(ctx context.Context, p *Pod, nics []NIC) error
	Stop(ctx context.Context) error
}

// NIC is an interface of a guest.
type NIC struct {
	// Name is its name in the VM's spec, and Device in the guest.
	Name, Device, MAC string
	Down              bool
}

func (n NIC) linkState() string {
	if n.Down {
		return "down"
	}
	return "up"
}

func indexOf(nics []NIC, name string) int {
	return slices.IndexFunc(nics, func(n NIC) bool { return n.Name == name })
}

func (v *VM) nic(name string) NIC {
	if i := indexOf(v.nics, name); i >= 0 {
		return v.nics[i]
	}
	return NIC{}
}

// MAC returns the MAC of an interface, or "" if the guest does not have it.
func (v *VM) MAC(name string) string { return v.nic(name).MAC }

// Device returns the guest's name for an interface: eth0, eth1 and so on.
func (v *VM) Device(name string) string { return v.nic(name).Device }

// NICs returns the guest's interfaces.
func (v *VM) NICs() []NIC { return slices.Clone(v.nics) }

// addNIC gives the guest a NIC with the MAC of a pod's interface. It keeps that MAC in later pods.
func (v *VM) addNIC(a Attachment) {
	for i := 0; ; i++ {
		device := fmt.Sprint("eth", i)
		if !slices.ContainsFunc(v.nics, func(n NIC) bool { return n.Device == device }) {
			v.nics = append(v.nics, NIC{Name: a.name, Device: device, MAC: a.mac, Down: a.down})
			return
		}
	}
}

func (v *VM) runGuest(ctx context.Context, p *Pod) error {
	v.pod = p
	if p.NS == nil {
		return nil
	}
	if v.Guest == nil {
		ns, err := v.sim.Nodes.AddNamespace(ctx, "vm-"+p.UID[:8])
		if err != nil {
			return err
		}
		v.Guest = &namespaceGuest{ns: ns, devices: map[string]*device{}}
	}
	return v.Guest.Run(ctx, p, v.nics)
}

func (v *VM) stopGuest(ctx context.Context) error {
	guest := v.Guest
	if v.Guest = nil; guest == nil {
		return nil
	}
	return guest.Stop(ctx)
}

// NS returns the network namespace that acts as the guest, or nil.
func (v *VM) NS() *netns.NS {
	if g, ok := v.Guest.(*namespaceGuest); ok {
		return g.ns
	}
	return nil
}

// Lease configures an interface of the guest's namespace by DHCP, and returns the options under udhcpc's names. The
// pod network gets what KubeVirt's masquerade binding offers, and leads nowhere. The first default route stays.
func (v *VM) Lease(ctx context.Context, name string) (lease map[string]string, err error) {
	device := v.Device(name)
	if v.NS() == nil || device == "" {
		return nil, fmt.Errorf("VM %s/%s has no namespace with an interface %q", v.Namespace, v.Name, name)
	}
	if !v.pod.attachment(name).secondary() {
		return map[string]string{"ip": "10.0.2.2", "mask": "24", "router": "10.0.2.1"},
			v.NS().Batch(ctx, fmt.Sprintf("address add 10.0.2.2/24 dev %s\nroute append default via 10.0.2.1\n", device))
	}
	err = retry(ctx, func(ctx context.Context) (err error) {
		if lease, err = probe.Lease(ctx, v.NS(), device); err != nil {
			return errors.Join(err, ErrRetry)
		}
		return nil
	})
	return lease, err
}

// Boot calls Lease for each interface in order, and returns the first lease of a Multus network.
func (v *VM) Boot(ctx context.Context) (first map[string]string, err error) {
	for _, n := range v.nics {
		lease, err := v.Lease(ctx, n.Name)
		if err != nil {
			return nil, err
		}
		if first == nil && v.pod.attachment(n.Name).secondary() {
			first = lease
		}
	}
	return first, nil
}

// Whisper sends from the target pod of a migration what its kernel may send with the VM's MACs.
func (v *VM) Whisper() (err error) {
	for _, n := range v.nics {
		if a := v.target.attachment(n.Name); a.secondary() && a.name != "" && v.target.NS != nil {
			err = errors.Join(err, nic.Solicit(v.target.NS, a.id()+"-nic", n.MAC))
		}
	}
	return err
}

func (a Attachment) id() string { return strings.TrimPrefix(a.Interface, "pod") }

// Tap returns the tap that a guest creates in the pod for an interface, its MTU, and the bridge that it must join.
func (p *Pod) Tap(name string) (tap string, mtu int, bridge string) {
	a := p.attachment(name)
	return "tap" + a.id(), a.Plugin.MTU, "k6t-" + a.id()
}

// bind does to a pod's interfaces what KubeVirt's bridge binding does:
//
//	podID (renamed ID-nic, with another MAC) ── k6t-ID (bridge) ── tapID
//	podID (new, down, connected to nothing) keeps the name and the MAC
//
// KubeVirt uses a dummy device for the last, which not every kernel has.
func (p *Pod) bind(ctx context.Context) error {
	for _, a := range p.attachments {
		if p.NS == nil || !a.secondary() {
			continue
		}
		if err := p.NS.Batch(ctx, fmt.Sprintf(`link add k6t-%[1]s type bridge mcast_snooping 0
			link set k6t-%[1]s addrgenmode none
			link set k6t-%[1]s up
			link set pod%[1]s down
			link set pod%[1]s name %[1]s-nic
			link set %[1]s-nic addrgenmode none
			link set %[1]s-nic address %[2]s master k6t-%[1]s up
			link set %[1]s-nic type bridge_slave learning off
			link add pod%[1]s address %[3]s mtu %[4]d type bridge
`, a.id(), randomMAC(), a.mac, a.Plugin.MTU)); err != nil {
			return err
		}
	}
	return nil
}
