package testbed

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"kvnet/integration/lab"
	"kvnet/integration/relay"
	"kvnet/integration/server"
)

// Testbed is a lab with running servers. Its nodes are not registered yet. The zero value has no hosts and no servers.
type Testbed struct {
	*lab.Flat
	// Bare is the same lab if kvnet creates its bridges. Otherwise Relay connects the bridges to the server.
	Bare  *lab.Bare
	Relay *relay.Relay
	// Servers are all servers. The first one gets the requests.
	Servers []*server.Server

	stopped bool
}

// NewFlat builds a lab whose bridges exist already, with one server behind a relay.
func NewFlat(ctx context.Context, hosts lab.FlatConfig, c server.Config) (*Testbed, error) {
	l, err := lab.New()
	if err != nil {
		return nil, err
	}
	b := &Testbed{}
	if err = b.StartRelayed(ctx, l.Dir, c); err == nil {
		b.Flat, err = l.BuildFlat(ctx, hosts, b.Relay)
	}
	if err != nil {
		return nil, errors.Join(err, b.Stop(), l.Close())
	}
	return b, nil
}

// NewBare builds a lab of hosts that have nothing but Open vSwitch, and starts its servers as OnBare does.
func NewBare(ctx context.Context, hosts lab.BareConfig, c server.Config, members int) (*Testbed, error) {
	l, err := lab.NewBare(ctx, hosts)
	if err != nil {
		return nil, err
	}
	b, err := OnBare(ctx, l, c, members)
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return b, nil
}

// Close stops the servers and removes the lab.
func (b *Testbed) Close() error {
	err := b.Stop()
	if b.Flat != nil {
		err = errors.Join(err, b.Flat.Close())
	}
	return err
}

// Nodes returns the names of all nodes, gateways first.
func (b *Testbed) Nodes() []string {
	if b.Bare != nil { // it can grow
		return slices.Concat(b.Bare.Gateways, b.Bare.Workers)
	}
	return slices.Concat(b.Gateways, b.Workers)
}

// Create creates an object of a kind, for example "router".
func (b *Testbed) Create(ctx context.Context, kind string, body any) error {
	return b.Servers[0].Write(ctx, http.MethodPost, server.NetworkingPath+"/"+kind, body)
}

// Register creates nodes, and waits until those of the lab are COMPLETE.
func (b *Testbed) Register(ctx context.Context, nodes lab.NodeBody) error {
	if err := b.Servers[0].Write(ctx, http.MethodPost, server.NodePath, nodes); err != nil {
		return err
	}
	return WaitComplete(ctx, b.Servers[0], b.Nodes()...)
}
