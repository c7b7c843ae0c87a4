package cni

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/containernetworking/cni/pkg/skel"
	"github.com/containernetworking/cni/pkg/types"
	types100 "github.com/containernetworking/cni/pkg/types/100"
	"github.com/containernetworking/cni/pkg/version"
	"github.com/vishvananda/netlink"

	"kvnet/agent/host/filter"
	"kvnet/southbound/ovsdb"
)

// add implements ADD.
func add(ctx context.Context, args *skel.CmdArgs) error {
	c, err := parseConfig(args.StdinData)
	if err != nil {
		return err
	}
	r, err := parseRequest(c, args)
	if err != nil {
		return err
	}
	if err := attach(ctx, c, r, args.Netns); !errors.Is(err, errNotALauncher) {
		return err
	}
	if err := r.setRole(c, false); err != nil {
		return err
	}
	return attach(ctx, c, r, args.Netns)
}

// attach gives a container its interface and prints the result, or rolls back.
func attach(ctx context.Context, c *config, r *request, netns string) (err error) {
	result, err := previousResult(c)
	if err != nil {
		return err
	}
	s, err := openSandbox(netns)
	if err != nil {
		return err
	}
	defer s.close()
	db, err := connect(ctx, c.OVSDB)
	if err != nil {
		return err
	}
	defer db.close()
	if r.needsAddresses {
		db.firstSlot = launcherSlots
	}
	bridge, err := db.controlledBridge(ctx)
	if err != nil {
		return err
	}
	// A DEL that found OVSDB down after a reboot has left its port behind.
	if err := removeOrphans(ctx, db, c.Name); err != nil {
		return err
	}

	pair := veth{host: r.hostName(), container: r.ifName, mac: r.mac, mtu: r.mtu}
	if err := s.addVeth(pair); err != nil {
		return err
	}
	defer func() {
		if errors.Is(err, errNotALauncher) {
			if err := s.do(func() error { return filter.RemoveLauncher(r.ifName, guestBridge(r.ifName)) }); err != nil {
				fmt.Fprintf(os.Stderr, "kvnet: rules for a VM stay in the pod: %v\n", err)
			}
		}
		if err != nil {
			err = errors.Join(err, rollBack(ctx, c.OVSDB, r.attachment))
			if r.needsAddresses {
				cleanUpPod(netns, r.attachment)
			}
		}
	}()
	if err := preparePod(ctx, db, s, r); err != nil {
		return err
	}
	userspace := ovsdb.Atom[string](bridge, "datapath_type") == "netdev"
	host, container, err := s.configureVeth(pair, userspace)
	if err != nil {
		return err
	}
	ingress, err := s.prepareLauncher(r, container, userspace)
	if err != nil {
		return err
	}
	if err := db.addPorts(ctx, bridge.ID, r, container.Attrs().HardwareAddr, ingress); err != nil {
		return err
	}
	if err := db.waitAttached(ctx, r.attachment); err != nil {
		return err
	}
	if err := assignMAC(ctx, db, s, r, container); err != nil {
		return err
	}
	subnets, err := configurePod(ctx, db, s, r, container)
	if err != nil {
		return err
	}
	result.Interfaces = append(result.Interfaces, describe(host, ""), describe(container, netns))
	addToResult(result, subnets)
	return types.PrintResult(result, resultVersion(c.CNIVersion))
}

// rollBack undoes an ADD, which may have used up its time and lost its session.
func rollBack(ctx context.Context, remote string, a attachment) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	if err := detach(ctx, remote, a); err != nil {
		return fmt.Errorf("roll back: %w", errors.Join(err, removeVeths(a)))
	}
	return nil
}

// previousResult returns the result of the plugins before this one in a chain, or an empty one.
func previousResult(c *config) (*types100.Result, error) {
	if c.RawPrevResult == nil {
		return &types100.Result{CNIVersion: types100.ImplementedSpecVersion}, nil
	}
	if err := version.ParsePrevResult(&c.PluginConf); err != nil {
		return nil, errorf(types.ErrDecodingFailure, "%v", err)
	}
	result, err := types100.NewResultFromResult(c.PrevResult)
	if err != nil {
		return nil, errorf(types.ErrDecodingFailure, "convert prevResult: %v", err)
	}
	return result, nil
}

func describe(link netlink.Link, sandbox string) *types100.Interface {
	a := link.Attrs()
	return &types100.Interface{Name: a.Name, Mac: a.HardwareAddr.String(), Mtu: a.MTU, Sandbox: sandbox}
}

// resultVersion returns the version in which to answer a configuration. A result before 0.3.0 consists of
// addresses, and a VM's has none. libcni goes by the version that a result states.
func resultVersion(configured string) string {
	switch configured {
	case "", "0.1.0", "0.2.0":
		return "0.3.1"
	}
	return configured
}
