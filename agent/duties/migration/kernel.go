package migration

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"kvnet/agent/host/conntrack"
	"kvnet/agentapi"
)

// writeAttempts bounds the retries after a packet or a timeout has changed an entry.
const writeAttempts = 4

// takeSnapshot encodes the entries of a move's port in at most limit bytes.
func takeSnapshot(m agentapi.Move, limit int) ([]byte, error) {
	e := encoder{limit: limit}
	for _, s := range scopesOf(m) {
		err := conntrack.EachRecord(s.zone, func(r conntrack.Record) {
			if s.sends(r) {
				e.add(s.role, r)
			}
		})
		if err != nil {
			return nil, err
		}
	}
	return e.finish(m.Phase == agentapi.MoveArrived), nil
}

// deleteLeftBehind deletes the entries of a port that has left this node.
func deleteLeftBehind(m agentapi.Move) (err error) {
	for _, s := range scopesOf(m) {
		err = errors.Join(err, conntrack.DeleteInZone(s.zone, s.isLeftBehind))
	}
	if m.Choices != nil { // the agent may have missed the handover
		err = errors.Join(err, deleteChoices(*m.Choices))
	}
	return err
}

// deleteChoices keeps a client's balanced TCP connections on the gateway, even if the client returns to this node.
// The NAT entry of the direct path has missed packets by then, so it would expire after five idle minutes.
func deleteChoices(c agentapi.Choices) error {
	clients := setOf(c.Clients)
	return conntrack.DeleteInZone(c.Zone, func(t conntrack.Tuple) bool {
		client, _ := t.Addresses()
		return t.Protocol == unix.IPPROTO_TCP && clients.Contains(client)
	})
}

// applySnapshot writes what the target lacks, up to each zone's share; 0 is no limit. The result is also valid with an error.
func applySnapshot(m agentapi.Move, current, previous snapshot, share uint32) (result agentapi.CopyResult, err error) {
	result.Omitted = current.omitted
	for _, s := range scopesOf(m) {
		c := comparison{scope: s, current: current, previous: previous}
		if s.role == networkZone && m.Balancing != nil {
			c.clients = newLocalClients(*m.Balancing)
		}
		err = errors.Join(err, applyToZone(c, share, &result))
	}
	if err != nil && result.Failed == 0 { // it has failed before the first write
		result.Failed = current.count
	}
	return result, err
}

func applyToZone(c comparison, share uint32, result *agentapi.CopyResult) (failure error) {
	c.local = map[conntrack.Tuple]conntrack.Status{}
	var inZone uint32
	readErr := conntrack.EachRecord(c.scope.zone, func(r conntrack.Record) {
		inZone++
		c.clients.observe(r.Tuple)
		if c.scope.concerns(r.Tuple) {
			c.local[r.Tuple] = r.Status
		}
	})
	timeout, timeoutErr := conntrack.EstablishedTimeout()
	room, roomErr := conntrack.TableRoom()
	if err := errors.Join(readErr, timeoutErr, roomErr); err != nil {
		return err
	}
	c.establishedTimeout = timeout
	if share > 0 {
		room = min(room, share-min(inZone, share))
	}
	w, err := conntrack.NewWriter(c.scope.zone)
	if err != nil {
		return err
	}
	defer w.Close()

	for op, r := range c.diff() {
		if op == create {
			if room == 0 {
				result.NoRoom++
				continue
			}
			room--
		}
		if err := write(w, op, r); err != nil {
			result.Failed++
			failure = fmt.Errorf("write to conntrack zone %d: %w", c.scope.zone, err)
		}
	}
	return failure
}

func write(w *conntrack.Writer, op operation, r conntrack.Record) (err error) {
	for range writeAttempts {
		switch op {
		case create:
			err = w.Create(r)
		case replace:
			err = w.Replace(r)
		case update:
			err = w.Update(r)
		case setMark:
			err = w.SetMark(r.Tuple, r.Mark)
		case remove:
			err = w.Delete(r.Tuple)
		}
		switch {
		case errors.Is(err, unix.EEXIST) && !provesDirection(r):
			return nil
		case errors.Is(err, unix.EEXIST) && r.Translated: // it may be another member's
			return nil
		case errors.Is(err, unix.EEXIST):
			op = replace
		case errors.Is(err, unix.EBUSY): // a packet has set one of these
			r.Replied = true
			r.Assured = true
		case errors.Is(err, unix.ENOENT) && op == update:
			op = create
		case errors.Is(err, unix.ENOENT) && r.Expected:
			return writeOrphan(w, r)
		default:
			return err
		}
	}
	return err
}

// writeOrphan writes a transfer that has outlived its control connection, as those of TFTP do. Rules still match on the master.
func writeOrphan(w *conntrack.Writer, r conntrack.Record) error {
	master := conntrack.Record{Tuple: r.Master, Mark: r.Mark, State: conntrack.TCPClose, Timeout: timeoutSlack}
	if err := w.Create(master); err != nil {
		return err
	}
	return errors.Join(w.Replace(r), w.Delete(r.Master))
}
