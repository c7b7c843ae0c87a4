package cli

import (
	"fmt"
	"strings"
	"testing"

	"kvnet/model"
)

func TestAPortLosesItsChosenAddressInAPlainNetwork(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	const networks = "networks: [{name: app, cidr: 10.0.0.0/24}, {name: db, cidr: 10.1.0.0/24}, {name: lab, plain: true}]"
	port := func(fields string) command {
		return l.apply(`ports: [{vmName: vm, macAddress: "02:00:00:00:00:01", ` + fields + "}]")
	}
	hasAddress := func(want bool) {
		t.Helper()
		if p := l.db.Snapshot().Port(model.MAC{2, 0, 0, 0, 0, 1}); p.IP.IsValid() != want || p.IPGiven != want {
			t.Errorf("the port is %+v", p)
		}
	}
	l.expect(l.apply(networks), "created")
	l.expect(port("networkId: app, ipAddress: auto"), "created")
	l.expect(port("networkId: db, ipAddress: auto"), "configured")
	hasAddress(true)
	l.expect(port("networkId: lab, ipAddress: auto"), "^error: .*ipAddress: .*it is plain.*; remove ipAddress")
	l.expect(dryRun(DryRunServer, port("networkId: lab")), `configured \(dry run\)\n$`)
	l.expect(port("networkId: lab"), "configured\n$")
	hasAddress(false)
	l.expect(port("networkId: lab"), "unchanged\n$")

	l.expect(port("networkId: app, ipAddress: auto"), "configured")
	l.expect(l.withFile(networks, Session.DeleteAll), "deleted")
	l.expect(l.apply("networks: [{name: app, plain: true}]"), "created")
	l.expect(port("networkId: app"), "configured\n$")
	hasAddress(false)
}

func TestAPortInAPlainNetworkIsNotToldToKeepFieldsWithoutEffect(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	const port = `ports: [{vmName: vm, macAddress: "02:00:00:00:00:01", networkId: %s}]`
	l.expect(l.apply(`networks: [{name: app, cidr: 10.0.0.0/24, cidr6: "fd00::/64"}, {name: lab, plain: true}]
security-groups: [{name: g}]`), "created")
	l.expect(l.apply(fmt.Sprintf(port, `app, ipAddress: auto, ipAddress6: "fd00::7", securityGroups: [g],
  allowedAddresses: [10.0.0.9], bandwidth: {egressKbps: 1000}`)), "created")
	if out := l.output(fmt.Sprintf(port, "lab")); strings.Count(out, "is now removed") != 1 || !strings.Contains(out, "bandwidth") {
		t.Errorf("only the limit still has an effect, but got\n%s", out)
	}
}

func TestWritesBeyondThePortsOfAPlainNetworkNameTheLimit(t *testing.T) {
	t.Parallel()
	l := startServer(t)
	ports := func(network string, from, to int) command {
		var file strings.Builder
		for i := from; i <= to; i++ {
			fmt.Fprintf(&file, "- {vmName: vm%d, networkId: %s, macAddress: '02:00:00:00:%02x:%02x'}\n", i, network, i>>8, i&0xff)
		}
		return l.apply(file.String())
	}
	const lab = "networks: [{name: lab, plain: true}]"
	l.expect(l.apply(lab), "created")
	l.expect(ports("other", 0, 0), "created")
	onlyTheLast := `^(port/.*\n){256}Warning: port/02:00:00:00:01:01: .*limit of 256 ports.*\nport/.*\n$`
	l.expect(dryRun(DryRunServer, ports("lab", 1, model.MaxPlainPorts+1)), onlyTheLast)
	l.expect(ports("lab", 1, model.MaxPlainPorts+1), onlyTheLast)
	l.expect(ports("lab", 0, 0), "lab has 258 ports, but only the oldest 256 pass traffic")
	l.expect(l.withFile(lab, Session.DeleteAll), "deleted")
	l.expect(l.apply(lab), "lab has 258 ports, but only the oldest 256 pass traffic")
}
