package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"kvnet/internal/pause"
	"kvnet/internal/quote"
	"kvnet/internal/spelling"
	"kvnet/northbound/api"
	"kvnet/northbound/client"
)

// settleTime is how long after a router or floating IP has left a gateway its last announcement is sent. Until
// then somebody may still send to the old gateway.
const settleTime = 4 * time.Second

const drainPollInterval = 500 * time.Millisecond

// Drain moves all routers and distributed floating IPs off a gateway, and waits until they have left or ctx ends.
func (s Session) Drain(ctx context.Context, node string, force bool) error {
	s.Client.Consistent = true
	c := s.clientWithin(shortTimeout)
	g, err := s.beginDrain(ctx, c, node, force)
	// The floating IPs of a node's VMs may have left before the response, and still need the time to settle.
	if err == nil && (len(g.Routers) > 0 || g.RunVMs) {
		err = awaitDrained(ctx, c, node, g)
	}
	if err != nil {
		return fmt.Errorf("drain gateway %q: %w", node, err)
	}
	if g.RunVMs {
		return s.printf("%s runs no router until \"kvnet gateway undrain %s\". Its VMs stay there.\n", printable(node), quote.Operand(node))
	}
	return s.printf("%s runs no router until \"kvnet gateway undrain %s\".\n", printable(node), quote.Operand(node))
}

// beginDrain marks a gateway as drained, and names its floating IPs. It reads those first, because the response may lack them.
func (s Session) beginDrain(ctx context.Context, c client.Client, node string, force bool) (api.GatewayView, error) {
	before, err := client.Gateways.List(ctx, c)
	if err != nil {
		return api.GatewayView{}, err
	}
	g, err := c.Drain(ctx, node, force)
	i := slices.IndexFunc(before, func(o api.GatewayView) bool { return o.Hostname == node })
	if err != nil || i < 0 || len(before[i].FloatingIPs) == 0 {
		return g, err
	}
	ids := before[i].FloatingIPs
	return g, s.printf("Waiting for %s to leave %s: %s\n", spelling.Count(len(ids), "floating IP"), printable(node), quote.Message(strings.Join(ids, ", ")))
}

func awaitDrained(ctx context.Context, c client.Client, node string, g api.GatewayView) error {
	for pause.For(ctx, drainPollInterval) {
		all, err := client.Gateways.List(ctx, c)
		if ctx.Err() != nil {
			break
		}
		if err != nil {
			return err
		}
		i := slices.IndexFunc(all, func(o api.GatewayView) bool { return o.Hostname == node })
		if i < 0 || !all[i].Drained {
			return errors.New("the gateway was undrained or deleted")
		}
		if g = all[i]; len(g.Routers)+len(g.FloatingIPs) == 0 {
			pause.For(ctx, settleTime)
			return nil
		}
		if len(g.Routers) > 0 && !slices.ContainsFunc(all, api.GatewayView.Serves) {
			return fmt.Errorf("it keeps serving %s until another gateway is available", quote.Message(strings.Join(g.Routers, ", ")))
		}
	}
	return fmt.Errorf("it still serves %s; the drain continues in the background", quote.Message(servedBy(g)))
}

// servedBy names the routers and floating IPs on a gateway.
func servedBy(g api.GatewayView) string {
	names := slices.Clone(g.Routers)
	for _, id := range g.FloatingIPs {
		names = append(names, "floating IP "+id)
	}
	return strings.Join(names, ", ")
}

// Undrain lets a drained gateway serve routers again.
func (s Session) Undrain(ctx context.Context, node string) error {
	if err := s.clientWithin(shortTimeout).Undrain(ctx, node); err != nil {
		return fmt.Errorf("undrain gateway %q: %w", node, err)
	}
	return s.printf("%s can run routers again.\n", printable(node))
}
