package lan

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/miekg/dns"

	"kvnet/integration/harness"
	"kvnet/integration/probe"
)

// observation is something that a user does, and what they see.
type observation struct {
	what string
	run  func(*world) (string, error)
}

// attempt is how long a program waits for a response.
const (
	attempt        = 4 * time.Second
	attemptSeconds = "4"
)

const echoPort = 7

// payload fills many segments.
var payload = strings.Repeat("0123456789", 5000)

// outsider stands for the upstream router where an observation takes a guest.
var outsider = &guest{name: "the upstream router"}

func (w *world) machine(g *guest) *machine {
	if g == outsider {
		return w.upstream
	}
	return w.guests[g]
}

// serve echoes HTTP requests, and adds who has answered whom.
func (m *machine) serve(t *testing.T) {
	t.Helper()
	m.write(t, "tmp/payload", payload)
	s := &http.Server{ReadTimeout: harness.Timeout, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // the client notices what is missing
		fmt.Fprintf(w, "%s%s answers %s", body, m.name, netip.MustParseAddrPort(r.RemoteAddr).Addr())
	})}
	var serving sync.WaitGroup
	t.Cleanup(func() {
		_ = s.Close()
		serving.Wait()
	})
	for _, family := range []string{"tcp4", "tcp6"} {
		must(t, m.Do(func() error {
			listener, err := net.Listen(family, ":80")
			if err == nil {
				serving.Go(func() { _ = s.Serve(listener) }) // it ends with Close
			}
			return err
		}))
	}
}

// transfer sends the payload over TCP and gets it back.
func transfer(from *guest, to netip.Addr) observation {
	return observation{fmt.Sprintf("%s: curl %s", from, to), func(w *world) (string, error) {
		m := w.machine(from)
		out, err := m.run("curl", "-q", "-sS", "--max-time", attemptSeconds, "--data-binary", "@"+filepath.Join(m.root, "tmp/payload"),
			"http://"+netip.AddrPortFrom(to, 80).String())
		rest, whole := strings.CutPrefix(out, payload)
		if err == nil && !whole {
			return "", errors.New("the echo is damaged")
		}
		return rest, err
	}}
}

// program observes what the groups of a pattern match in the output of a shell command, in any order.
func program(from *guest, pattern, command string) observation {
	return observation{fmt.Sprintf("%s: %s", from, command), func(w *world) (string, error) {
		out, err := w.machine(from).run("sh", "-c", command)
		return extract(pattern, out, err)
	}}
}

func extract(pattern, out string, err error) (string, error) {
	var found []string
	for _, match := range regexp.MustCompile("(?m)"+pattern).FindAllStringSubmatch(out, -1) {
		found = append(found, strings.Join(match[1:], ""))
	}
	if err == nil && len(found) == 0 {
		err = fmt.Errorf("it prints %q", out)
	}
	slices.Sort(found)
	return strings.Join(slices.Compact(found), ", "), err
}

const (
	pingReply   = `(\d+ bytes from \S+):`
	arpingReply = `(reply from \S+ \S+)`
	smallPing   = 56
)

// ping sends one request.
func ping(from *guest, to netip.Addr, size int) observation {
	return program(from, pingReply, fmt.Sprintf("ping -n -c 1 -W %s -s %d %s", attemptSeconds, size, to))
}

// dig observes the status, the EDNS flags and the answers. It asks the guest's DNS server, unless the query names another.
func dig(from *guest, query string) observation {
	return observation{fmt.Sprintf("%s: dig %s", from, query), func(w *world) (string, error) {
		args := append([]string{"dig", "-r", "+tries=1", "+timeout=" + attemptSeconds, "+noall", "+comments", "+answer"}, strings.Fields(query)...)
		out, err := w.machine(from).runConfined(args...)
		return extract(`status: (\w+)|(EDNS: [^;]*)|\sIN\s+(\w+)\s*(\s.*)`, strings.ReplaceAll(out, "\t", " "), err)
	}}
}

