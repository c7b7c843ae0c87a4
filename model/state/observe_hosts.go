package state

import (
	"reflect"

	"kvnet/model"
)

// Observation is what is known of the Open vSwitch of a node.
type Observation struct {
	Hostname string
	// Host is nil if nothing is known any more.
	Host *model.Host
	// Interfaces are all interfaces.
	Interfaces []model.Interface
}

var hostKinds = []model.Kind{model.KindHost, model.KindInterface}

// HostsObserved takes in what is known of some nodes.
func (d *DB) HostsObserved(all []Observation) {
	d.observe(hostKinds, func(txn opaqueTxn, ch *[]model.Change) error {
		for _, o := range all {
			if err := d.hostObserved(txn, o, ch); err != nil {
				return err
			}
		}
		return nil
	})
}

func (d *DB) hostObserved(txn opaqueTxn, o Observation, ch *[]model.Change) error {
	old, known := typed(d.t).hosts.get(reading(txn), o.Hostname)
	switch {
	case o.Host == nil && known:
		if err := d.apply(txn, Event{Kind: model.KindHost, Key: o.Hostname}, ch); err != nil {
			return err
		}
	case o.Host != nil && (!known || !reflect.DeepEqual(old, o.Host)):
		if err := d.apply(txn, Event{model.KindHost, o.Hostname, o.Host}, ch); err != nil {
			return err
		}
	}
	left := map[string]*model.Interface{}
	for i := range typed(d.t).interfaces.List(reading(txn), interfaceByHost.Query(o.Hostname)) {
		left[i.Key()] = i
	}
	for _, i := range o.Interfaces {
		key := i.Key()
		old, known := left[key]
		delete(left, key)
		if known && *old == i {
			continue
		}
		if err := d.apply(txn, Event{model.KindInterface, key, &i}, ch); err != nil {
			return err
		}
	}
	for key := range left {
		if err := d.apply(txn, Event{Kind: model.KindInterface, Key: key}, ch); err != nil {
			return err
		}
	}
	return nil
}
