package dns

import (
	"reflect"

	"kvnet/handlers/securitygroup"
	"kvnet/model"
	"kvnet/model/connlog"
	"kvnet/model/state"
)

// WithLog makes a feed also follow the names that agents need for the connection log. It must precede Run.
func (f *Feed) WithLog() *Feed {
	f.withLog = true
	f.logs = map[string]*connlog.Sources{}
	return f
}

// LogOn returns what a node logs, or nil. The pointer changes only with the value, which wakes the node's subscriptions.
func (f *Feed) LogOn(node string) *connlog.Sources {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.logs[node]
}

func asksForLog(o model.Object) bool {
	switch x := o.(type) {
	case *model.SecurityGroup:
		return x.Log != model.LogNone || x.Audit
	case *model.FirewallPolicy:
		return x.Log != model.LogNone
	}
	return false
}

func (f *Feed) updateLog(db state.View, node string) {
	if !f.withLog {
		return
	}
	sources := namedSources(db, node)
	if reflect.DeepEqual(sources, f.LogOn(node)) {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.logs[node] = sources
	if sources == nil {
		delete(f.logs, node)
	}
	f.byNode.wake(node)
}

func namedSources(db state.View, node string) *connlog.Sources {
	sources := securitygroup.LogOn(db, node)
	if sources.IsEmpty() {
		return nil
	}
	named := make(map[string]connlog.Port, len(sources.Ports))
	for key, logged := range sources.Ports {
		if p, ok := db.Get(model.KindPort, key).(*model.Port); ok {
			logged.Created = p.Created
			logged.Namespace = p.Origin.Namespace
			logged.VM = p.VMName
			logged.NetworkID = p.NetworkID
			named[key] = logged
		}
	}
	sources.Ports = named
	return &sources
}
