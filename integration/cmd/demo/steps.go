package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"kvnet/integration/cluster"
	"kvnet/integration/internal/checkup"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
)

const picture = `vm1 ─ w1 ─┐            Each machine is a network namespace. w1 and w2 run VMs and routers
      │   ├─ ext       on Open vSwitch, joined by VXLAN and managed by a kvnet server.
vm2 ─ w2 ─┘            ext is 172.16.0.1 in network "outside", and 203.0.113.5 beyond.`

func (d *demo) play(ctx context.Context) error {
	fmt.Printf("\n%s\n", picture)
	d.details(func() { d.addNodes(ctx) })
	d.apply(ctx)
	d.attach(ctx)
	d.sendTraffic(ctx)
	d.addFloatingIP(ctx)
	d.trace(ctx)
	d.details(func() {
		d.inspect(ctx)
		d.balance(ctx)
		d.heal(ctx)
		d.migrate(ctx)
		d.step("Check nodes, tunnels and objects")
		d.admin.retry(ctx, "kvnet check", checkup.Healthy(0).String())
	})
	d.failOver(ctx)
	if d.err == nil && !d.verbose {
		fmt.Println("\nmake demo VERBOSE=1 also shows nodes, OpenFlow rules, a load balancer and a live migration.")
	}
	return d.err
}

func (d *demo) addNodes(ctx context.Context) {
	d.step("Register the nodes and the outside network. kvnet creates the bridges")
	d.admin.run(ctx, "cat nodes.yaml")
	d.admin.run(ctx, "kvnet apply -f nodes.yaml")
	d.admin.run(ctx, "kvnet wait nodes --all --timeout 1m")
	d.node("w1").run(ctx, "ovs-vsctl list-br", "br-gw", "br-int", "br-tun")
}

func (d *demo) apply(ctx context.Context) {
	d.step("Describe a network with two VMs")
	d.admin.run(ctx, "cat app.yaml")
	d.admin.run(ctx, "kvnet apply -f app.yaml")
}

func (d *demo) attach(ctx context.Context) {
	d.step("Attach the VMs with the CNI plugin")
	d.vm1 = d.startVM(ctx, 1)
	d.details(func() { d.vm2 = d.startVM(ctx, 2) })
}

// plug gives a VM an interface on a worker.
func (d *demo) plug(ctx context.Context, vm shell, worker, mac string) {
	config := fmt.Sprintf(`{"cniVersion":"1.0.0","name":"app","type":"kvnet","mtu":1450,"ovsdb":"unix:%s/db.sock"}`, d.lab.Node(worker).Dir)
	d.do(func() error { return os.WriteFile(filepath.Join(d.lab.Dir, "cni.json"), []byte(config), 0o644) })
	d.details(func() { d.node(worker).run(ctx, "cat cni.json") })
	d.node(worker).run(ctx, fmt.Sprintf(`CNI_COMMAND=ADD CNI_CONTAINERID=%[1]s CNI_NETNS=netns/%[1]s CNI_IFNAME=eth0 CNI_PATH=bin \
CNI_ARGS=MAC=%[2]s kvnet < cni.json > /dev/null`, vm.name, mac))
}

// startVM attaches VM n to w1 or w2 in turn, and lets it ask for its address.
func (d *demo) startVM(ctx context.Context, n int) shell {
	vm := d.newVM(ctx, fmt.Sprint("vm", n))
	d.plug(ctx, vm, lab.Worker(2-n%2), fmt.Sprint("02:00:00:00:00:0", n))
	d.details(func() { d.admin.run(ctx, "kvnet wait port "+vm.name+" --timeout 1m") })
	d.do(func() error {
		return cluster.Await(ctx, patience, "a DHCP lease for "+vm.name, func() error {
			lease, err := probe.Lease(ctx, vm.ns, "eth0")
			if err == nil {
				d.note("%s got %s/%s and the router %s by DHCP.", vm.name, lease["ip"], lease["mask"], lease["router"])
			}
			return err
		})
	})
	return vm
}

func (d *demo) sendTraffic(ctx context.Context) {
	d.step("Reach the other VM through a tunnel, and the outside through the router's address")
	d.vm1.retry(ctx, "curl -sSm 5 10.10.0.12", `^Hello from vm2 to 10\.10\.0\.11\n$`)
	snat := d.routerField(ctx, "external[0].ip")
	d.vm1.retry(ctx, "curl -sSm 5 203.0.113.5", "^Hello from ext to "+regexp.QuoteMeta(snat)+"\n$")
}

func (d *demo) addFloatingIP(ctx context.Context) {
	d.step("Give vm2 a floating IP through the REST API")
	d.admin.run(ctx, `curl -sSu onos:rocks 127.0.0.1:8181/onos/kubevirtnetworking/floating-ip -w '%{http_code}\n' \
-H 'Content-Type: application/json' -d '{"id": "www", "routerName": "edge", "vmName": "vm2",
"networkName": "outside", "floatingIp": "172.16.0.150", "fixedIp": "10.10.0.12"}'`, "^201\n$")
	d.details(func() {
		d.admin.run(ctx, "kvnet wait floating-ip www --timeout 1m")
		d.vm2.retry(ctx, "curl -sSm 5 203.0.113.5", `^Hello from ext to 172\.16\.0\.150\n$`)
	})
	d.ext.retry(ctx, "curl -sSm 5 172.16.0.150", `^Hello from vm2 to 172\.16\.0\.1\n$`)
}

