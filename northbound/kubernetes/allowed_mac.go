package kubernetes

import (
	"encoding/json"
	"slices"

	"kvnet/handlers"
	"kvnet/internal/dedup"
	"kvnet/model"
)

// readMACs reads a JSON list of MACs, and leaves out the bad entries.
func (v *vm) readMACs(field string, raw json.RawMessage) (macs []model.MAC) {
	var list []string
	if json.Unmarshal(raw, &list) != nil {
		v.ignore("%s is not a list of MACs", field)
		return nil
	}
	for i, text := range list {
		mac, err := model.ParseMAC(text)
		if err != nil {
			v.ignore("%s[%d] %q is not a MAC such as 52:54:00:00:00:01", field, i, model.Shown(text))
			continue
		}
		macs = append(macs, mac)
	}
	return dedup.List(macs)
}

// allowedMACsOf returns the MACs that a port may use besides its own, and notes each that the VM asks for and does not get.
func (m *mirror) allowedMACsOf(r *portRequest, next *model.Port, asked []model.MAC) []model.MAC {
	db := m.db.Snapshot().View
	var stored []model.MAC
	if r.old != nil {
		stored = r.old.AllowedMACs
	}
	if err := overLimit("allowedMacs", len(asked), model.MaxAllowedMACs); err != nil {
		r.note("annotation %s: %w; the port gets no new entry", addressesAnnotation, err)
		asked = intersection(asked, stored)
	}
	return slices.DeleteFunc(slices.Clone(asked), func(mac model.MAC) bool {
		asker := *next
		isStored := slices.Contains(stored, mac)
		if isStored && mac != next.MAC {
			asker.MAC = r.old.MAC // a port that is being replaced passes its MACs on
		}
		why := handlers.WhyNotAllowed(db, &asker, mac)
		if why == "" && !isStored && m.isKeptForAVM(r, mac) {
			why = "is in use by another VM"
		}
		if why != "" {
			r.note("allowedMacs: %s is refused: it %s", mac, why)
		}
		return why != ""
	})
}

// isKeptForAVM reports whether a MAC is that of a VM which has no port now.
func (m *mirror) isKeptForAVM(r *portRequest, mac model.MAC) bool {
	other := *r
	other.mac = mac
	return m.macAwaitsOtherVM(&other)
}
