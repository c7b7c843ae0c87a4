package testcluster

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvnet/integration/kubernetes/internal/kubevirt"
)

// qemu is one QEMU process. Its sockets and console log are in dir.
type qemu struct{ dir string }

// qemuGuest is a guest with one interface in QEMU.
type qemuGuest struct {
	*nodes
	pod     *kubevirt.Pod
	process *qemu // in pod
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
		err = errors.Join(g.process.migrate(next), g.Stop(ctx))
	}
	g.pod, g.process = p, next
	return err
}

func (g *qemuGuest) Stop(context.Context) error {
	if g.process == nil {
		return nil
	}
	_, err := g.c.Node(g.pod.Node).Try(fmt.Sprintf("[ ! -e %[1]s/pid ] || kill $(cat %[1]s/pid)", g.process.dir))
	return err
}

// start starts QEMU on a new tap in a pod. If the guest runs already, QEMU waits for it instead of booting.
func (g *qemuGuest) start(p *kubevirt.Pod, nic kubevirt.NIC) (*qemu, error) {
	q := &qemu{dir: filepath.Join(g.c.Dir, "qemu-"+p.UID[:8])}
	options := ""
	if g.process != nil {
		options = "-incoming unix:$dir/incoming"
	}
	tap, mtu, bridge := p.Tap(nic.Name)
	_, err := g.c.Node(p.Node).Try(fmt.Sprintf(`dir=%s ns=%s tap=%s mtu=%d bridge=%s mac=%s
		mkdir $dir
		ip -n $ns tuntap add $tap mode tap vnet_hdr
		ip -n $ns link set $tap mtu $mtu master $bridge up
		nsenter --net=/run/netns/$ns qemu-system-x86_64 -accel tcg -m 192 -nodefaults -display none -no-reboot -daemonize -pidfile $dir/pid \
			-kernel $KVNET_K8S/guest/kernel -initrd $KVNET_K8S/guest/initrd \
			-append 'console=ttyS0 quiet panic=-1 mitigations=off no_timer_check cryptomgr.notests' \
			-netdev tap,id=n,ifname=$tap,script=no,downscript=no -device virtio-net-pci,netdev=n,romfile=,mac=$mac \
			-serial file:$dir/console.log -serial unix:$dir/shell,server=on,wait=off -qmp unix:$dir/qmp,server=on,wait=off %s`,
		q.dir, g.sandboxes[p], tap, mtu, bridge, nic.MAC, options))
	return q, err
}

func (q *qemu) waitBoot(t testing.TB) {
	t.Helper()
	Eventually(t, "the guest boots", func() error {
		console, err := os.ReadFile(q.dir + "/console.log")
		if err == nil && !strings.Contains(string(console), "guest is up") {
			return fmt.Errorf("its console has:\n%s", console)
		}
		return err
	})
}

func (q *qemu) dial(socket string) (net.Conn, error) {
	conn, err := net.DialTimeout("unix", filepath.Join(q.dir, socket), Limit)
	if err != nil {
		return nil, err
	}
	return conn, conn.SetDeadline(time.Now().Add(Limit))
}

// exec speaks the protocol of guest/init.
func (q *qemu) exec(command string) (string, error) {
	conn, err := q.dial("shell")
	if err != nil {
		return "", err
	}
	defer conn.Close()
	if _, err := fmt.Fprintln(conn, command); err != nil {
		return "", err
	}
	var out strings.Builder
	for lines := bufio.NewReader(conn); ; {
		line, err := lines.ReadString('\n')
		if err != nil {
			return "", fmt.Errorf("%s: read from the guest: %w", command, err)
		}
		text, code, last := strings.Cut(line, "@end ")
		out.WriteString(text)
		if code == "0\n" {
			return out.String(), nil
		}
		if last {
			return "", fmt.Errorf("%s: exit code %s%s", command, code, &out)
		}
	}
}

// migrate sends the guest to another QEMU and waits until it has arrived.
func (q *qemu) migrate(to *qemu) error {
	conn, err := q.dial("qmp")
	if err != nil {
		return err
	}
	defer conn.Close()
	if _, err := fmt.Fprintf(conn, `{"execute":"qmp_capabilities"}
		{"execute":"migrate-set-capabilities","arguments":{"capabilities":[{"capability":"events","state":true}]}}
		{"execute":"migrate","arguments":{"uri":"unix:%s/incoming"}}`, to.dir); err != nil {
		return err
	}
	for messages := json.NewDecoder(conn); ; {
		var m struct {
			Error struct{ Desc string }
			Event string
			Data  struct{ Status string }
		}
		switch err := messages.Decode(&m); {
		case err != nil:
			return fmt.Errorf("read from QEMU: %w", err)
		case m.Error.Desc != "":
			return errors.New(m.Error.Desc)
		case m.Event == "MIGRATION" && m.Data.Status == "failed":
			return errors.New("QEMU reports that the migration failed")
		case m.Event == "MIGRATION" && m.Data.Status == "completed":
			return nil
		}
	}
}
