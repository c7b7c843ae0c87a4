// Package qemu runs and migrates the guest that integration/guest/build makes.
package qemu

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// Program is the emulator.
const Program = "qemu-system-x86_64"

// Process is one QEMU process.
type Process struct {
	// Dir has its sockets and its console log.
	Dir string
	// Timeout bounds each command, and a migration.
	Timeout time.Duration
}

// Guest is a guest with one interface. It gets its address by DHCP, serves its MAC over HTTP and echoes on TCP port 7.
type Guest struct {
	// Image is the folder with its kernel and initrd.
	Image    string
	Tap, MAC string
	// Offloads leaves checksums and segmentation to the host.
	Offloads bool
	// Incoming waits for a migration instead of booting.
	Incoming bool
}

// Args are the arguments of Program.
func (q *Process) Args(g Guest) []string {
	tap := "tap,id=n,script=no,downscript=no,ifname=" + g.Tap
	if !g.Offloads {
		tap += ",vnet_hdr=off"
	}
	args := []string{
		"-accel", "tcg", "-m", "192", "-nodefaults", "-display", "none", "-no-reboot", "-kernel", g.Image + "/kernel", "-initrd", g.Image + "/initrd",
		"-append", "console=ttyS0 quiet panic=-1 mitigations=off no_timer_check cryptomgr.notests",
		"-netdev", tap, "-device", "virtio-net-pci,netdev=n,romfile=,mac=" + g.MAC,
		"-serial", "file:" + q.Dir + "/console.log", "-serial", "unix:" + q.Dir + "/shell,server=on,wait=off", "-qmp", "unix:" + q.Dir + "/qmp,server=on,wait=off",
	}
	if g.Incoming {
		args = append(args, "-incoming", "unix:"+q.Dir+"/incoming")
	}
	return args
}

// Booted returns an error until the guest takes commands.
func (q *Process) Booted() error {
	console, err := os.ReadFile(q.Dir + "/console.log")
	if err == nil && !strings.Contains(string(console), "guest is up") {
		return fmt.Errorf("its console has:\n%s", console)
	}
	return err
}

func (q *Process) dial(socket string) (net.Conn, error) {
	conn, err := net.DialTimeout("unix", filepath.Join(q.Dir, socket), q.Timeout)
	if err != nil {
		return nil, err
	}
	return conn, conn.SetDeadline(time.Now().Add(q.Timeout))
}

// Exec runs one line in the shell of the guest.
func (q *Process) Exec(command string) (string, error) {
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

// Migrate sends the guest to another QEMU and waits until it has arrived.
func (q *Process) Migrate(to *Process) error {
	conn, err := q.dial("qmp")
	if err != nil {
		return err
	}
	defer conn.Close()
	if _, err := fmt.Fprintf(conn, `{"execute":"qmp_capabilities"}
		{"execute":"migrate-set-capabilities","arguments":{"capabilities":[{"capability":"events","state":true}]}}
		{"execute":"migrate","arguments":{"uri":"unix:%s/incoming"}}`, to.Dir); err != nil {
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
