package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"

	"kvnet/integration/server"
)

// countElections counts how often any router has got a gateway. Unlike REST, the logs also show a move there and back.
func (s *site) countElections() (elections int, err error) {
	for _, m := range s.servers {
		log, err := os.ReadFile(m.LogFile())
		if err != nil {
			return 0, err
		}
		elections += bytes.Count(log, []byte("router changed its gateway"))
	}
	if elections == 0 {
		return 0, errors.New("the servers have not logged the gateway of any router")
	}
	return elections, nil
}

// withoutMoves runs a phase, and fails if a router changes its gateway meanwhile.
func (s *site) withoutMoves(phase string, run func() error) error {
	if len(s.gateways) == 0 {
		return run()
	}
	before, err := s.countElections()
	if err != nil {
		return err
	}
	if err := run(); err != nil {
		return err
	}
	after, err := s.countElections()
	if err != nil {
		return err
	}
	if after != before {
		return fmt.Errorf("routers moved %d times during %s", after-before, phase)
	}
	s.report("%s: no router moved", phase)
	return nil
}

// reportRouters prints how the routers are spread, and fails if one has no gateway.
func (s *site) reportRouters(ctx context.Context) error {
	var list struct {
		Routers []struct{ Name, Gateway string }
	}
	if err := whileBusy(ctx, func() error { return s.leader.Read(ctx, server.NetworkingPath+"/router", &list) }); err != nil {
		return err
	}
	routers, most := map[string]int{}, 0
	for _, r := range list.Routers {
		if r.Gateway == "" {
			return fmt.Errorf("router %s has no gateway", r.Name)
		}
		routers[r.Gateway]++
		most = max(most, routers[r.Gateway])
	}
	s.report("%d routers run on %d of %d gateways, and at most %d on one", len(list.Routers), len(routers), len(s.gateways), most)
	return nil
}
