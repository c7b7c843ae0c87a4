package migration

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"kvnet/cmd/internal/agentapi"
	"kvnet/cmd/internal/host/conntrack"
)

// writeAttempts bounds the retries after a packet or a timeout has changed an entry.
const writeAttempts = 4

// takeSnapshot encodes the entries of a move's port in at most limit bytes.
func takeSnapshot(m agentapi.Move, limit int) ([]byte, error) {
	s := scopeOf(m)
	e := encoder{limit: limit}
	err := conntrack.EachRecord(m.Zone, func(r conntrack.Record) {
		if s.sends(r) {
			e.add(r)
		}
	})
	return e.finish(m.Phase == agentapi.MoveArrived), err
}

// applySnapshot writes what the zone lacks, up to its share; 0 is no limit. The result is also valid with an error.
func applySnapshot(m agentapi.Move, current, previous snapshot, share uint32) (agentapi.CopyResult, error) {
	c := comparison{scope: scopeOf(m), current: current, previous: previous, local: make(map[conntrack.Tuple]conntrack.Status, current.count)}
	var inZone uint32
	readErr := conntrack.EachRecord(m.Zone, func(r conntrack.Record) {
		inZone++
		if c.scope.mayChange(r.Tuple) {
			c.local[r.Tuple] = r.Status
		}
	})
	timeout, timeoutErr := conntrack.EstablishedTimeout()
	room, roomErr := conntrack.TableRoom()
	if err := errors.Join(readErr, timeoutErr, roomErr); err != nil {
		return agentapi.CopyResult{Failed: current.count}, err
	}
	c.establishedTimeout = timeout
	if share > 0 {
		room = min(room, share-min(inZone, share))
	}
	w, err := conntrack.NewWriter(m.Zone)
	if err != nil {
		return agentapi.CopyResult{Failed: current.count}, err
	}
	defer w.Close()

	result := agentapi.CopyResult{Omitted: current.omitted}
	var failure error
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
			failure = fmt.Errorf("write to conntrack zone %d: %w", m.Zone, err)
		}
	}
	return result, failure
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
		case remove:
			err = w.Delete(r.Tuple)
		}
		switch {
		case errors.Is(err, unix.EEXIST) && !provesDirection(r):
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
	master := conntrack.Record{Tuple: r.Master, Mark: r.Mark, Status: conntrack.Status{State: conntrack.TCPClose, Timeout: timeoutSlack}}
	if err := w.Create(master); err != nil {
		return err
	}
	return errors.Join(w.Replace(r), w.Delete(r.Master))
}
