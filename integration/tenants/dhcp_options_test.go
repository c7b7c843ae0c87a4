package tenants

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
)

// udhcpcLease returns what BusyBox's client is told.
func (s *site) udhcpcLease(vm *host) (lease map[string]string) {
	s.T.Helper()
	s.RunIP(vm, "address", "flush", "dev", "eth0")
	s.Eventually("a lease for "+vm.Name, func() (err error) {
		lease, err = probe.Lease(s.Ctx, vm.NS, "eth0")
		return err
	})
	return lease
}

// dhclientLease returns the lease file of ISC's client, which configures nothing.
func (s *site) dhclientLease(vm *host) (lease string) {
	s.T.Helper()
	config := s.writeFile(vm.Name+".conf", "request subnet-mask, host-name, domain-name, domain-search, ntp-servers, tftp-server-name;\n")
	file := s.writeFile(vm.Name+".leases", "")
	defer s.startDaemon(vm, "dhclient", "-d", "--no-pid", "-sf", "/bin/true", "-cf", config, "-lf", file, "eth0")()
	s.Eventually("dhclient has a lease for "+vm.Name, func() error {
		content, err := os.ReadFile(file)
		if lease = string(content); !strings.Contains(lease, "}") {
			return errors.Join(err, errors.New("its file has none"))
		}
		return nil
	})
	return lease
}

func dhcpOptions(s *site, l layout) {
	options := func(domain string) object {
		return object{"dhcpOptions": object{
			"hostName": true, "domainName": domain, "searchDomains": []string{domain, "example.org"},
			"ntpServers": []string{"10.10.0.3", "10.10.0.2"}, "bootServer": "10.10.0.4", "bootFile": domain + "/boot.0",
		}}
	}
	red := s.AddVM("red", s.AddNetwork("red", l, testsite.FirstSubnet, options("red.test")), w1, 11, testsite.Unconfigured)
	blue := s.AddVM("blue", s.AddNetwork("blue", l, testsite.FirstSubnet, options("blue.test")), w1, 11, testsite.Unconfigured)
	plain := s.AddVM("plain", s.AddNetwork("plain", l, testsite.FirstSubnet), w1, 11, testsite.Unconfigured)
	s.Settle()
	without := s.udhcpcLease(plain)
	for domain, vm := range map[string]*host{"red.test": red, "blue.test": blue} {
		lease := s.udhcpcLease(vm)
		for name, want := range map[string]string{
			"hostname": vm.Name, "domain": domain, "search": domain + " example.org", "ntpsrv": "10.10.0.3 10.10.0.2",
			"siaddr": "10.10.0.4", "tftp": "10.10.0.4", "boot_file": domain + "/boot.0", "bootfile": domain + "/boot.0",
		} {
			if lease[name] != want {
				s.T.Errorf("udhcpc in %s: %s is %q, want %q", vm.Name, name, lease[name], want)
			}
			if got := without[name]; got != "" && got != "10.10.0.1" {
				s.T.Errorf("a network without options gives %s %q", name, got)
			}
		}
	}
	if story := s.describePort(red); !strings.Contains(story, "host name "+red.Name+", domain red.test") {
		s.T.Errorf("describe does not show the lease: %s", story)
	}
	lease := s.dhclientLease(red)
	for _, want := range []string{
		fmt.Sprintf("option host-name %q;", red.Name), `option domain-name "red.test";`, `option domain-search "red.test.", "example.org.";`,
		"option ntp-servers 10.10.0.3,10.10.0.2;", `option tftp-server-name "10.10.0.4";`, `filename "red.test/boot.0";`,
	} {
		if !strings.Contains(lease, want) {
			s.T.Errorf("dhclient's lease lacks %s\n%s", want, lease)
		}
	}
}

// describePort returns what `kvnet describe` shows of a VM's port, apart from its rules.
func (s *site) describePort(vm *host) string {
	s.T.Helper()
	var story struct {
		Decided  []struct{ Name, Value string }
		Warnings []string
	}
	s.NoError(s.Read(s.Ctx, "/kvnet/v1/describe/port/"+vm.MAC.String(), &story))
	return fmt.Sprint(story)
}

func (s *site) declines(vm *host) bool {
	s.T.Helper()
	return strings.Contains(s.describePort(vm), fmt.Sprintf("declined %s (DHCPDECLINE)", vm.Addr))
}

func declinedLease(s *site, l layout) {
	n := s.AddNetwork("red", l, testsite.FirstSubnet)
	s.AddMachine("lan", lab.SegmentProvider, n.Address(11))
	vm := s.AddVM("red", n, w1, 11, testsite.Unconfigured)
	other := s.AddVM("blue", s.AddNetwork("blue", vxlan, testsite.FirstSubnet), w1, 11, testsite.Unconfigured)
	s.Settle()
	probing := []string{"udhcpc", "-i", "eth0", "-f", "-q", "-a", "-A", "1", "-T", "1", "-s", "/bin/true"}
	kill := s.startDaemon(vm, "busybox", probing...)
	s.Eventually("the port shows the decline", func() error {
		if !s.declines(vm) {
			return errors.New("it does not")
		}
		return nil
	})
	kill()
	if s.Output(other, "busybox", probing...); s.declines(other) {
		s.T.Error("another tenant's port with the address shows the decline")
	}
	s.UpdatePort(vm, object{"ipAddress": n.Address(12)})
	if s.declines(vm) {
		s.T.Error("the port has another address, and still shows the decline")
	}
}

