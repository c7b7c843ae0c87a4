package filter

import (
	"errors"

	"github.com/google/nftables"

	"kvnet/agent/host/ruleset"
)

// The tables of a pod that forwards to its VM.
var (
	ingressTable       = &nftables.Table{Family: nftables.TableFamilyINet, Name: "kvnet-ingress"}
	fragmentationTable = &nftables.Table{Family: nftables.TableFamilyNetdev, Name: "kvnet-ingress"}
	loopbackTable      = &nftables.Table{Family: nftables.TableFamilyINet, Name: "kvnet-loopback"}
)

func clampTable(link string) *nftables.Table {
	return &nftables.Table{Family: nftables.TableFamilyBridge, Name: "kvnet-" + link}
}

// RemoveLauncher deletes the tables that a pod has got for a guest behind one interface and its bridge.
func RemoveLauncher(link, bridge string) error {
	var errs []error
	for _, t := range []*nftables.Table{ingressTable, fragmentationTable, loopbackTable, clampTable(link), podTable(bridge)} {
		_, err := ruleset.Remove(t)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
