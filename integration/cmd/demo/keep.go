package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"kvnet/integration/lab"
)

// listenerVariable tells the program, once it has restarted in its own network namespace, which file
// descriptor is its listener in the machine's.
const listenerVariable = "DEMO_LISTENER"

// listenOnMachine listens on the machine's loopback address. It must be called before testns.Enter,
// which restarts the program: the first call opens the socket, and the second one inherits it.
func listenOnMachine(port uint) (net.Listener, error) {
	if fd, err := strconv.Atoi(os.Getenv(listenerVariable)); err == nil {
		inherited := os.NewFile(uintptr(fd), "listener")
		defer inherited.Close() // so that the switches do not inherit it
		return net.FileListener(inherited)
	}
	// Only loopback, because the demo's server accepts the default accounts.
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: int(port)})
	if err != nil {
		return nil, err
	}
	raw, err := listener.SyscallConn()
	if err != nil {
		return nil, err
	}
	var inheritErr error
	err = raw.Control(func(fd uintptr) {
		_, clearErr := unix.FcntlInt(fd, unix.F_SETFD, 0) // clears close-on-exec
		inheritErr = errors.Join(clearErr, os.Setenv(listenerVariable, fmt.Sprint(fd)))
	})
	return listener, errors.Join(err, inheritErr)
}

// addSpareVMs repairs w2, and attaches the VMs of docs/tasks/rest.md. They pass nothing until the user creates their ports.
func (d *demo) addSpareVMs(ctx context.Context) {
	d.step("Start Open vSwitch on w2 again, and attach two VMs that have no port yet")
	d.do(func() error { return d.lab.Node("w2").StartSwitch(ctx) })
	d.admin.run(ctx, "kvnet wait nodes --all --timeout 1m")
	for n := 1; n <= 2; n++ {
		vm := d.newVM(ctx, fmt.Sprint("web", n))
		d.plug(ctx, vm, lab.Worker(n), fmt.Sprint("02:00:00:00:02:0", n))
		vm.run(ctx, fmt.Sprintf("ip address add 10.10.0.1%d/24 dev eth0; ip route add default via 10.10.0.1", n))
	}
}

// addExampleMachines adds what the examples of Swagger UI describe: the VM app1, and the upstream router of network ext1.
func (d *demo) addExampleMachines(ctx context.Context) {
	d.step("Attach the VM and the upstream router of Swagger UI's examples")
	vm := d.newVM(ctx, "app1")
	d.plug(ctx, vm, lab.Worker(1), "02:00:00:00:00:11")
	vm.run(ctx, "ip address add 10.10.0.11/24 dev eth0; ip route add default via 10.10.0.1")
	d.do(func() error {
		upstream, err := d.lab.AddExternalHost(ctx, lab.HostConfig{
			Name: "ext1", MAC: "02:00:00:00:01:fe", Address: "203.0.113.1/24", Extra: []string{lab.InternetIP + "/32"}, VLAN: 200,
		})
		if err != nil {
			return err
		}
		return d.serveHTTP(shell{d, upstream.Name, upstream.NS})
	})
}

// keepRunning forwards the listener to the server until the user interrupts. The demo's time limit
// does not apply. Meanwhile the link machines leads to a directory with the network namespaces.
func (d *demo) keepRunning(ctx context.Context, listener net.Listener, machines string) error {
	d.details(func() {
		d.addSpareVMs(ctx)
		d.addExampleMachines(ctx)
	})
	d.do(func() error { return d.linkNamespace(d.ext) })
	if d.err != nil {
		return d.err
	}
	_ = os.Remove(machines) // a killed demo leaves it behind
	if err := os.Symlink(filepath.Join(d.lab.Dir, "netns"), machines); err != nil {
		return fmt.Errorf("link to the lab's machines: %w", err)
	}
	defer os.Remove(machines)

	ctx, stop := signal.NotifyContext(context.WithoutCancel(ctx), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	d.Say("The lab keeps running until you press Ctrl-C", fmt.Sprintf(`
   Swagger UI:   http://%[1]s/      (user onos, password rocks)
   Status page:  http://%[1]s/ui/
   Commands:     KVNET_URL=http://%[1]s KVNET_PASSWORD=rocks bin/kvnet get ports
   In a VM:      sudo nsenter --net=%[2]s/vm1 curl --noproxy '*' 10.10.0.12

w2 runs again. The VMs web1 and web2 wait for the objects of docs/tasks/rest.md,
and app1 for those of Swagger UI's examples. kvnet check warns of each until it has a port.
The examples' node worker-1 and Kubernetes API server do not exist, so kvnet check
reports them until the last examples delete them.
`, listener.Addr(), machines))
	proxy := &http.Server{Handler: d.server.Proxy(), ReadHeaderTimeout: 10 * time.Second}
	defer context.AfterFunc(ctx, func() { _ = proxy.Close() })()
	if err := proxy.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("forward %s to the server: %w", listener.Addr(), err)
	}
	return nil
}
