package bench

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"kvnet/integration/server"
	"kvnet/southbound/flow"
)

// portRanges is how many ranges of ports the members of a security group open to each other.
const portRanges = 10

// measureGroup gives 1,000 VMs of one worker a security group that names itself, and looks how
// soon the worker has the rules.
func (b *Bench) measureGroup(ctx context.Context) (f figure, err error) {
	s, _, stop, err := b.startServer(ctx, server.Default)
	if err != nil {
		return f, err
	}
	defer func() { err = errors.Join(err, stop()) }()
	var rules []any
	for i := range portRanges {
		rules = append(rules, map[string]any{"id": fmt.Sprint(i), "securityGroupId": "all", "direction": "ingress", "protocol": "TCP",
			"portRangeMin": 1000 * (i + 1), "portRangeMax": 1000*(i+1) + 99, "remoteGroupId": "all"})
	}
	group := map[string]any{"id": "all", "name": "all"}
	if err := s.Write(ctx, http.MethodPost, server.NetworkingPath+"/security-group", group); err != nil {
		return f, err
	}
	d, err := newPlayedWorker(ctx, s, "all")
	if err != nil {
		return f, err
	}
	defer d.sw.Disconnect()
	before := 0
	if err := eventually(ctx, "rules of all VMs", func() (bool, error) {
		before = len(d.sw.Rules())
		return before > boots && d.count(flow.TableEgress, flow.PrioritySpecific) == boots, nil
	}); err != nil {
		return f, err
	}

	began := time.Now()
	group["rules"] = rules
	if err := s.Write(ctx, http.MethodPut, server.ObjectPath("security-group", "all"), group); err != nil {
		return f, err
	}
	// Each member has a rule for its connections, its replies, its errors and as the remote end. A fifth, of
	// a lower priority, admits errors about its replies.
	const perMember = 5
	if err := eventually(ctx, "rules of the group", func() (bool, error) {
		return d.count(flow.TableGroupRules, flow.PrioritySpecific)+d.count(flow.TableGroupRules, flow.PriorityGeneral) > perMember*boots, nil
	}); err != nil {
		return f, err
	}
	took := time.Since(began)
	added := len(d.sw.Rules()) - before
	masks := added - perMember*boots - 1
	return figure{part: "p", ratio: fmt.Sprintf("a group of %d VMs that opens %d ranges of ports to itself has %.1f rules a VM", boots, portRanges, float64(added)/boots),
		details: []string{fmt.Sprintf("%d rules on one worker, %d of them for the ports; one for each VM, range and other VM would be %d", added, masks, boots*(boots-1)*masks),
			"from the write to the last rule: " + short(took)}}, nil
}

// count is how many rules the worker has in a table with a priority.
func (d *playedWorker) count(table uint8, priority uint16) (n int) {
	for _, r := range d.sw.Rules() {
		if r.Table == table && r.Priority == priority {
			n++
		}
	}
	return n
}
