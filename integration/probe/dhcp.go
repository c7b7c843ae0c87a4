package probe

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"syscall"

	"kvnet/integration/netns"
)

// leaseScript is what the DHCP client runs when something happens. It configures the interface
// as RFC 3442 wants, and shows what the client was told.
const leaseScript = `#!/bin/sh
[ "$1" = bound ] || exit 0
ip addr add "$ip/$mask" dev "$interface" || exit 1
env
routes=$staticroutes
[ -n "$routes" ] || [ -z "$router" ] || routes="0.0.0.0/0 $router"
set -- $routes
while [ $# -gt 1 ]; do
	ip route add "$1" via "$2" dev "$interface" || exit 1
	shift 2
done
`

// Lease asks for an address for an interface by a real DHCP client (busybox udhcpc), which
// configures it. It returns what the client was told, by the client's names of the options. The
// error is that of the client if nobody answers three questions.
func Lease(ctx context.Context, ns *netns.NS, iface string) (map[string]string, error) {
	// A child that is forked while the script is open for writing would make it fail with ETXTBSY.
	syscall.ForkLock.RLock()
	unlock := sync.OnceFunc(syscall.ForkLock.RUnlock)
	defer unlock()
	script, err := os.CreateTemp("", "kvnet-lease-")
	if err != nil {
		return nil, fmt.Errorf("make a script for the DHCP client: %w", err)
	}
	defer os.Remove(script.Name())
	_, err = script.WriteString(leaseScript)
	if err == nil {
		err = script.Chmod(0o755)
	}
	if closed := script.Close(); err == nil {
		err = closed
	}
	unlock()
	if err != nil {
		return nil, fmt.Errorf("write the script of the DHCP client: %w", err)
	}
	out, err := ns.Command(ctx, "busybox", "udhcpc", "-i", iface, "-f", "-q", "-n", "-t", "3", "-T", "1",
		"-O", "staticroutes", "-O", "mtu", "-O", "search", "-O", "tftp", "-O", "bootfile", "-s", script.Name()).CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("ask for an address at %s in %s: %w: %s", iface, ns.Name, err, out)
	}
	told := map[string]string{}
	for line := range strings.Lines(string(out)) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), "="); ok {
			told[name] = value
		}
	}
	return told, nil
}
