package vmport

import "kvnet/northbound/kubernetes/internal/source"

// A decentralized live migration moves a VM to another VirtualMachine, usually in another namespace. Both
// have the same MACs, and the source is only halted afterwards. Its ports go to the receiver.

// migrates reports whether one VM is the source of a migration to another. Either may be nil.
func migrates(in source.Input, sender, target *source.Object) bool {
	receiver := in.ReceiverOf(sender)
	return receiver != nil && target != nil && receiver.Path() == target.Path()
}

// sharesMAC reports whether a VM has the MAC of another, which may be nil, because a guest migrates between them. The
// statuses name the pair only for a part of that time: the receiver is created before, and the source stays afterwards.
// What a VM says of itself counts here, because it gets no port by it.
func sharesMAC(in source.Input, o, holder *source.Object) bool {
	if holder == nil || holder.VM == nil {
		return false
	}
	machine := in.At(source.Machines, o.Path())
	waits := o.VM.Receiver || machine != nil && machine.VM != nil && machine.VM.Receiver && o.VM.Phase != source.PhaseRunning && !o.VM.Handover.Arrived
	halted := o.Kind == source.Machines && !o.VM.Running
	return migrates(in, holder, o) || migrates(in, o, holder) || waits || halted && holder.VM.Handover.Received
}

// hasMigrated reports whether the VM that has a port, which may be nil, now runs as the requesting VM.
func (r *request) hasMigrated(sender *source.Object) bool {
	if migrates(r.in, sender, r.vm) {
		return sender.VM.Handover.Arrived || r.vm.VM.Handover.Arrived
	}
	// If no leader saw the migration, the source's instance and its status are gone. The receiver's word is
	// then taken only where ONOS's trust applies.
	halted := sender != nil && sender.Err == nil && sender.Kind == source.Machines && !sender.VM.Running
	return halted && r.vm.VM.Handover.Received && r.attachment.legacy && r.in.Legacy.Has(r.vm.Namespace) && r.in.Legacy.Has(sender.Namespace)
}

// receiverIDs returns the interface ids under which the receiver's pod waits for a migrating VM.
func (r *request) receiverIDs() []string {
	receiver := r.in.ReceiverOf(r.vm)
	if receiver == nil {
		return nil
	}
	for _, i := range receiver.VM.Interfaces {
		// Without a macAddress, the receiver reports the MAC only after the migration.
		if i.MAC != r.MAC && (!i.MAC.IsZero() || i.Name != r.Name) {
			continue
		}
		if a, err := attach(r.in, receiver, i, nil); err == nil && a.network == r.attachment.network {
			return i.IDs
		}
	}
	return nil
}
