package testbed

import (
	"context"
	"fmt"
	"slices"
	"time"

	"kvnet/integration/ovs"
	"kvnet/integration/server"
)

// Timeout bounds the wait for something that must happen.
const Timeout = time.Minute

// Await calls check until it returns nil or limit is over.
func Await(ctx context.Context, limit time.Duration, what string, check func() error) error {
	ctx, cancel := context.WithTimeout(ctx, ovs.Patience(limit))
	defer cancel()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		err := check()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for %s: %w (%w)", what, err, ctx.Err())
		case <-tick.C:
		}
	}
}

// WaitComplete waits until a server reports that the nodes are COMPLETE.
func WaitComplete(ctx context.Context, s *server.Server, nodes ...string) error {
	for _, node := range nodes {
		if err := Await(ctx, Timeout, "node "+node, func() error {
			n, err := s.ReadNode(ctx, node)
			if err == nil && n.State != "COMPLETE" {
				err = fmt.Errorf("it is %s: %q", n.State, n.Reason)
			}
			return err
		}); err != nil {
			return err
		}
	}
	return nil
}

// Installed returns the rules that a server has computed from all earlier writes, and an error while one of them is pending.
func Installed(ctx context.Context, s *server.Server) ([]server.Flow, error) {
	var response struct {
		Flows []server.Flow `json:"flows"`
	}
	err := s.Read(ctx, "/kvnet/v1/flows?consistent=true", &response)
	flows := response.Flows
	if i := slices.IndexFunc(flows, func(f server.Flow) bool { return f.State == "pending" }); i >= 0 {
		err = fmt.Errorf("%+v", flows[i])
	}
	return flows, err
}
