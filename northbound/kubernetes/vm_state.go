package kubernetes

import "kvnet/model"

// AwaitsVM reports whether the VM of a port is stopped or starting, so that the port is on no worker for a good reason.
// It is false for a port that is not from Kubernetes.
func (w *Watcher) AwaitsVM(p *model.Port) bool {
	a := w.now.Load()
	return a != nil && a.session != nil && a.session.awaitsVM(p)
}

func (m *mirror) awaitsVM(p *model.Port) bool {
	o := m.vmOf(p)
	return o != nil && o.err == nil && o.vm != nil && m.objects[instances].synced() && o.vm.phase != phaseRunning
}
