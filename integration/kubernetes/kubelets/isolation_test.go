package kubelets

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/kubernetes/internal/testcluster"
	"kvnet/integration/netns"
	"kvnet/integration/probe"
)

func testControlPorts(t *testing.T, c *testcluster.Cluster) {
	pod := c.StartPod(t, "default", "w1")
	for _, node := range c.Nodes {
		for _, port := range []uint16{6640, 6650, 6653} {
			if address := netip.AddrPortFrom(c.NodeIP(node), port); accepts(t, pod.NS, address) {
				t.Errorf("the plaintext port %s is open", address)
			}
		}
	}
	const listDatabases, openFlowHello = `{"method":"list_dbs","params":[],"id":0}`, "\x04\x00\x00\x08\x00\x00\x00\x01"
	requests := map[netip.AddrPort]string{netip.AddrPortFrom(c.NodeIP("cp1"), 6654): openFlowHello}
	for _, node := range c.Nodes {
		requests[netip.AddrPortFrom(c.NodeIP(node), 6651)] = listDatabases
	}
	for address, request := range requests {
		const tlsAlert = 21
		if got := response(t, pod.NS, address, request, false); len(got) > 0 && got[0] != tlsAlert {
			t.Errorf("%s responds to plaintext with %q", address, got)
		}
		if got := response(t, pod.NS, address, request, true); len(got) > 0 {
			t.Errorf("%s responds to TLS without a certificate with %q", address, got)
		}
	}
}

// response sends a request to an open port, and returns what arrives until the peer ends the connection.
func response(t *testing.T, ns *netns.NS, address netip.AddrPort, request string, withTLS bool) []byte {
	t.Helper()
	conn, err := dial(ns, "tcp", address)
	if err == nil {
		err = conn.SetDeadline(time.Now().Add(testcluster.Limit))
	}
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if withTLS {
		conn = tls.Client(conn, &tls.Config{InsecureSkipVerify: true})
	}
	var got []byte
	if _, err = io.WriteString(conn, request); err == nil {
		got, err = io.ReadAll(conn)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("%s keeps the connection open", address)
	}
	return got
}

