package tenants

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"strconv"
	"testing"

	"kvnet/integration/lab"
	"kvnet/integration/probe"
	"kvnet/integration/server"
)

var (
	tracedHashMask = regexp.MustCompile(`dp_hash=\w+/(0x[0-9a-f]+)`)
	tracedMember   = regexp.MustCompile(`(?:load|set_field):(0x[0-9a-f]+)->(?:NXM_NX_REG2|reg2)`)
)

// hashValues asks Open vSwitch how many hash values of the gateway's select group lead to each member.
func (s *site) hashValues() (values map[netip.Addr]int, total int) {
	s.t.Helper()
	groups, err := s.Node(gw1).Selecting(s.ctx, lab.BrInt)
	s.must(err)
	if len(groups) != 1 {
		s.t.Fatalf("the gateway has the select groups %v, want one", groups)
	}
	number := func(pattern *regexp.Regexp, hash int) uint32 {
		// The high bit keeps the hash from being 0, which means that there is none yet.
		trace, err := s.Node(gw1).Appctl(s.ctx, "ofproto/trace-packet-out", lab.BrInt, fmt.Sprintf("tcp,dp_hash=%#x", 1<<30|hash), "group:"+groups[0].ID)
		s.must(err)
		match := pattern.FindStringSubmatch(trace)
		if match == nil {
			s.t.Fatalf("no %s in the trace:\n%s", pattern, trace)
		}
		n, err := strconv.ParseUint(match[1], 0, 32)
		s.must(err)
		return uint32(n)
	}
	values, total = map[netip.Addr]int{}, int(number(tracedHashMask, 0))+1
	for hash := range total {
		n := number(tracedMember, hash)
		values[netip.AddrFrom4([4]byte{byte(n >> 24), byte(n >> 16), byte(n >> 8), byte(n)})]++
	}
	return values, total
}

func evenShares(s *site, l layoutPair) {
	red := s.addMixedTenant("red", l)
	client := s.addVM("client", red.first, w1, 11)
	var members hosts
	for i := range 10 {
		members = append(members, s.addVM("member", red.second, lab.Worker(1+i%2), 21+i))
	}
	vip := s.balancerOf(red.second, members...)
	s.settle()

	for _, m := range members {
		s.eventually(m.name+" gets a connection", func() error {
			for range 20 {
				if len(m.service.Peers()) > 0 {
					return nil
				}
				_, err := probe.AskTCP(s.within(timeout), client.NS, 0, netip.AddrPortFrom(vip, tcpPort))
				s.must(err)
			}
			return fmt.Errorf("none came from %s", client.name)
		})
	}
	values, total := s.hashValues()
	least, most := total, 0
	for _, m := range members {
		least, most = min(least, values[m.ip]), max(most, values[m.ip])
	}
	if 10*most > 11*least {
		s.t.Errorf("the members' shares of %d hash values differ by more than 10%%: %v", total, values)
	}
}

// Releases weight 24 members differently, so after an upgrade most connections hash to another one.
func TestABalancedConnectionSurvivesAnUpgrade(t *testing.T) {
	if server.EarlierBinary() == "" {
		t.Skip("no earlier version is given: run make test-connections")
	}
	s := newRouterSite(t)
	restartWith := func(binary string) {
		s.must(s.Stop())
		s.Binary = binary
		s.must(s.Start(s.ctx))
		s.WaitSettled(s.ctx, func(flows []server.Flow) error {
			if len(flows) == 0 {
				return errors.New("the server does not lead yet")
			}
			return nil
		})
	}
	current := s.Binary
	restartWith(server.EarlierBinary())
	red := s.addTenant("red", vxlanOnBrInt)
	client := s.addVM("client", red.first, w1, 11)
	var members hosts
	for i := range 24 {
		members = append(members, s.addVM("member", red.second, w2, 21+i))
	}
	vip := s.balancerOf(red.second, members...)
	public, _ := s.addFloatingIP("fip", red.router, "", vip)
	s.settle()
	var open []*probe.Connection
	for range 20 {
		open = append(open, s.openFrom(client, 0, vip), s.openFrom(s.ext, 0, public))
	}

	restartWith(current)
	s.settle()
	for _, c := range open {
		s.must(c.Echo("still there", timeout))
	}
}
