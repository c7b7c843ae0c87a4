package agent

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/model"
	"kvnet/model/connlog"
)

// logLine is a line of the connection log, without time and source port.
type logLine struct {
	Verdict, Group, Policy, Direction string
	VM, Network, Protocol, PeerName   string
	Source, Destination               netip.Addr
	DestinationPort                   uint16
	Lost                              int
	Reason                            string
}

const echoPort = 7

// loggedSite has a dual-stack tenant with names, whose group logs everything. Only w1 has an agent.
type loggedSite struct {
	*site
	red tenant
	// sourcePort is the last one used. A new one makes a new connection.
	sourcePort int
}

func newLoggedSite(t *testing.T, servers int) *loggedSite {
	t.Helper()
	s := &loggedSite{site: newSite(t, lab.BareConfig{Workers: 2}, servers, agentListen), sourcePort: 2000}
	s.dualStack = true
	s.StartAgentsOn([]string{w1})
	s.WaitTLSOnly(w1)
	s.waitComplete(s.Nodes()...)
	s.red = s.addTenant(1)
	s.addNames(s.red, internet)
	rules := inBothFamilies(testbed.Object{"direction": "egress"}, portRule("ingress", "udp", echoPort), portRule("ingress", "tcp", 80))
	group := testbed.GroupBody("net1", rules...)
	group["log"] = "All"
	s.Update("security-group", "net1", group)
	for _, f := range model.Families {
		echo, err := probe.ServeUDP(s.red.vm2.NS, netip.AddrPortFrom(inFamily(f, vm2IP), echoPort))
		s.NoError(err)
		t.Cleanup(func() { echo.Close() })
	}
	s.waitLogging()
	return s
}

func portRule(direction, protocol string, port int) testbed.Object {
	return testbed.Object{"direction": direction, "protocol": protocol, "portRangeMin": port, "portRangeMax": port}
}

func inBothFamilies(rules ...testbed.Object) (out []testbed.Object) {
	for _, r := range rules {
		ipv6 := maps.Clone(r)
		ipv6["etherType"] = "IPv6"
		out = append(out, r, ipv6)
	}
	return out
}

func (s *loggedSite) lines() []logLine {
	return linesIn[logLine](s.site, s.Agents[w1].Path("agent.log"))
}

func linesIn[Line any](s *site, file string) (out []Line) {
	s.T.Helper()
	text, err := os.ReadFile(file)
	s.NoError(err)
	for line := range bytes.Lines(text) {
		if line[0] == '{' && line[len(line)-1] == '\n' {
			var l Line
			s.NoError(json.Unmarshal(line, &l))
			out = append(out, l)
		}
	}
	return out
}

// waitLine waits for a line about vm1 and vm2, and returns how often it is there.
func (s *loggedSite) waitLine(f model.Family, want logLine) (count int) {
	s.T.Helper()
	want.VM = "vm1-1"
	want.Network = "net1"
	want.PeerName = "vm1-2.internal"
	want.Source = inFamily(f, vm1IP)
	want.Destination = inFamily(f, vm2IP)
	if want.Direction == "ingress" {
		want.Source, want.Destination = want.Destination, want.Source
	}
	s.Eventually("a line of the connection log", func() error {
		if count = len(slices.DeleteFunc(s.lines(), func(l logLine) bool { return l != want })); count == 0 {
			return fmt.Errorf("there is no %+v", want)
		}
		return nil
	})
	return count
}

// send opens a UDP connection with some datagrams. The caller closes it.
func (s *loggedSite) send(from *lab.Host, to netip.Addr, port uint16, lengths ...int) (conn *net.UDPConn) {
	s.T.Helper()
	s.sourcePort++
	s.NoError(from.NS.Do(func() (err error) {
		conn, err = net.ListenUDP("udp", &net.UDPAddr{Port: s.sourcePort})
		return err
	}))
	for _, n := range lengths {
		_, err := conn.WriteToUDPAddrPort(make([]byte, n), netip.AddrPortFrom(to, port))
		s.NoError(err)
	}
	return conn
}

// waitLogging waits until a new connection of vm1 gets a line.
func (s *loggedSite) waitLogging() {
	s.T.Helper()
	marker := uint16(s.sourcePort)
	s.Eventually("the agent logs", func() error {
		s.send(s.red.vm1, vm2IP, marker, 1).Close()
		if !slices.ContainsFunc(s.lines(), func(l logLine) bool { return l.DestinationPort == marker }) {
			return errors.New("it has written no line")
		}
		return nil
	})
}

