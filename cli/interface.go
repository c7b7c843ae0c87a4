package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/client"
)

// rowsFor lists a kind in which some names are to be found. A port gets an alias for a name of the form VM.INTERFACE.
func (s Session) rowsFor(ctx context.Context, k *Kind, names []string) ([]row, error) {
	if k != ports {
		return s.rows(ctx, k, names...)
	}
	wanted := slices.Clone(names)
	for _, name := range names {
		if dot := strings.LastIndexByte(name, '.'); dot >= 0 {
			wanted = append(wanted, name[:dot])
		}
	}
	rows, err := s.rows(ctx, k, dedup.List(wanted)...)
	if err != nil || len(names) == 0 {
		return rows, err
	}
	index := indexOf(rows)
	for _, name := range names {
		found, err := s.portsOfInterface(ctx, index, name)
		if err != nil {
			return nil, fmt.Errorf("find %s: %w", objectID{ports, name}, err)
		}
		for mac, qualified := range found {
			if i := slices.IndexFunc(rows, func(r row) bool { return r.key == mac }); i >= 0 {
				rows[i].aliases = append(rows[i].aliases, name, qualified)
			}
		}
	}
	return rows, nil
}

// portsOfInterface returns NAMESPACE/VM.INTERFACE by key for the ports that a name means in that form, unless it means
// one of the rows already. Only the server knows the names of interfaces.
func (s Session) portsOfInterface(ctx context.Context, index rowIndex, name string) (map[string]string, error) {
	dot := strings.LastIndexByte(name, '.')
	if dot < 0 || len(index.named(name)) > 0 {
		return nil, nil
	}
	var vms []string
	for _, r := range index.named(name[:dot]) {
		if p := r.value.(api.Port); p.VMNamespace != nil && !slices.Contains(vms, p.QualifiedVMName()) {
			vms = append(vms, p.QualifiedVMName())
		}
	}
	found := map[string]string{}
	for _, vm := range vms {
		story, err := s.Client.Describe(ctx, model.KindPort, vm+name[dot:])
		if client.Refused(err, http.StatusNotFound) {
			continue
		}
		if err != nil {
			return nil, err
		}
		var p api.Port
		if err := json.Unmarshal(story.Object, &p); err != nil {
			return nil, err
		}
		found[p.Key()] = vm + name[dot:]
	}
	return found, nil
}