func testTunnelInjection(t *testing.T, c *testcluster.Cluster) {
	web, client := red.start(t, c)
	capture, err := probe.StartCapture(web.NS, "eth0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = capture.Stop() }()
	carries := func(text string) func(gopacket.Packet) bool {
		return func(p gopacket.Packet) bool { return bytes.Contains(p.Data(), []byte(text)) }
	}
	send := func(ns *netns.NS, port uint16, text string) {
		t.Helper()
		conn, err := dial(ns, "udp", netip.AddrPortFrom(c.TunnelIP("w1"), port))
		if err == nil {
			_, err = conn.Write(vxlanPacket(t, red.segment, client, web, text))
			err = errors.Join(err, conn.Close())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	// The same packet from the node itself arrives, so only its origin can stop the pods' packets.
	w2 := c.NodeNS(t, "w2")
	marker := func(text string) {
		t.Helper()
		testcluster.Eventually(t, "the marker arrives", func() error {
			send(w2, 4789, text)
			if len(capture.Matching(carries(text))) == 0 {
				return errors.New("not yet")
			}
			return nil
		})
	}
	marker("marker first")

	pods := []*testcluster.Pod{c.StartPod(t, "default", "w1"), c.StartPod(t, "default", "w2")}
	for _, pod := range pods {
		send(pod.NS, 4789, "injected with the pod's address")
	}
	marker("marker second")

	const masquerade = "POSTROUTING -t nat -s 10.244.0.0/16 ! -d 10.244.0.0/16 -j MASQUERADE"
	for _, pod := range pods {
		c.Node(pod.Node).Run(t, "iptables -A "+masquerade)
		t.Cleanup(func() { c.Node(pod.Node).Run(t, "iptables -D "+masquerade) })
		testcluster.Ping(t, pod.NS, c.TunnelIP("w1")) // the path works for other packets
		send(pod.NS, 4789, "injected with masquerading")
	}
	marker("marker third")

	for _, frame := range capture.Matching(carries("injected")) {
		t.Errorf("the VM received %q", frame.Packet().ApplicationLayer().Payload())
	}
}

// vxlanPacket is the UDP payload with which a tunnel carries a datagram between two VMs.
func vxlanPacket(t *testing.T, segment byte, from, to *testcluster.VM, text string) []byte {
	t.Helper()
	source, errSource := net.ParseMAC(from.MAC)
	destination, errDestination := net.ParseMAC(to.MAC)
	ip := &layers.IPv4{Version: 4, TTL: 64, Protocol: layers.IPProtocolUDP, SrcIP: from.IP.AsSlice(), DstIP: to.IP.AsSlice()}
	udp := &layers.UDP{SrcPort: 9, DstPort: 9}
	errChecksum := udp.SetNetworkLayerForChecksum(ip)
	packet, err := probe.Serialize(&layers.VXLAN{ValidIDFlag: true, VNI: uint32(segment)},
		&layers.Ethernet{SrcMAC: source, DstMAC: destination, EthernetType: layers.EthernetTypeIPv4}, ip, udp, gopacket.Payload(text))
	if err := errors.Join(errSource, errDestination, errChecksum, err); err != nil {
		t.Fatal(err)
	}
	return packet
}

var zoneUsage = regexp.MustCompile(`zone=\d+,limit=(\d+),count=(\d+)`)

func testConntrackZones(t *testing.T, c *testcluster.Cluster) {
	// Without limits for zones, red's flows would fill this table. The default limit is a fifth of it.
	const table, limit = 1000, 200
	// zones returns how many zones of a node have the limit, and how many of those are full.
	zones := func(node string) (limited, full int) {
		for _, m := range zoneUsage.FindAllStringSubmatch(c.Node(node).Run(t, "ovs-appctl dpctl/ct-get-limits"), -1) {
			if count, _ := strconv.Atoi(m[2]); m[1] == strconv.Itoa(limit) {
				limited++
				if count >= limit {
					full++
				}
			}
		}
		return limited, full
	}
	_, redClient := red.start(t, c)
	_, greenClient := green.start(t, c)
	testcluster.Ping(t, redClient.NS, testcluster.ExternalIP)
	testcluster.Ping(t, greenClient.NS, testcluster.ExternalIP)
	for _, node := range []string{"w2", "cp1"} {
		before := c.Node(node).Run(t, "ovs-appctl dpctl/ct-get-maxconns")
		c.Node(node).Run(t, fmt.Sprint("ovs-appctl dpctl/ct-set-maxconns ", table))
		t.Cleanup(func() {
			c.Node(node).Run(t, "ovs-appctl dpctl/flush-conntrack; ovs-appctl dpctl/ct-set-maxconns "+before)
		})
		testcluster.Eventually(t, "limits on "+node, func() error {
			if limited, _ := zones(node); limited == 0 {
				return errors.New("no zone has the limit")
			}
			return nil
		})
	}

	var flood *net.UDPConn
	if err := redClient.NS.Do(func() (err error) {
		flood, err = net.ListenUDP("udp4", nil)
		return err
	}); err != nil {
		t.Fatal(err)
	}
	defer flood.Close()
	testcluster.Eventually(t, "red fills its zone", func() error {
		for port := range uint16(3 * table) {
			if _, err := flood.WriteToUDPAddrPort([]byte("flood"), netip.AddrPortFrom(testcluster.ExternalIP, 20000+port)); err != nil {
				return err
			}
			time.Sleep(100 * time.Microsecond) // the switch drops bursts
		}
		if _, full := zones("w2"); full == 0 {
			return errors.New("no zone is full")
		}
		return nil
	})

	service := serveTCP(t, c)
	ctx, cancel := context.WithTimeout(t.Context(), testcluster.Limit)
	defer cancel()
	for range 20 {
		if _, err := probe.AskTCP(ctx, greenClient.NS, 0, service); err != nil {
			t.Fatalf("a new connection of green: %v", err)
		}
	}
	// Otherwise green might only have waited for red's entries to expire.
	for _, node := range []string{"w2", "cp1"} {
		if entries, err := strconv.Atoi(c.Node(node).Run(t, "ovs-appctl dpctl/ct-get-nconns")); err != nil || entries > table/2 {
			t.Errorf("%s has %d conntrack entries, with room for %d: %v", node, entries, table, err)
		}
	}
}

func testNodeIdentity(t *testing.T, c *testcluster.Cluster) {
	t.Run("token", func(t *testing.T) {
		request := func(token string) string {
			return fmt.Sprintf(`
				csr=$(openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout /dev/null -subj /CN=w2 -outform DER | base64 -w0)
				curl -fsS -k https://%s:8184/v1/certificate -H "Authorization: Bearer $(kubectl -n kvnet create token %s)" -d "{\"csr\":\"$csr\"}" |
					cut -d'"' -f4 | base64 -d | openssl x509 -inform DER -noout -subject`, c.NodeIP("cp1"), token)
		}
		bound := " --bound-object-kind Pod --bound-object-name " + c.Run(t, "kubectl get pods -o 'jsonpath={.items[0].metadata.name}' "+agentOn("w1"))
		if subject := c.Run(t, request("kvnet-agent --audience kvnet"+bound)); !strings.Contains(subject, "w1") || strings.Contains(subject, "w2") {
			t.Errorf("w1's token and a request for w2 gave a certificate with %s", subject)
		}
		for _, token := range []string{"kvnet-agent --audience kvnet", "kvnet-agent" + bound, "default --audience kvnet"} {
			refused(t, c.Shell, request(token), "403")
		}
	})
	t.Run("OpenFlow", func(t *testing.T) {
		id := c.Node("w2").Run(t, "ovs-vsctl get bridge br-int datapath_id")
		w1 := c.Node("w1")
		t.Cleanup(func() { w1.Run(t, "ovs-vsctl --if-exists del-br impostor") })
		w1.Run(t, fmt.Sprintf("ovs-vsctl add-br impostor -- set bridge impostor datapath_type=netdev fail_mode=secure other-config:datapath-id=%s -- set-controller impostor ssl:%s:6654",
			id, c.NodeIP("cp1")))
		c.Until(t, "kubectl -n kvnet logs daemonset/kvnet | grep 'certificate is for node w1'", strings.Trim(id, `"`))
		if rules := w1.Run(t, "ovs-ofctl --no-stats dump-flows impostor"); rules != "" {
			t.Errorf("w1's bridge with w2's datapath id got rules:\n%s", rules)
		}
		c.WaitComplete(t)
	})
	t.Run("OVSDB", func(t *testing.T) {
		refused(t, c.Node("w1"), fmt.Sprintf(`file() { ovs-vsctl get ssl . $1 | tr -d '"'; }
			ovsdb-client -p $(file private_key) -c $(file certificate) -C <(cat $(file ca_cert) $(file certificate)) list-dbs ssl:%s:6651`, c.NodeIP("w2")), "SSL")
	})
}