// burst opens connections from vm1 in both families. It repeats no datagram, and each must get its response.
func (s *loggedSite) burst() (connections int) {
	s.T.Helper()
	for range 10 {
		var open []*net.UDPConn
		for i := range 20 { // more might overflow a socket of the lab
			open = append(open, s.send(s.red.vm1, inFamily(model.Families[i%2], vm2IP), echoPort, 1))
		}
		for _, conn := range open {
			s.NoError(conn.SetReadDeadline(time.Now().Add(timeout)))
			_, err := conn.Read(make([]byte, 1))
			s.NoError(errors.Join(err, conn.Close()))
		}
		connections += len(open)
	}
	return connections
}

// shrinkShare adds logged ports to w1, until each may log 50 packets a second.
func (s *loggedSite) shrinkShare() {
	s.T.Helper()
	for i := range connlog.NodeRate/50 - 1 {
		s.Create(s.Ctx, "port", testbed.PortBody(fmt.Sprint("idle", i), "net1", s.red.mac(100+i), fmt.Sprint("10.10.0.", 100+i), w1, "net1"))
	}
	s.waitLog(s.Agents[w1].Path("agent/names.json"), `"rate":50}`)
	s.WaitInstalled(s.Ctx)
}

// requireLimited opens connections until the switch's meter drops copies. Each must be logged or counted as lost.
func (s *loggedSite) requireLimited() {
	s.T.Helper()
	const dropped = "ovs-ofctl -O OpenFlow13 meter-stats %s | grep '^0:' | grep -v packet_count:0 || true"
	script := fmt.Sprintf(dropped, tenantNetwork("", s.red.segment).Bridge())
	droppedBefore := s.Shell(w1, script)
	linesBefore := len(s.lines())
	var sent int
	s.Eventually("the meter drops", func() error {
		sent += s.burst()
		if s.Shell(w1, script) == droppedBefore {
			return fmt.Errorf("it has passed %d packets", sent)
		}
		return nil
	})
	s.Eventually("all connections are accounted for", func() error {
		var logged, lost int
		for _, l := range s.lines()[linesBefore:] {
			if l.DestinationPort == echoPort {
				logged++
			} else if l.Reason == "rate" && l.VM == "vm1-1" || l.Reason == "switch" {
				lost += l.Lost
			}
		}
		const guestsOwn = 10 // such as reports of MLD
		if lost == 0 || logged+lost < sent || logged+lost > sent+guestsOwn {
			return fmt.Errorf("of %d, %d are logged and %d lost", sent, logged, lost)
		}
		return nil
	})
}

func (s *loggedSite) waitLost(reason string) {
	s.T.Helper()
	counted := regexp.MustCompile(`kvnet_agent_connection_log_lost_total\{reason="` + reason + `"\} [1-9]`)
	s.Eventually("lost lines in the metrics", func() error {
		page, err := s.Agents[w1].Get("/metrics")
		if err == nil && !counted.MatchString(page) {
			err = fmt.Errorf("nothing matches %s", counted)
		}
		return err
	})
}

func (s *loggedSite) trafficPath(vm int) string { return "/kvnet/v1/traffic/port/" + s.red.mac(vm) }

func (s *loggedSite) deny(name string, rule testbed.Object) {
	s.T.Helper()
	s.Create(s.Ctx, "firewall-policy", testbed.Object{"name": name, "priority": 1, "action": "Deny", "ports": []string{s.red.mac(1)}, "rules": []testbed.Object{rule}})
}