// lookUp asks the C library for a local name, by its short form if the guest has a search list.
func lookUp(from *guest, name string) observation {
	if from.ignoresSearch {
		name += ".internal"
	}
	return observation{fmt.Sprintf("%s: getent ahostsv4 %s", from, name), func(w *world) (string, error) {
		out, err := w.machine(from).runConfined("getent", "ahostsv4", name)
		return extract(`^(\S+)`, out, err)
	}}
}

// manyQueries asks for 3,000 outside names, 1,000 a second, and repeats none. A busy machine lowers the rate and loses nothing.
func manyQueries(from *guest) observation {
	const queries, batch = 3000, 20
	return observation{from.name + ": 1,000 queries a second", func(w *world) (string, error) {
		socket, err := w.machine(from).Dial(context.Background(), "udp", net.JoinHostPort(w.resolvers[from], "53"))
		if err != nil {
			return "", err
		}
		defer socket.Close()
		conn := &dns.Conn{Conn: socket}
		tick := time.NewTicker(batch * time.Millisecond)
		defer tick.Stop()
		answers := 0
		for sent := 0; sent < queries; sent += batch {
			<-tick.C
			err := conn.SetDeadline(time.Now().Add(attempt))
			for i := range batch {
				err = errors.Join(err, conn.WriteMsg(new(dns.Msg).SetQuestion(fmt.Sprintf("host%d.example.org.", sent+i), dns.TypeA)))
			}
			if err != nil {
				return "", err
			}
			for range batch {
				response, err := conn.ReadMsg()
				if err != nil {
					return "", fmt.Errorf("after %d answers: %w", answers, err)
				}
				answers += len(response.Answer)
			}
		}
		return fmt.Sprint(answers, " answers"), nil
	}}
}

// datagram waits for a UDP echo.
func datagram(from *guest, to netip.Addr, size int) observation {
	return observation{fmt.Sprintf("%s: %d bytes of UDP to %s", from, size, to), func(w *world) (string, error) {
		ctx, cancel := context.WithTimeout(context.Background(), attempt)
		defer cancel()
		return "echoed", probe.AskUDPAtLength(ctx, w.machine(from).NS, netip.AddrPortFrom(to, echoPort), size)
	}}
}

// discover observes who echoes a broadcast or multicast datagram.
func discover(from *guest, to netip.Addr, responses int) observation {
	return observation{fmt.Sprintf("%s: UDP to %s", from, to), func(w *world) (string, error) {
		var conn *net.UDPConn
		err := w.machine(from).Do(func() (err error) {
			conn, err = net.ListenUDP("udp4", &net.UDPAddr{IP: from.ip().AsSlice()})
			return err
		})
		if err != nil {
			return "", err
		}
		defer conn.Close()
		message := []byte("who is there?")
		_, err = conn.WriteToUDPAddrPort(message, netip.AddrPortFrom(to, echoPort))
		err = errors.Join(err, conn.SetDeadline(time.Now().Add(attempt)))
		peers := make([]netip.AddrPort, responses)
		for i := 0; i < responses && err == nil; i++ {
			_, peers[i], err = conn.ReadFromUDPAddrPort(message)
		}
		slices.SortFunc(peers, netip.AddrPort.Compare)
		return fmt.Sprint(peers), err
	}}
}

// frame observes whether a frame reaches a guest. Its body begins with the EtherType.
func frame(what string, from, to *guest, destination net.HardwareAddr, body []byte) observation {
	trailer := []byte("this text marks " + what)
	return observation{fmt.Sprintf("%s: %s, at %s", from, what, to), func(w *world) (string, error) {
		capture, err := probe.StartCapture(w.machine(to).NS, "eth0")
		if err != nil {
			return "", err
		}
		defer func() { _, _ = capture.Stop() }()
		if err := probe.SendFrame(w.machine(from).NS, "eth0", slices.Concat(destination, from.mac(), body, trailer)); err != nil {
			return "", err
		}
		ctx, cancel := context.WithTimeout(context.Background(), attempt)
		defer cancel()
		_, err = capture.Wait(ctx, 1, func(p gopacket.Packet) bool { return bytes.Contains(p.Data(), trailer) })
		return "arrives", err
	}}
}
