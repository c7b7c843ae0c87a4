package testcluster

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"kvnet/integration/internal/qemu"
	"kvnet/integration/kubernetes/internal/kubevirt"
)

// qemuGuest is a guest with one interface in QEMU.
type qemuGuest struct {
	*nodes
	pod     *kubevirt.Pod
	process *qemu.Process // in pod
}

func (g *qemuGuest) Run(ctx context.Context, p *kubevirt.Pod, nics []kubevirt.NIC) error {
	if len(nics) != 1 || nics[0].Down {
		return fmt.Errorf("a QEMU guest needs one interface that is up, and has %v", nics)
	}
	next, err := g.start(p, nics[0])
	if err != nil {
		return err
	}
	if g.process != nil {
		err = errors.Join(g.process.Migrate(next), g.Stop(ctx))
	}
	g.pod, g.process = p, next
	return err
}

func (g *qemuGuest) Stop(context.Context) error {
	if g.process == nil {
		return nil
	}
	_, err := g.c.Node(g.pod.Node).Try(fmt.Sprintf("[ ! -e %[1]s/pid ] || kill $(cat %[1]s/pid)", g.process.Dir))
	return err
}

// start starts QEMU on a new tap in a pod. If the guest runs already, QEMU waits for it instead of booting.
func (g *qemuGuest) start(p *kubevirt.Pod, nic kubevirt.NIC) (*qemu.Process, error) {
	q := &qemu.Process{Dir: filepath.Join(g.c.Dir, "qemu-"+p.UID[:8]), Timeout: Limit}
	tap, mtu, bridge := p.Tap(nic.Name)
	args := q.Args(qemu.Guest{Image: "$KVNET_K8S/guest", Tap: tap, MAC: nic.MAC, Offloads: true, Incoming: g.process != nil})
	_, err := g.c.Node(p.Node).Try(fmt.Sprintf(`dir=%s ns=%s tap=%s mtu=%d bridge=%s
		mkdir $dir
		ip -n $ns tuntap add $tap mode tap vnet_hdr
		ip -n $ns link set $tap mtu $mtu master $bridge up
		nsenter --net=/run/netns/$ns %s -daemonize -pidfile $dir/pid "%s"`,
		q.Dir, g.sandboxes[p], tap, mtu, bridge, qemu.Program, strings.Join(args, `" "`)))
	return q, err
}
