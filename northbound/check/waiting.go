package check

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"kvnet/handlers/all"
	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile"
)

// allWaiting reports what rules wait for. Those that wait for a lost switch are summarised: nothing is wrong
// with their objects, which may have moved to another gateway. So are ports that wait for the same thing.
func (c *checker) allWaiting(list []reconcile.OwnerProblem) {
	bySwitch := map[model.Ref]int{}
	vmsByProblem := map[model.Problem][]string{}
	var withoutWorker []string
	for _, w := range list {
		p := *w.Problem
		switch port := c.portOf(w.Owner); {
		case p.Code == model.CodeSwitchOffline:
			bySwitch[p.Cause]++
		case port == nil:
			c.waiting(w.Owner, w.Problem)
		default:
			if p.Code == model.CodeNoWorker && p.Cause == model.RefOf(port) {
				withoutWorker = append(withoutWorker, vmOf(port))
			} else {
				vmsByProblem[p] = append(vmsByProblem[p], vmOf(port))
			}
		}
	}
	for sw, owners := range bySwitch {
		d, _ := model.DeviceID(sw.Key).DPID()
		c.add(warning, "waiting", c.name(d), fmt.Sprintf("changes to its rules wait until it is connected again (owners: %d)", owners),
			"reconnect the switch; kvnet then updates it by itself")
	}
	summarise := func(vms []string, found string, p *model.Problem) {
		vms = slices.Compact(slices.Sorted(slices.Values(vms)))
		c.add(warning, "waiting", ports(len(vms)), found+": "+some(vms), remedyOf(p))
	}
	for _, p := range slices.SortedFunc(maps.Keys(vmsByProblem), func(a, b model.Problem) int { return cmp.Compare(a.Message, b.Message) }) {
		summarise(vmsByProblem[p], "waiting for "+p.Message, &p)
	}
	if len(withoutWorker) > 0 {
		summarise(withoutWorker, "no traffic until kvnet knows the VM's worker", &model.Problem{Code: model.CodeNoWorker})
	}
}

// portOf returns the port for which an owner exists, or nil if there is none or it belongs to another object.
func (c *checker) portOf(o flow.Owner) *model.Port {
	if kind, _, _ := all.ObjectOf(o); kind != "" {
		return nil
	}
	for part := range strings.SplitSeq(string(o), "/") {
		if mac, err := model.ParseMAC(part); err == nil && all.OwnersOf(model.KindPort, part)(o) {
			return c.DB.Port(mac)
		}
	}
	return nil
}

// waiting reports one problem of an owner.
func (c *checker) waiting(owner flow.Owner, p *model.Problem) {
	subject, cause := fmt.Sprintf("%s %s", p.Object.Kind, p.Object.Key), p.Message
	if p.Code == model.CodeNoWorker {
		if port, ok := c.DB.Get(model.KindPort, p.Cause.Key).(*model.Port); ok {
			cause = "a worker to run port " + vmOf(port)
		}
	}
	switch {
	case p.Object.Kind == "":
		c.add(warning, "waiting", string(owner), "it waits for "+cause, remedyOf(p))
	case p.Part == "":
		c.add(problem, "waiting", subject, "it waits for "+cause, remedyOf(p))
	default:
		c.add(warning, "waiting", subject, p.Part+" waits for "+cause, remedyOf(p))
	}
}

func remedyOf(p *model.Problem) string {
	switch p.Code {
	case model.CodeNoNextHop:
		return "the upstream router doesn't answer ARP: look at peerRouter.ip, at the VLAN of the external network, and at the gateway's cable"
	case model.CodeNoGateway:
		return "give a worker enableGateway and gatewayBridgeName, or add a node of type GATEWAY; it has to be COMPLETE: kvnet get gateways"
	case model.CodeNoWorker:
		return "nothing, if the VM is stopped; else give its port a deviceId, or its interface external_ids:attached-mac"
	case model.CodeMemberDown:
		return "look at the VM and its service, or take it out of members"
	case model.CodeIncomplete:
		return fmt.Sprintf("set or correct %s of %s", p.Field, p.Cause)
	case model.CodeTaken:
		return fmt.Sprintf("change %s of %s", p.Field, p.Cause)
	case model.CodeBlocked:
		return fmt.Sprintf("fix %s first", p.Cause)
	}
	return "write what is missing, or correct the object that names it"
}
