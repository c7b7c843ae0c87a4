package cni

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/containernetworking/cni/pkg/types"

	"kvnet/southbound/externalids"
)

// maxWaiting bounds the plugins of a node that wait for longer than an ordinary start takes. After a power failure all
// its VMs start at once, and thick Multus runs their plugins within its own memory limit.
const maxWaiting = 4

// launcherSlots are those among them that no other pod takes, so that one team's Jobs keep no VM from starting.
const launcherSlots = 2

// How long a plugin may wait without a slot.
const (
	// responseGrace counts from the leader's last response to any plugin of the node.
	responseGrace = 2 * time.Second
	// addressGrace is responseGrace for a pod's addresses, before which the leader waits for switches.
	addressGrace = responseGrace + 3*time.Second
	// switchGrace covers the 5 s after which ovs-vswitchd publishes a controller's status.
	switchGrace = 7 * time.Second
)

// awaitResponse returns the switch port of an attachment once it needs nothing more from the leader.
func (d *database) awaitResponse(ctx context.Context, a attachment, grace time.Duration, missing error, done func(switchPort) bool) (switchPort, error) {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	var slotAt time.Time
	responses := -1
	for {
		port, _ := d.port(a)
		if done(port) {
			return port, nil
		}
		n := d.countResponses()
		if n > responses {
			slotAt = time.Now().Add(grace)
		}
		responses = n // which falls when pods end
		if err := d.awaitChange(ctx, slotAt, missing); err != nil {
			return port, err
		}
	}
}

// awaitChange returns nil when the caller should look at OVSDB again. From slotAt on, the wait needs one of the node's
// slots. missing is the error for a wait that fails.
func (d *database) awaitChange(ctx context.Context, slotAt time.Time, missing error) error {
	var graceOver <-chan time.Time
	if left := time.Until(slotAt); left > 0 {
		graceOver = time.After(left)
	} else if err := d.takeWaitingSlot(ctx); err != nil {
		return fmt.Errorf("%w (%w)", missing, err)
	}
	select {
	case <-d.replica.Changed():
	case <-graceOver:
	case <-d.session.Done():
		return errorf(types.ErrTryAgainLater, "%v", d.session.Err())
	case <-ctx.Done():
		return missing
	}
	return nil
}

// takeWaitingSlot takes one of maxWaiting locks in OVSDB, which frees it however the plugin ends.
func (d *database) takeWaitingSlot(ctx context.Context) (err error) {
	for i := d.firstSlot; !d.hasSlot && err == nil; i++ {
		if i == maxWaiting {
			return errors.New("other pods of this node are waiting already")
		}
		d.hasSlot, err = d.session.Lock(ctx, fmt.Sprint("kvnet_cni_waiting_", i))
	}
	return err
}

// countResponses counts the interfaces of the node for which a leader has responded.
func (d *database) countResponses() (n int) {
	for i := range d.replica.Tables().All(tableInterface) {
		if i.HasExternalID(externalids.MACResponse) || i.HasExternalID(externalids.IPResponse) {
			n++
		}
	}
	return n
}
