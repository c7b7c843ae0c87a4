package server

import (
	"cmp"
	"net"
	"strconv"

	"kvnet/northbound/api"
	"kvnet/northbound/rest"
)

// members tells REST who is in the cluster: the members of the store, and the
// servers that the gossip knows.
type members struct{ s *server }

func (m members) Members() []api.Member {
	var out []api.Member
	for _, x := range m.s.node.Members() {
		out = append(out, api.Member{
			Name: x.Name, Address: x.Address, State: x.State, Leader: x.Leader, Voter: x.Voter,
			Term: x.Term, Version: x.Version, Lag: x.Lag, Switches: x.Switches,
		})
	}
	return out
}

// Cluster lists the members in ONOS's form: READY serves, ACTIVE is there but
// can't write, INACTIVE is not there.
func (i inspector) Cluster() []rest.MemberView {
	var out []rest.MemberView
	for _, m := range i.s.node.Members() {
		host, port, _ := net.SplitHostPort(cmp.Or(m.Address, m.StoreAddress))
		n, _ := strconv.Atoi(port)
		state := "READY"
		switch {
		case m.State != "alive":
			state = "INACTIVE"
		case !m.Voter || !m.Quorum:
			state = "ACTIVE"
		}
		out = append(out, rest.MemberView{ID: m.Name, IP: host, TCPPort: n, Status: state, LastUpdate: m.Since})
	}
	return out
}
