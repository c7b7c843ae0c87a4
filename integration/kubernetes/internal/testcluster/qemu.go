package testcluster

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// qemu is one QEMU process. Its sockets and console log are in dir.
type qemu struct{ dir string }

// startQEMU starts QEMU on a launcher's tap. With incoming it waits for a migration instead of booting.
func (v *VM) startQEMU(t testing.TB, l *launcher, incoming bool) *qemu {
	t.Helper()
	q := &qemu{dir: filepath.Join(v.c.Dir, "qemu-"+l.pod.UID[:8])}
	options := ""
	if incoming {
		options = "-incoming unix:$dir/incoming"
	}
	v.c.Node(l.pod.Node).Run(t, fmt.Sprintf(`dir=%s ns=%s tap=tap%s mac=%s
		mkdir $dir
		nsenter --net=/run/netns/$ns qemu-system-x86_64 -accel tcg -m 192 -nodefaults -display none -no-reboot -daemonize -pidfile $dir/pid \
			-kernel $KVNET_K8S/guest/kernel -initrd $KVNET_K8S/guest/initrd \
			-append 'console=ttyS0 quiet panic=-1 mitigations=off no_timer_check cryptomgr.notests' \
			-netdev tap,id=n,ifname=$tap,script=no,downscript=no -device virtio-net-pci,netdev=n,romfile=,mac=$mac \
			-serial file:$dir/console.log -serial unix:$dir/shell,server=on,wait=off -qmp unix:$dir/qmp,server=on,wait=off %s`,
		q.dir, l.pod.netns, strings.TrimPrefix(l.iface, "pod"), v.MAC, options))
	return q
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
