package kubernetes

// A decentralized live migration moves a VM to another VirtualMachine, usually in another namespace. Both
// have the same MACs, and the source is only halted afterwards. Its ports go to the receiver.

// receiverOf returns the instance that a VM, which may be nil, migrates or has migrated to, or nil. Only the
// source's own status counts: a receiver must not be able to claim a port.
func (m *mirror) receiverOf(source *object) *object {
	if source == nil || source.vm == nil || source.vm.handover.target == "" {
		return nil
	}
	receiver := m.objects[instances].uid(source.vm.handover.target)
	if receiver == nil || receiver.vm == nil || receiver.path() == source.path() {
		return nil
	}
	return receiver
}

// migrates reports whether one VM is the source of a migration to another. Either may be nil.
func (m *mirror) migrates(source, target *object) bool {
	receiver := m.receiverOf(source)
	return receiver != nil && target != nil && receiver.path() == target.path()
}

// sharesMAC reports whether a VM has the MAC of another, which may be nil, because a guest migrates between them. The
// statuses name the pair only for a part of that time: the receiver is created before, and the source stays afterwards.
// What a VM says of itself counts here, because it gets no port by it.
func (m *mirror) sharesMAC(o, holder *object) bool {
	if holder == nil || holder.vm == nil {
		return false
	}
	machine := m.objects[machines].at(o.path())
	waits := o.vm.receiver || machine != nil && machine.vm != nil && machine.vm.receiver && o.vm.phase != phaseRunning && !o.vm.handover.arrived
	halted := o.kind == machines && !o.vm.running
	return m.migrates(holder, o) || m.migrates(o, holder) || waits || halted && holder.vm.handover.received
}

// hasMigrated reports whether the VM that has a port, which may be nil, now runs as the requesting VM.
func (m *mirror) hasMigrated(source *object, r *portRequest) bool {
	if m.migrates(source, r.vm) {
		return source.vm.handover.arrived || r.vm.vm.handover.arrived
	}
	// If no leader saw the migration, the source's instance and its status are gone. The receiver's word is
	// then taken only where ONOS's trust applies.
	halted := source != nil && source.err == nil && source.kind == machines && !source.vm.running
	return halted && r.vm.vm.handover.received && r.attachment.legacy && m.legacy.has(r.vm.Namespace) && m.legacy.has(source.Namespace)
}

// receiverIDs returns the interface ids under which the receiver's pod waits for a migrating VM.
func (m *mirror) receiverIDs(r *portRequest) []string {
	receiver := m.receiverOf(r.vm)
	if receiver == nil {
		return nil
	}
	for _, i := range receiver.vm.interfaces {
		// Without a macAddress, the receiver reports the MAC only after the migration.
		if i.mac != r.mac && (!i.mac.IsZero() || i.name != r.name) {
			continue
		}
		if a, err := m.attach(receiver, i, nil); err == nil && a.network == r.attachment.network {
			return i.ids
		}
	}
	return nil
}

// migrationPeers returns the subjects of the other VMs in the migration of an instance.
func (m *mirror) migrationPeers(o *object) (out []subject) {
	if receiver := m.receiverOf(o); receiver != nil {
		out = receiver.subjects()
	}
	for _, source := range m.objects[instances].by(byReceiver, string(o.UID)) {
		out = append(out, source.subjects()...)
	}
	return out
}
