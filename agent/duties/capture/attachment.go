package capture

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink"

	"kvnet/agentapi"
	"kvnet/model"
	"kvnet/southbound/externalids"
	"kvnet/southbound/ovsdb"
)

// databaseTimeout bounds each request to OVSDB.
const databaseTimeout = 5 * time.Second

const (
	tableBridge    = "Bridge"
	tablePort      = "Port"
	tableInterface = "Interface"
)

// attachment is a VM's interface in the host's OVSDB. The server's idea of it may be outdated, and a name can pass to
// another VM at any time, so the agent decides whose it is.
type attachment struct {
	request     agentapi.CaptureRequest
	session     *ovsdb.Session
	replica     *ovsdb.Replica
	iface, port ovsdb.UUID
	// index is that of the kernel's interface.
	index int
}

// findAttachment returns a refusal unless the requested interface is that of the requested VM.
func findAttachment(ctx context.Context, database ovsdb.Remote, request agentapi.CaptureRequest) (*attachment, error) {
	ctx, cancel := context.WithTimeout(ctx, databaseTimeout)
	defer cancel()
	session, err := ovsdb.Dial(ctx, database, ovsdb.Config{})
	if err != nil {
		return nil, err
	}
	a := &attachment{request: request, session: session}
	a.replica, err = session.Monitor(ctx, map[string][]string{
		tableBridge:    {"name", "ports"},
		tablePort:      {"interfaces", "external_ids"},
		tableInterface: {"name", "ifindex", "external_ids"},
	})
	if err == nil {
		err = a.locate()
	}
	if err != nil {
		session.Close()
		return nil, err
	}
	return a, nil
}

func (a *attachment) close() { a.session.Close() }

func (a *attachment) locate() error {
	name := a.request.Interface
	tables := a.replica.Tables()
	for bridge := range tables.All(tableBridge) {
		if !carriesVMs(ovsdb.Atom[string](bridge, "name")) {
			continue
		}
		for _, port := range ovsdb.Atoms[ovsdb.UUID](bridge, "ports") {
			for _, iface := range ovsdb.Atoms[ovsdb.UUID](tables.Get(tablePort, port), "interfaces") {
				if ovsdb.Atom[string](tables.Get(tableInterface, iface), "name") == name {
					a.iface = iface
					a.port = port
				}
			}
		}
	}
	if !a.belongsToVM(tables) {
		return refusal(fmt.Sprintf("interface %q is not attached for this VM", model.Shown(name)))
	}
	link, err := netlink.LinkByName(name)
	if err != nil {
		return refusal(fmt.Sprintf("the kernel has no interface %s: %v", name, err))
	}
	a.index = link.Attrs().Index
	if ovsdb.Atom[int64](tables.Get(tableInterface, a.iface), "ifindex") != int64(a.index) {
		return refusal(fmt.Sprintf("Open vSwitch has not opened interface %s yet", name))
	}
	return nil
}

func carriesVMs(bridge string) bool {
	return bridge == model.BridgeIntegration || strings.HasPrefix(bridge, model.BridgeIntegration+"-")
}

// belongsToVM applies the rule of decide.InterfacesOf.
func (a *attachment) belongsToVM(tables *ovsdb.Tables) bool {
	iface := tables.Get(tableInterface, a.iface)
	port := tables.Get(tablePort, a.port)
	if iface == nil || port == nil {
		return false
	}
	vm := externalids.VMOf(iface, port)
	if mac, _ := model.ParseMAC(vm.MAC); !mac.IsZero() {
		return mac == a.request.MAC
	}
	return vm.ID != "" && slices.Contains(a.request.InterfaceIDs, vm.ID)
}

// verify reports whether the interface is still the VM's, and so whether all that was read before the call is.
func (a *attachment) verify(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, databaseTimeout)
	defer cancel()
	// ovsdb-server sends all pending updates before a response.
	if _, err := a.session.Transact(ctx, ovsdb.Comment("kvnet capture")); err != nil {
		return false, err
	}
	return a.belongsToVM(a.replica.Tables()), nil
}
