package cni

import (
	"context"
	"fmt"
	"net"

	"github.com/containernetworking/cni/pkg/skel"
)

// check implements CHECK. It ignores the name and the MAC of the container's end, which KubeVirt changes.
func check(ctx context.Context, args *skel.CmdArgs) error {
	c, err := parseConfig(args.StdinData)
	if err != nil {
		return err
	}
	a := attachment{c.Name, args.ContainerID, args.IfName}
	if err := checkVeth(a, args.Netns); err != nil {
		return err
	}
	db, err := connect(ctx, c.OVSDB)
	if err != nil {
		return err
	}
	defer db.close()
	if _, err := db.integrationBridge(); err != nil {
		return err
	}
	return db.waitAttached(ctx, a)
}

func checkVeth(a attachment, netns string) error {
	host, err := findVeth(a.hostName())
	switch {
	case err != nil:
		return err
	case host == nil:
		return fmt.Errorf("the host's end %s of interface %s does not exist", a.hostName(), a.ifName)
	case host.Flags&net.FlagUp == 0:
		return fmt.Errorf("the host's end %s of interface %s is down", a.hostName(), a.ifName)
	}
	s, err := openSandbox(netns)
	if err != nil {
		return err
	}
	defer s.close()
	if peer, err := s.links.LinkByIndex(host.ParentIndex); err != nil || peer.Attrs().ParentIndex != host.Index {
		return fmt.Errorf("the peer of %s is not in %s", a.hostName(), netns)
	}
	return nil
}

// status implements STATUS: it fails if ADD would fail for every container.
func status(ctx context.Context, args *skel.CmdArgs) error {
	c, err := parseConfig(args.StdinData)
	if err != nil {
		return err
	}
	db, err := connect(ctx, c.OVSDB)
	if err == nil {
		defer db.close()
		_, err = db.controlledBridge(ctx)
	}
	if err != nil {
		return errorf(errNotAvailable, "%v", err)
	}
	return nil
}