func (d *demo) trace(ctx context.Context) {
	d.step("Ask why SSH does not work")
	const trace = "kvnet trace --from vm1 --to vm2 --tcp 22"
	d.details(func() {
		d.vm1.run(ctx, "! curl -sS --connect-timeout 1 10.10.0.12:22", `^curl: \(28\)`) // a timeout
		port := d.node("w1").run(ctx, "ovs-vsctl list-ports br-int | grep ^kv")
		d.admin.retry(ctx, trace, "interface "+strings.TrimSpace(port)+" is bound to VM vm1", "VXLAN tunnel")
	})
	d.admin.retry(ctx, trace+" | tail -n 6", "=> dropped on w2.*security group web")
}

func (d *demo) inspect(ctx context.Context) {
	d.step("Look at the ports, and at the OpenFlow rules of one object")
	d.admin.retry(ctx, "kvnet get ports -o wide", `vm1 .* w1 +bound`, `vm2 .* w2 +bound`)
	d.admin.retry(ctx, "kvnet get flows --owner fip/www", "installed")
}

// requests counts the answers of the load balancer by member.
const requests = "for i in $(seq 20); do curl -sSm 5 172.16.0.151; done | sort | uniq -c"

func (d *demo) balance(ctx context.Context) {
	d.step("Put a load balancer with a floating IP in front of two more VMs")
	d.admin.run(ctx, "cat balancer.yaml")
	d.admin.run(ctx, "kvnet apply -f balancer.yaml")
	d.startVM(ctx, 3)
	d.startVM(ctx, 4)
	d.ext.retry(ctx, requests, `^ +\d+ Hello from vm3 to 172\.16\.0\.1\n +\d+ Hello from vm4 to 172\.16\.0\.1\n$`)
}

func (d *demo) heal(ctx context.Context) {
	d.step("Delete the load balancer's OpenFlow group by hand. kvnet restores it")
	gateway := d.node("w2")
	gateway.run(ctx, "ovs-ofctl -O OpenFlow13 del-groups br-gw")
	gateway.retry(ctx, "ovs-ofctl -O OpenFlow13 dump-groups br-gw | grep -o 'group_id=[0-9]*,type=select'")
	d.ext.retry(ctx, requests, "vm3", "vm4")
}

func (d *demo) migrate(ctx context.Context) {
	d.step("Migrate a VM from w2 to w1")
	d.admin.run(ctx, `kvnet apply -f - <<< '{vmName: vm5, networkId: app, securityGroups: [web],
macAddress: "02:00:00:00:00:05", ipAddress: 10.10.0.15}'`)
	var vm *lab.Mobile
	d.do(func() (err error) {
		vm, err = d.lab.AddMobile(ctx, lab.HostConfig{Name: "vm5", MAC: "02:00:00:00:00:05", Address: "10.10.0.15/24", Gateway: "10.10.0.1"})
		return err
	})
	moveTo := func(worker, state string) {
		d.note("vm5 gets an interface on %s", worker)
		d.do(func() error {
			_, err := vm.Plug(ctx, d.lab.Node(worker), lab.BrInt)
			return err
		})
		d.admin.retry(ctx, "kvnet get port vm5 -o wide", " "+state)
		d.note("vm5 runs on %s", worker)
		d.do(func() error { return vm.Run(ctx, d.lab.Node(worker)) })
	}
	moveTo("w2", "bound")
	if d.err != nil {
		return
	}
	d.keepConnection(ctx, shell{d, vm.Name, vm.NS}, func() {
		moveTo("w1", "migrating")
		d.do(func() error { return vm.Unplug(ctx, d.lab.Node("w2")) })
		d.admin.retry(ctx, "kvnet get port vm5 -o wide", " w1 +bound")
	})
}

func (d *demo) failOver(ctx context.Context) {
	d.step("Kill Open vSwitch on w2, which runs the router")
	d.details(func() { d.admin.run(ctx, "kvnet get routers", " w2") })
	d.keepConnection(ctx, d.vm1, func() {
		d.do(d.lab.Node("w2").KillSwitch)
		d.admin.retry(ctx, "kvnet get routers", " w1")
	})
	d.details(func() { d.ext.retry(ctx, "curl -sSm 1 172.16.0.151", "vm3") }) // vm4 is on w2
}

// routerField reads a value that kvnet has chosen for the router.
func (d *demo) routerField(ctx context.Context, path string) (value string) {
	d.details(func() { value = d.admin.run(ctx, "kvnet get router edge -o 'jsonpath={."+path+"}'", `\w`) })
	return strings.TrimSpace(value)
}

// keepConnection checks that a TCP connection from a VM to the outside survives an event, and reports the gap in its pings.
func (d *demo) keepConnection(ctx context.Context, vm shell, event func()) {
	d.do(func() error {
		outside := netip.MustParseAddr(lab.InternetIP)
		service, err := probe.ServeTCP(d.ext.ns, netip.AddrPortFrom(outside, 7))
		if err != nil {
			return err
		}
		defer service.Close()
		connection, err := probe.OpenTCP(ctx, vm.ns, service.Address)
		if err != nil {
			return err
		}
		defer connection.Close()
		pings, err := probe.StartPing(vm.ns, outside, 10*time.Millisecond)
		if err != nil {
			return err
		}
		answer := func() error { // the gap is measured between answers
			before := pings.Answered()
			return cluster.Await(ctx, patience, "a reply to "+vm.name+"'s pings", func() error {
				if pings.Answered() < before+10 {
					return errors.New("none")
				}
				return nil
			})
		}
		d.do(answer)
		event()
		d.do(func() error { return connection.Echo("still there?", patience) })
		d.do(answer)
		gap := pings.Stop().LongestGap.Round(time.Millisecond)
		d.note("%s's open TCP connection to ext survived. Its pings paused for %s.", vm.name, gap)
		return d.err
	})
}
