package bench

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/server"
)

// world is a lab of real switches with a real server: one network behind router
// r1, which leaves through gw1; gw2 stands by.
type world struct {
	*testbed.Testbed
	server *server.Server
}

// members are the VMs of the network flat1; the first has a machine.
const members = 8

const memberMachine = "vm1"

func memberIP(i int) string  { return fmt.Sprintf("192.168.10.%d", 11+i) }
func memberMAC(i int) string { return fmt.Sprintf("fa:16:3e:00:00:%02x", 0x11+i) }

// newWorld builds the lab, starts the server and configures everything.
func (b *Bench) newWorld(ctx context.Context) (*world, error) {
	bed, err := testbed.NewFlat(ctx, lab.FlatConfig{Workers: 1, Gateways: 2}, server.Config{Binary: b.Binary, Name: "bench"})
	if err != nil {
		return nil, err
	}
	w := &world{bed, bed.Servers[0]}
	if err := w.configure(ctx); err != nil {
		return nil, errors.Join(err, w.Close())
	}
	return w, nil
}

func (w *world) configure(ctx context.Context) error {
	flat1 := testbed.Network{ID: "flat1", CIDR: "192.168.10.0/24"}
	_, err := w.AddVM(ctx, lab.Worker(1), flat1.Guest(memberMachine, memberMAC(0), memberIP(0)))
	err = errors.Join(err, w.Register(ctx, w.NodeBody()),
		w.Create(ctx, "network", flat1.Body()), w.Create(ctx, "network", network("ext-net", "172.16.0")))
	for i := 0; i < members && err == nil; i++ {
		err = w.Create(ctx, "port", testbed.PortBody(fmt.Sprintf("vm%d", i+1), flat1.ID, memberMAC(i), memberIP(i), lab.Worker(1)))
	}
	if err != nil {
		return err
	}
	return w.route(ctx, http.MethodPost, server.NetworkingPath+"/router", lab.Gateway)
}

// route writes router r1 with the wish for a gateway.
func (w *world) route(ctx context.Context, method, path, gateway string) error {
	body := testbed.RouterBody("r1", "fa:00:00:00:00:0a", "ext-net", "172.16.0.100", "flat1")
	body["gateway"] = gateway
	return w.server.Write(ctx, method, path, body)
}

// eventually waits until check says yes.
func eventually(ctx context.Context, what string, check func() (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		ok, err := check()
		if ok && err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait until %s: %w", what, errors.Join(context.Cause(ctx), err))
		case <-tick.C:
		}
	}
}