func TestConnectionLogNamesTheVMAndWhatDecided(t *testing.T) {
	t.Parallel()
	s := newLoggedSite(t, 1)
	wide := testbed.GroupBody("wide", inBothFamilies(portRule("ingress", "udp", 123), portRule("ingress", "tcp", 80))...)
	wide["audit"] = true
	s.Create(s.Ctx, "security-group", wide)
	s.Update("port", s.red.mac(1), testbed.PortBody("vm1-1", "net1", s.red.mac(1), vm1IP.String(), "", "net1", "wide"))
	s.deny("no-syslog", portRule("egress", "udp", 514))
	s.WaitInstalled(s.Ctx)
	s.waitLog(s.Agents[w1].Path("agent/names.json"), "no-syslog")

	broadcast := netip.MustParseAddr("10.10.0.255")
	s.send(s.red.vm2, broadcast, 161, 1).Close()
	var open []*probe.Connection
	for _, f := range model.Families {
		s.send(s.red.vm2, inFamily(f, vm1IP), 161, 1, 1, 1).Close()
		s.send(s.red.vm2, inFamily(f, vm1IP), 123, 1).Close()
		s.send(s.red.vm1, inFamily(f, vm2IP), 514, 2600).Close() // in fragments
		web := harness.ServeTCP(t, s.red.vm1.NS, netip.AddrPortFrom(inFamily(f, vm1IP), 80))
		conn, err := probe.OpenTCP(s.Within(timeout), s.red.vm2.NS, web.Address)
		s.NoError(err)
		defer conn.Close()
		open = append(open, conn)
		for _, want := range []logLine{
			{Verdict: "allow", Group: "net1", Direction: "ingress", Protocol: "tcp", DestinationPort: 80},
			{Verdict: "deny", Policy: "no-syslog", Direction: "egress", Protocol: "udp", DestinationPort: 514},
			{Verdict: "audit", Group: "wide", Direction: "ingress", Protocol: "udp", DestinationPort: 123},
			{Verdict: "deny", Direction: "ingress", Protocol: "udp", DestinationPort: 161},
		} {
			if n := s.waitLine(f, want); n != 1 {
				t.Errorf("%+v is logged %d times", want, n)
			}
		}
	}
	if slices.ContainsFunc(s.lines(), func(l logLine) bool { return l.Destination == broadcast }) {
		t.Error("the receiver of a flood is logged")
	}

	s.deny("no-web", portRule("ingress", "tcp", 80))
	for i, f := range model.Families {
		s.Eventually("the open connection ends", func() error {
			_ = open[i].Echo("refused", 100*time.Millisecond) // it passes until the rule is installed
			if !slices.ContainsFunc(s.lines(), func(l logLine) bool { return l.Policy == "no-web" && f.Has(l.Source) }) {
				return errors.New("it is not logged")
			}
			return nil
		})
		s.waitLine(f, logLine{Verdict: "deny", Policy: "no-web", Direction: "ingress", Protocol: "tcp", DestinationPort: 80})
	}

	s.waitResponse(s.trafficPath(1), `"port":80,"policy":"no-web"`)
	out, err := s.clientCommand("describe", "port", s.red.mac(1)).CombinedOutput()
	s.NoError(errors.Join(err, testsite.Contains(strings.Join(strings.Fields(string(out)), " "), "audit udp/123 from 10.10.0.12 (vm1-2.internal) security group wide")))
	s.NoError(testsite.Contains(s.waitFindings("are not logged, because it has no agent", 1)[0].Subject, w2))
}

func TestConnectionLogNeverDropsTraffic(t *testing.T) {
	t.Parallel()
	s := newLoggedSite(t, 1)
	s.shrinkShare()
	s.requireLimited()
	s.waitLost("rate")
	s.NoError(s.Agents[w1].Cmd.Process.Signal(syscall.SIGSTOP))
	s.burst()
	s.Agents[w1].Kill()
	s.burst()
}

func TestConnectionLogOutlivesItsReader(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	s := newLoggedSite(t, 1)
	reader, writer, err := os.Pipe()
	s.NoError(err)
	defer reader.Close()
	defer writer.Close()
	size, err := unix.FcntlInt(writer.Fd(), unix.F_GETPIPE_SZ, 0)
	s.NoError(err)
	_, err = writer.Write(make([]byte, size))
	s.NoError(err)
	a := s.Agents[w1]
	a.Kill()
	a.Stdout = writer
	a.Start()

	s.waitDenialShown(s.Server, 161)
	s.burst()
	s.waitAgentAnswers(s.red)
	a.WaitPage("/metrics", "kvnet_agent_connection_log_lines_total 0")
	s.NoError(reader.Close())
	s.waitLost("output")
	a.WaitPage("/metrics", `kvnet_agent_task_failing{task="log-output"} 1`)
}

// waitDenialShown sends to a closed port of vm1 until a server shows that.
func (s *loggedSite) waitDenialShown(m *server.Server, port uint16) {
	s.T.Helper()
	s.Eventually("a denied connection in REST", func() error {
		s.send(s.red.vm2, vm1IP, port, 1).Close()
		_, body, err := m.Do(s.Ctx, http.MethodGet, s.trafficPath(1), nil)
		return errors.Join(err, testsite.Contains(string(body), fmt.Sprintf(`"port":%d`, port)))
	})
}

