package tenants

import (
	"fmt"
	"net/netip"
	"regexp"
	"strconv"

	"kvnet/integration/internal/testsite"
	"kvnet/integration/lab"
	"kvnet/integration/probe"
)

var (
	tracedHashMask = regexp.MustCompile(`dp_hash=\w+/(0x[0-9a-f]+)`)
	tracedMember   = regexp.MustCompile(`(?:load|set_field):(0x[0-9a-f]+)->(?:NXM_NX_REG2|reg2)`)
)

// hashValues asks Open vSwitch how many hash values of the gateway's select group lead to each member.
func (s *site) hashValues() (values map[netip.Addr]int, total int) {
	s.T.Helper()
	groups, err := s.Node(gw1).Selecting(s.Ctx, lab.BrInt)
	s.NoError(err)
	if len(groups) != 1 {
		s.T.Fatalf("the gateway has the select groups %v, want one", groups)
	}
	number := func(pattern *regexp.Regexp, hash int) uint32 {
		// The high bit keeps the hash from being 0, which means that there is none yet.
		trace, err := s.Node(gw1).Appctl(s.Ctx, "ofproto/trace-packet-out", lab.BrInt, fmt.Sprintf("tcp,dp_hash=%#x", 1<<30|hash), "group:"+groups[0].ID)
		s.NoError(err)
		match := pattern.FindStringSubmatch(trace)
		if match == nil {
			s.T.Fatalf("no %s in the trace:\n%s", pattern, trace)
		}
		n, err := strconv.ParseUint(match[1], 0, 32)
		s.NoError(err)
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
	client := s.AddVM("client", red.First, w1, 11)
	var members hosts
	for i := range 10 {
		members = append(members, s.AddVM("member", red.Second, lab.Worker(1+i%2), 21+i))
	}
	vip := s.balancerOf(red.Second, members...)
	s.Settle()

	for _, m := range members {
		s.Eventually(m.Name+" gets a connection", func() error {
			for range 20 {
				if len(m.Service.Peers()) > 0 {
					return nil
				}
				_, err := probe.AskTCP(s.Within(timeout), client.NS, 0, netip.AddrPortFrom(vip, testsite.TCPPort))
				s.NoError(err)
			}
			return fmt.Errorf("none came from %s", client.Name)
		})
	}
	values, total := s.hashValues()
	least, most := total, 0
	for _, m := range members {
		least, most = min(least, values[m.Addr]), max(most, values[m.Addr])
	}
	if 10*most > 11*least {
		s.T.Errorf("the members' shares of %d hash values differ by more than 10%%: %v", total, values)
	}
}
