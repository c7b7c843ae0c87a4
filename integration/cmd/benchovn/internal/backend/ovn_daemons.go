package backend

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/ovs"
	"kvnet/model"
)

const (
	// schemaDir is where Debian's ovn-central keeps the database schemas.
	schemaDir = "/usr/share/ovn"
	// probeInterval, in milliseconds, replaces OVN's 5 s, with which busy daemons lose their connections.
	probeInterval = 60000
)

// StartOVN starts both databases, ovn-northd, and an ovn-controller on each node. They stop with the lab.
func StartOVN(ctx context.Context, l *lab.Bare, mode FloatingMode) (Backend, error) {
	o := &ovn{gateways: l.Gateways, mode: mode}
	var err error
	if o.north, err = startDatabase(ctx, l, "OVN_Northbound", "nb"); err != nil {
		return nil, err
	}
	if o.south, err = startDatabase(ctx, l, "OVN_Southbound", "sb", "--remote=db:OVN_Southbound,SB_Global,connections"); err != nil {
		return nil, err
	}
	var t transaction
	t.insert("SB_Global", "", object{
		"connections": t.insert("Connection", "", object{"target": "ptcp:6642:" + lab.ServerIP, "inactivity_probe": probeInterval}),
	})
	if err := o.south.commit(ctx, t); err != nil {
		return nil, err
	}
	if err := spawn(l, l.ServerNS, l.Dir, "northd", "ovn-northd", "--ovnnb-db=unix:"+o.north.socket, "--ovnsb-db=unix:"+o.south.socket); err != nil {
		return nil, err
	}
	for _, node := range l.NodeBody().Nodes {
		if err := startController(ctx, l, l.Node(node.Hostname), node.DataIP); err != nil {
			return nil, err
		}
	}
	t = nil
	for _, name := range slices.Concat(l.Gateways, l.Workers) {
		t.waitRow("Chassis", where("name", name))
	}
	if err := o.south.commit(ctx, t); err != nil {
		return nil, err
	}
	if err := o.registerAbsent(ctx, l); err != nil {
		return nil, err
	}
	return o, o.createExternalNetwork(ctx)
}

// registerAbsent adds a chassis with the features that a running worker announces. If one chassis lacks a
// feature, ovn-northd falls back to an older pipeline for all.
func (o *ovn) registerAbsent(ctx context.Context, l *lab.Bare) error {
	features, err := o.south.read(ctx, "Chassis", where("name", Worker1), "other_config")
	if err != nil {
		return err
	}
	var t transaction
	dataIP := lab.DataIP(l.Tunnels, absentHost).String()
	encap := t.insert("Encap", Absent, object{"type": "geneve", "ip": dataIP, "chassis_name": Absent, "options": stringMap("csum", checksums(l))})
	t.insert("Chassis", Absent, object{"name": Absent, "hostname": Absent, "other_config": features, "encaps": encap})
	return o.south.commit(ctx, t)
}

// checksums says whether OVN's tunnels have UDP checksums. They do where kvnet asks for them.
func checksums(l *lab.Bare) string { return strconv.FormatBool(l.Tunnels == model.IPv6) }

func startDatabase(ctx context.Context, l *lab.Bare, name, short string, args ...string) (database, error) {
	file, d := filepath.Join(l.Dir, short+".db"), database{name, filepath.Join(l.Dir, short+".sock")}
	if out, err := exec.CommandContext(ctx, "ovsdb-tool", "create", file, filepath.Join(schemaDir, "ovn-"+short+".ovsschema")).CombinedOutput(); err != nil {
		return d, fmt.Errorf("create %s (is ovn-central installed?): %w: %s", name, err, strings.TrimSpace(string(out)))
	}
	if err := spawn(l, l.ServerNS, l.Dir, short, "ovsdb-server", append(args, file, "--remote=punix:"+d.socket)...); err != nil {
		return d, err
	}
	for {
		conn, err := new(net.Dialer).DialContext(ctx, "unix", d.socket)
		if err == nil {
			return d, conn.Close()
		}
		if ctx.Err() != nil {
			return d, fmt.Errorf("wait for %s: %w", name, err)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

func startController(ctx context.Context, l *lab.Bare, n *lab.Node, dataIP string) error {
	settings := []string{
		"system-id=" + n.Name, "ovn-remote=tcp:" + lab.ServerIP + ":6642", fmt.Sprint("ovn-remote-probe-interval=", probeInterval),
		"ovn-encap-type=geneve", "ovn-encap-ip=" + strconv.Quote(dataIP), "ovn-encap-csum=" + checksums(l),
	}
	if !ovs.InKernel() {
		settings = append(settings, "ovn-bridge-datapath-type=netdev")
	}
	if slices.Contains(l.GatewayNodes(), n.Name) {
		if err := n.AddBridge(ctx, ovs.Bridge{Name: lab.BrExternal, Ports: []ovs.Port{{Name: lab.IntfExternal}}}); err != nil {
			return err
		}
		settings = append(settings, "ovn-bridge-mappings=external:"+lab.BrExternal)
	}
	args := []string{"set", "Open_vSwitch", "."}
	for _, s := range settings {
		args = append(args, "external_ids:"+s)
	}
	// Only kvnet needs the database to listen on the management network.
	if err := n.Vsctl(ctx, append(args, "--", "del-manager")...); err != nil {
		return err
	}
	return spawn(l, n.NS, n.Dir, "controller", "ovn-controller", "unix:"+filepath.Join(n.Dir, "db.sock"))
}

// spawn runs a daemon until the lab closes, with its sockets and its log in dir.
func spawn(l *lab.Bare, ns *netns.NS, dir, logName, program string, args ...string) error {
	if _, err := exec.LookPath(program); err != nil {
		return fmt.Errorf("%w: install ovn-central and ovn-host", err)
	}
	cmd := ns.Command(context.Background(), program, append(args, "--log-file="+filepath.Join(dir, logName+".log"))...)
	cmd.Env = append(os.Environ(), "OVS_RUNDIR="+dir, "OVN_RUNDIR="+dir, "OVS_SYSCONFDIR="+dir, "OVN_SYSCONFDIR="+dir)
	if err := netns.Spawn(cmd); err != nil {
		return fmt.Errorf("start %s: %w", program, err)
	}
	l.OnClose(func() error {
		err := cmd.Process.Kill()
		_ = cmd.Wait() // reports the signal
		return err
	})
	return nil
}