// bootProgram is a PXE boot program of several TFTP blocks. Its last instructions end QEMU with status 2*value+1.
func bootProgram(value byte) []byte {
	const padding = 5000
	program := binary.LittleEndian.AppendUint16([]byte{0xe9}, padding) // jmp over the padding
	return append(append(program, make([]byte, padding)...),
		0xb0, value, // mov al, value
		0xe6, 0xf4, // out 0xf4, al: isa-debug-exit
		0xf4) // hlt
}

// bootByPXE runs a diskless QEMU guest in the place of a VM, and returns QEMU's exit status.
func (s *site) bootByPXE(vm *host) int {
	s.T.Helper()
	s.needRealClock()
	for _, command := range []string{
		"link set eth0 address 02:00:00:00:00:01", // the guest has the port's MAC
		"link add br0 up type bridge", "tuntap add tap0 mode tap", "link set tap0 master br0 up", "link set eth0 master br0",
	} {
		s.RunIP(vm, strings.Fields(command)...)
	}
	out, err := vm.Command(s.Within(5*time.Minute), "qemu-system-x86_64", "-accel", "tcg", "-m", "64", "-nodefaults", "-nographic", "-serial", "stdio",
		"-boot", "order=n,reboot-timeout=1000", "-device", "isa-debug-exit,iobase=0xf4",
		"-netdev", "tap,id=net,ifname=tap0,script=no,downscript=no", "-device", "virtio-net-pci,netdev=net,mac="+vm.MAC.String()).CombinedOutput()
	exit, ok := errors.AsType[*exec.ExitError](err)
	if !ok || exit.ExitCode() <= 1 {
		s.T.Fatalf("QEMU in %s: %v\n%s", vm.Name, err, out)
	}
	return exit.ExitCode()
}

// pxeBoot gives two tenants equal addresses and file names. The guests' groups admit no incoming connection.
func pxeBoot(s *site, l layout) {
	guests := map[byte]*host{}
	for value, name := range map[byte]string{20: "red", 30: "blue"} {
		n := s.AddNetwork(name, l, testsite.FirstSubnet, object{"dhcpOptions": object{"bootServer": "10.10.0.2", "bootFile": "boot.0"}})
		root := filepath.Join(s.Lab.Dir, n.ID)
		s.NoError(os.Mkdir(root, 0o700))
		s.NoError(os.Chmod(s.writeFile(filepath.Join(n.ID, "boot.0"), string(bootProgram(value))), 0o644)) // dnsmasq serves root's files only if all may read them
		s.startDaemon(s.AddVM("tftp", n, w2, 2), "dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--port=0", "--enable-tftp", "--tftp-root="+root)
		guests[value] = s.AddVM(name, n, w1, 11, testsite.Unconfigured, testsite.InGroups(testsite.EgressOnly))
	}
	s.Settle()
	for value, vm := range guests {
		if got, want := s.bootByPXE(vm), 2*int(value)+1; got != want {
			s.T.Errorf("%s booted a program that ends with %d, want its own, which ends with %d", vm.Name, got, want)
		}
	}
}

// tftpWithoutAddress has a client and a server whose ports have no ipAddress, and whose groups allow only the request.
func tftpWithoutAddress(s *site, l layout) {
	only := func(direction string) testsite.VMOption {
		return testsite.InGroups(s.AddGroup(s.NewName("tftp"), object{"direction": direction, "protocol": "UDP", "portRangeMin": tftpPort, "portRangeMax": tftpPort}))
	}
	n := s.AddNetwork("red", l, testsite.FirstSubnet, object{"dhcp": false})
	client, bystander := s.AddVM("client", n, w1, 11, testsite.WithoutIPAddress, only("egress")), s.AddVM("other", n, w2, 14)
	near, far := s.AddVM("near", n, w1, 2), s.AddVM("far", n, w2, 3, testsite.WithoutIPAddress, only("ingress"))
	stranger := s.AddVM("blue", s.AddNetwork("blue", l, testsite.FirstSubnet, object{"dhcp": false}), w1, 2, testsite.WithoutIPAddress)
	s.Settle()
	for _, tftpServer := range []*host{near, far} {
		f := fileTransfer{site: s, name: "from " + tftpServer.Name, client: client, server: tftpServer, bystander: bystander}
		f.expectTFTP()
		_, seen := f.requestTFTP()
		s.ExpectDrop("TFTP data from another tenant", func(payload []byte) error {
			return stranger.SendUDP(endpoint{MAC: stranger.MAC, IP: tftpServer.Addr}, client.Endpoint(), 2000, layers.UDPPort(seen.Port()), payload)
		}, client)
	}
}
