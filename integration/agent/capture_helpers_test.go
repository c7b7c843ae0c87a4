package agent

import (
	"bytes"
	"errors"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"
	"github.com/gopacket/gopacket/pcapgo"

	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
)

// capture is a running `kvnet capture`.
type capture struct {
	s              *site
	cmd            *exec.Cmd
	pcap, messages string // files
}

// captureCommand talks to the last server, because any of them must serve a capture.
func (s *site) captureCommand(args ...string) *exec.Cmd { return s.clientCommand("capture", args...) }

func (s *site) clientCommand(verb string, args ...string) *exec.Cmd {
	return s.Client(s.Servers[len(s.Servers)-1], append([]string{verb}, args...)...)
}

// startCapture returns once the agent is capturing into a file.
func (s *site) startCapture(args ...string) *capture {
	s.T.Helper()
	file := filepath.Join(s.T.TempDir(), "vm.pcap")
	c := s.startCaptureTo(nil, append(args, "-w", file)...)
	c.pcap = file
	return c
}

// startCaptureTo is startCapture with a standard output. Without --duration in args, no time limit interferes.
func (s *site) startCaptureTo(stdout io.Writer, args ...string) *capture {
	s.T.Helper()
	c := &capture{s: s, cmd: s.captureCommand(append([]string{"--duration=10m"}, args...)...), messages: filepath.Join(s.T.TempDir(), "messages")}
	messages, err := os.Create(c.messages)
	s.NoError(err)
	defer messages.Close()
	c.cmd.Stdout = stdout
	c.cmd.Stderr = messages
	s.NoError(netns.Spawn(c.cmd))
	s.T.Cleanup(func() {
		_ = c.cmd.Process.Kill() // it has usually ended
		_ = c.cmd.Wait()
	})
	c.waitMessage("Capturing VM")
	return c
}

func (c *capture) waitMessage(want string) {
	c.s.T.Helper()
	c.s.Eventually("a message of kvnet capture", func() error {
		text, err := os.ReadFile(c.messages)
		return errors.Join(err, testsite.Contains(string(text), want))
	})
}

// waitEnd requires the command to succeed for a reason.
func (c *capture) waitEnd(reason string) {
	c.s.T.Helper()
	c.waitMessage("Ended: " + reason)
	c.s.NoError(c.cmd.Wait())
}

func (c *capture) interrupt() {
	c.s.T.Helper()
	c.s.NoError(c.cmd.Process.Signal(os.Interrupt))
	c.waitEnd("interrupted")
}

// read fails while a packet is partly written.
func (c *capture) read() (packets []gopacket.Packet, err error) {
	file, err := os.ReadFile(c.pcap)
	if err != nil {
		return nil, err
	}
	reader, err := pcapgo.NewReader(bytes.NewReader(file))
	for err == nil {
		var frame []byte
		var info gopacket.CaptureInfo
		if frame, info, err = reader.ReadPacketData(); errors.Is(err, io.EOF) {
			return packets, nil
		}
		packet := gopacket.NewPacket(frame, layers.LayerTypeEthernet, gopacket.Default)
		packet.Metadata().CaptureInfo = info
		packets = append(packets, packet)
	}
	return nil, err
}

func (c *capture) packets() []gopacket.Packet {
	c.s.T.Helper()
	packets, err := c.read()
	c.s.NoError(err)
	return packets
}

func hasText(packets []gopacket.Packet, text string) bool {
	return slices.ContainsFunc(packets, func(p gopacket.Packet) bool { return bytes.Contains(p.Data(), []byte(text)) })
}

// waitText repeats send until the running capture has a packet with a text.
func (c *capture) waitText(text string, send func(text string)) {
	c.s.T.Helper()
	c.s.Eventually("a packet with "+text, func() error {
		send(text)
		packets, err := c.read()
		if err == nil && !hasText(packets, text) {
			err = errors.New("there is none")
		}
		return err
	})
}

// sender returns a function that sends a text in a datagram.
func (s *site) sender(from *lab.Host, to netip.Addr, port uint16) func(text string) {
	return func(text string) {
		s.T.Helper()
		conn, err := from.NS.Dial(s.Ctx, "udp", netip.AddrPortFrom(to, port).String())
		s.NoError(err)
		defer conn.Close()
		_, err = io.WriteString(conn, text)
		s.NoError(err)
	}
}

// tryCapture runs a short capture, and returns its messages as an error if it fails.
func (s *site) tryCapture(vm string) error {
	var messages strings.Builder
	cmd := s.captureCommand(vm, "--duration=1s", "-w", "-")
	cmd.Stderr = &messages
	if err := cmd.Run(); err != nil {
		return errors.Join(err, errors.New(messages.String()))
	}
	return nil
}

// waitRefusal waits until a capture is refused with a text.
func (s *site) waitRefusal(vm, want string) {
	s.T.Helper()
	s.Eventually("a refused capture of "+vm, func() error {
		if err := s.tryCapture(vm); err != nil {
			return testsite.Contains(err.Error(), want)
		}
		return errors.New("it has succeeded")
	})
}