func TestConnectionLogIsLimitedAfterRestarts(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	s := newLoggedSite(t, 1)
	s.shrinkShare()
	s.NoError(s.Node(w1).KillSwitch())
	s.NoError(s.Node(w1).StartSwitch(s.Ctx))
	s.waitLogging()
	s.waitLost("restart")
	s.waitEcho()
	s.requireLimited()

	s.waitLog(s.Agents[w1].Path("agent/names.json"), `"log"`)
	s.NoError(s.Kill())
	s.Agents[w1].Kill()
	s.Agents[w1].Start()
	s.waitLogging()
	s.requireLimited()

	// Like ovs-save, this restores rules without their meters.
	s.Shell(w1, fmt.Sprintf(`of="ovs-ofctl -O OpenFlow13"; rules=$($of --no-stats dump-flows %[1]s table=247)
		$of del-meters %[1]s; echo "$rules" | $of add-flows %[1]s -`, tenantNetwork("", s.red.segment).Bridge()))
	s.Agents[w1].Kill()
	s.NoError(s.Start(s.Ctx))
	s.Agents[w1].Start()
	s.WaitOutput(w1, allRules, "rate=50")
	s.waitLogging()
	s.waitEcho()
	s.requireLimited()
}

func (s *loggedSite) waitEcho() {
	s.T.Helper()
	s.WaitInstalled(s.Ctx)
	for _, f := range model.Families {
		s.Eventually("an echo", func() error {
			return probe.AskUDP(s.Within(attempt), s.red.vm1.NS, 0, netip.AddrPortFrom(inFamily(f, vm2IP), echoPort))
		})
	}
	s.waitLogging()
}

func TestConnectionLogReachesEveryServer(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	s := newLoggedSite(t, 3)
	for _, m := range s.Servers {
		s.waitDenialShown(m, 161)
	}
	s.send(s.red.vm2, vm1IP, 162, 1).Close()
	s.waitResponse(s.trafficPath(1), `"port":162`) // so no report is pending

	for _, m := range s.Servers { // then none has it any more
		s.NoError(m.Kill())
		s.NoError(m.Start(s.Ctx))
	}
	harness.Eventually(t, timeout+time.Minute, "the agent repeats its report", func() error {
		_, body, err := s.Do(s.Ctx, http.MethodGet, s.trafficPath(1), nil)
		return errors.Join(err, testsite.Contains(string(body), `"port":161`))
	})
}

func TestConnectionLogTakesOnlyValidReportsOfThePortsNode(t *testing.T) {
	t.Parallel()
	s := newLoggedSite(t, 1)
	s.StartAgentsOn([]string{w2})
	s.waitLog(s.Agents[w2].Path("agent/node.pem"), "CERTIFICATE")
	stored := s.Agents[w1].Path("agent/names.json")
	s.waitLog(stored, `"log"`)
	var names struct{ Log connlog.Sources }
	text, err := os.ReadFile(stored)
	s.NoError(errors.Join(err, json.Unmarshal(text, &names)))
	created := names.Log.Ports[s.red.mac(1)].Created

	s.reportDenial(w2, created, "refused: another node")
	s.reportDenial(w1, created-1, "refused: an earlier port")
	s.reportDenial(w1, created, "refused: \x1b")
	s.reportDenial(w1, created, "refused: "+strings.Repeat("long", 1000))
	s.reportDenial(w1, created, "accepted")
	_, body, err := s.Do(s.Ctx, http.MethodGet, s.trafficPath(1), nil)
	s.NoError(errors.Join(err, testsite.Contains(string(body), "accepted")))
	if bytes.Contains(body, []byte("refused")) {
		t.Errorf("the port has %s", body)
	}
}

// reportDenial tells the server of a connection of vm1, with the certificate of a node.
func (s *loggedSite) reportDenial(node string, created int64, policy string) {
	s.T.Helper()
	file := s.Agents[node].Path("agent/node.pem")
	pair, err := tls.LoadX509KeyPair(file, file)
	s.NoError(err)
	c := connlog.Connection{Time: time.Now(), Verdict: connlog.Deny, Direction: connlog.Egress, Protocol: "tcp", Peer: vm2IP, Policy: policy}
	body, err := json.Marshal([]testbed.Object{{"mac": s.red.mac(1), "created": created, "connections": []connlog.Connection{c}}})
	s.NoError(err)
	client := &http.Client{Timeout: timeout, Transport: &http.Transport{
		DisableKeepAlives: true, DialContext: s.Node(node).NS.Dial,
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{pair}},
	}}
	response, err := client.Post("https://"+net.JoinHostPort(s.Server.Host, "8184")+"/v1/connections", "application/json", bytes.NewReader(body))
	s.NoError(err)
	defer response.Body.Close()
	s.NoError(testsite.Contains(response.Status, "200"))
}
