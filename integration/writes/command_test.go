package writes

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"kvnet/integration/server"
	"kvnet/model"
)

// way is how a tenant sends a command.
type way string

const (
	byREST   way = "REST"
	byApply  way = "apply"
	byPrune  way = "apply --prune"
	byDelete way = "delete -f"
)

// command is a change that a tenant makes by REST or by a file.
type command struct {
	way    way
	tenant string
	// written are created or replaced. With byPrune, kept are in the file too.
	written, kept, deleted []model.Object
}

func (c command) String() string {
	text := fmt.Sprintf("%s by %s:", c.tenant, c.way)
	for _, o := range c.written {
		text += fmt.Sprintf("\n    %s %s", o.Kind(), bodyOf(o))
	}
	for _, o := range c.deleted {
		text += fmt.Sprintf("\n    without %s", model.RefOf(o))
	}
	return text
}

func (c command) result(s site) site { return s.without(c.deleted...).with(c.written...) }

func (c command) send(to *cluster, s *server.Server, before site) response {
	switch {
	case c.way == byApply:
		return to.run(s, c.written, "apply")
	case c.way == byPrune:
		return to.run(s, slices.Concat(c.written, c.kept), "apply", "--prune", "-n", c.tenant)
	case c.way == byDelete:
		return to.run(s, c.deleted, "delete")
	case len(c.deleted) > 0:
		return to.request(s, http.MethodDelete, c.deleted[0])
	case before[model.RefOf(c.written[0])] == nil:
		return to.request(s, http.MethodPost, c.written[0])
	}
	return to.request(s, http.MethodPut, c.written[0])
}

// namesForeign reports whether the command names an object of another tenant, as the copy of that tenant's file would.
func (c command) namesForeign(s site) bool {
	return slices.ContainsFunc(slices.Concat(c.written, c.deleted), func(o model.Object) bool {
		stored := s[model.RefOf(o)]
		return stored != nil && ownerOf(stored) != c.tenant
	})
}

// movesToForeignNetwork reports whether a file takes a stored port into another tenant's network, which needs --force.
func (c command) movesToForeignNetwork(s site) bool {
	return c.way != byREST && slices.ContainsFunc(c.written, func(o model.Object) bool {
		p, isPort := o.(*model.Port)
		stored, _ := s[model.RefOf(o)].(*model.Port)
		return isPort && stored != nil && stored.NetworkID != p.NetworkID && !strings.HasPrefix(p.NetworkID, c.tenant+"/")
	})
}

// deletesWhatIsNamed reports whether one of some objects names one that the command deletes.
func (c command) deletesWhatIsNamed(by []model.Object) bool {
	return slices.ContainsFunc(c.deleted, func(deleted model.Object) bool {
		return slices.ContainsFunc(by, func(o model.Object) bool {
			return model.RefOf(o) != model.RefOf(deleted) && strings.Contains(strings.ToLower(string(bodyOf(o))), `"`+deleted.Key()+`"`)
		})
	})
}

// deletesTarget reports whether one of some objects forwards to the address of one that the command deletes.
func (c command) deletesTarget(of []model.Object) bool {
	return slices.ContainsFunc(c.deleted, func(deleted model.Object) bool {
		return slices.ContainsFunc(of, func(o model.Object) bool {
			return strings.Contains(string(bodyOf(o)), `"`+addressOf(deleted).String()+`"`)
		})
	})
}

// objects draws up to n different objects of a tenant.
func (d *drawer) objects(tenant string, n int) []model.Object {
	drawn := site{}
	for range n {
		drawn = drawn.with(d.object(tenant))
	}
	return d.shuffled(drawn.sorted())
}

func (d *drawer) shuffled(objects []model.Object) []model.Object {
	d.Shuffle(len(objects), func(i, j int) { objects[i], objects[j] = objects[j], objects[i] })
	return objects
}

// command draws a command of any way. Only a file can name another tenant's object, because REST knows no tenants.
func (d *drawer) command() command {
	for {
		c := d.anyCommand(pick(d, tenants...))
		if len(c.written)+len(c.deleted) > 0 && (c.way != byREST || !c.namesForeign(d.site)) {
			return c
		}
	}
}

func (d *drawer) anyCommand(tenant string) command {
	c := command{way: byREST, tenant: tenant}
	own := d.shuffled(ownedBy[model.Object](d.site, tenant))
	switch n := d.IntN(40); {
	case n < 1:
		c.tenant, c.written = "", []model.Object{d.externalNetwork(pick(d, externalNetworks...))}
	case n < 2:
		c.deleted = own[:min(1, len(own))]
	case n < 22:
		c.written = d.objects(tenant, 1)
	case n < 27:
		c.way, c.written = byApply, d.objects(tenant, 1+d.IntN(3))
	case n < 34:
		c.way, c.written = byApply, d.rotation(tenant)
	case n < 36:
		c.way, c.deleted = byDelete, own[:min(1, len(own))]
		if d.site[model.Ref{Kind: model.KindRouter, Key: commonName}] != nil && d.oneIn(2) {
			c.deleted = []model.Object{&model.Router{Name: commonName, MAC: model.MAC{2, 0, 0, 1, 1, 0}, Internal: []string{tenant + "/inner"}}}
		}
	case len(own) > 2:
		hasNoNamespace := func(o model.Object) bool { return o.Key() == commonName || o.Kind() == model.KindFirewallPolicy }
		own = slices.DeleteFunc(own, hasNoNamespace)
		c.way, c.deleted = byPrune, own[:1]
		c.written = slices.DeleteFunc(d.objects(tenant, d.IntN(3)), func(o model.Object) bool { return hasNoNamespace(o) || model.RefOf(o) == model.RefOf(own[0]) })
		c.kept = site{}.with(own[1:]...).without(c.written...).sorted()
	}
	return c
}
