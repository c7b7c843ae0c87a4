package rest

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/gin-gonic/gin"

	"kvnet/cluster/store"
	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/northbound/api"
	"kvnet/northbound/api/lint"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/rest/internal/view"
)

// resource is a kind of object with the calls that kvnet adds to ONOS's: POST to
// the collection, GET, PUT and DELETE of one. ONOS itself has only the GET of most
// collections.
type resource struct {
	kind    model.Kind
	path    string // of the collection
	wrapper string // ONOS's key of the list
	name    string // in sentences
	keyName string // the field that is the key
	read    func(body []byte, o api.Options) (api.Object, []string, error)
	// parseKey makes the store's key from the path's; ok is false if there
	// can't be such an object. nil: they are equal.
	parseKey func(string) (key string, ok bool)
}

// added are kvnet's own resources: ONOS has no writes for these kinds.
var added = []resource{
	{
		kind: model.KindRouter, path: networkingPath + "/router", wrapper: "routers", name: "Router", keyName: "name",
		read: readObject[api.Router],
	},
	{
		kind: model.KindFloatingIP, path: networkingPath + "/floating-ip", wrapper: "floating-ips", name: "Floating IP", keyName: "id",
		read: readObject[api.FloatingIP],
	},
	{
		kind: model.KindLoadBalancer, path: networkingPath + "/loadbalancer", wrapper: "loadBalancers", name: "Load balancer", keyName: "name",
		read: readObject[api.LoadBalancer],
	},
	{
		kind: model.KindSecurityGroup, path: networkingPath + "/security-group", wrapper: "security-groups", name: "Security group", keyName: "id",
		read: readObject[api.SecurityGroup],
	},
	{
		kind: model.KindPort, path: networkingPath + "/port", wrapper: "ports", name: "Port", keyName: "macAddress",
		read: readObject[api.Port],
		parseKey: func(s string) (string, bool) {
			m, err := model.ParseMAC(s)
			return m.String(), err == nil
		},
	},
	{
		kind: model.KindFirewallPolicy, path: networkingPath + "/firewall-policy", wrapper: "firewall-policies", name: "Firewall policy", keyName: "name",
		read: readObject[api.FirewallPolicy],
	},
}

func readObject[T any, E interface {
	*T
	api.Object
}](body []byte, o api.Options) (api.Object, []string, error) {
	return api.Read[T, E](body, o)
}

// strictly makes a reader refuse unknown fields. In a PUT, a misspelt field would remove the one that was meant.
func strictly[B any](read func([]byte, api.Options) (B, []string, error)) func([]byte, api.Options) (B, []string, error) {
	return func(body []byte, o api.Options) (B, []string, error) {
		o.Strict = true
		return read(body, o)
	}
}

// checkStillWorks refuses to replace an object by one with a new value that keeps it, or one of its rules, from working.
func checkStillWorks(next, old model.Object) error {
	if found := lint.NewlyDisabled(old, next); len(found) > 0 {
		return badRequest("%s", strings.Join(found.Bounded().Strings(), "; "))
	}
	return nil
}

// decodeUpdate reads the body of a PUT. check completes its validation against the stored object.
func (r *resource) decodeUpdate(c *gin.Context) (o api.Object, check func(stored model.Object) error, err error) {
	if r.kind != model.KindSecurityGroup {
		o, err = decodeWith(c, strictly(r.read))
		return o, func(model.Object) error { return nil }, err
	}
	g, err := decodeWith(c, strictly(api.ReadSecurityGroupUpdateWith))
	return g, func(stored model.Object) error {
		if err := g.CheckUpdate(api.SecurityGroupOf(stored.(*model.SecurityGroup))); err != nil {
			return asAPIError(err)
		}
		return nil
	}, err
}

func (s *Server) addedRoutes() []route {
	out := []route{
		{method: http.MethodGet, path: ownPath + "/objects", output: true, handle: s.listObjects},
		{method: http.MethodGet, path: ownPath + "/defaults", output: true, handle: s.getDefaults},
	}
	for i := range added {
		r := &added[i]
		with := func(f func(*gin.Context, *resource) error) func(*gin.Context) error {
			return func(c *gin.Context) error { return f(c, r) }
		}
		out = append(out,
			route{method: http.MethodGet, path: r.path, output: true, handle: with(s.listAdded)},
			route{method: http.MethodPost, path: r.path, input: true, output: true, handle: with(s.createAdded)},
			route{method: http.MethodGet, path: r.path + "/:key", output: true, handle: with(s.getAdded)},
			route{method: http.MethodPut, path: r.path + "/:key", input: true, output: true, handle: with(s.updateAdded)},
			route{method: http.MethodDelete, path: r.path + "/:key", handle: with(s.deleteAdded)},
		)
	}
	return out
}

func (r *resource) absent(key string) error {
	return refuse(http.StatusNotFound, "%s is not found for %s", r.name, model.Shown(key))
}

// key is the store's key of the object that the path names.
func (r *resource) key(c *gin.Context) (string, error) {
	key, err := param(c, "key")
	if err != nil || r.parseKey == nil {
		return key, err
	}
	k, ok := r.parseKey(key)
	if !ok {
		return "", r.absent(key)
	}
	return k, nil
}

func (s *Server) listAdded(c *gin.Context, r *resource) error {
	return s.answerList(c, r.wrapper, r.kind)
}

func (s *Server) getAdded(c *gin.Context, r *resource) error {
	key, err := r.key(c)
	if err != nil {
		return err
	}
	db := s.db.Snapshot()
	o := db.Get(r.kind, key)
	if o == nil {
		return r.absent(key)
	}
	return s.answerObject(c, db, o)
}

func (s *Server) createAdded(c *gin.Context, r *resource) error {
	o, err := decodeWith(c, r.read)
	if err != nil {
		return err
	}
	about(c, o.Key())
	ctx, cancel := s.storeContext(c)
	defer cancel()
	obj := o.Apply(nil)
	if err := cmp.Or(s.checkRoutes(obj, nil), s.checkAllowedMACs(obj, nil)); err != nil {
		return err
	}
	before := s.db.Snapshot()
	obj, rev, err := s.create(ctx, c, o, obj)
	if errors.Is(err, store.ErrExists) {
		return refuse(http.StatusConflict, "%s already exists", model.Shown(o.Key()))
	} else if err != nil {
		return storeFault(err)
	}
	s.settle(c, rev)
	s.warnOfWrite(c, diagnosis.Write{Before: before, New: obj})
	c.Header("Location", location(c.Request, r.path, o.Key()))
	return s.answerWrite(c, http.StatusCreated, obj)
}

// checkRoutes refuses a router whose static routes do not fit its networks. stored may be nil.
func (s *Server) checkRoutes(o, stored model.Object) error {
	r, ok := o.(*model.Router)
	if !ok {
		return nil
	}
	old, _ := stored.(*model.Router)
	if err := decide.RouteFaults(s.db.Snapshot().View, r, old).Err(); err != nil {
		return asAPIError(err)
	}
	return nil
}

// checkAllowedMACs refuses a new allowed MAC that a port's network does not grant, or that a host outside the store has.
// The store refuses those of its objects. stored may be nil.
func (s *Server) checkAllowedMACs(o, stored model.Object) error {
	p, ok := o.(*model.Port)
	if !ok {
		return nil
	}
	old, _ := stored.(*model.Port)
	for i, mac := range p.AllowedMACs {
		if old != nil && slices.Contains(old.AllowedMACs, mac) {
			continue
		}
		if why := handlers.WhyUnavailable(s.db.Snapshot().View, p, mac); why != "" {
			return badRequest("allowedMacs[%d] %s %s", i, mac, why)
		}
	}
	return nil
}

// answerWrite answers the write of an object. Kvnet may have chosen the address of a port, so
// the answer shows it.
func (s *Server) answerWrite(c *gin.Context, status int, o model.Object) error {
	if p, ok := o.(*model.Port); ok {
		return s.answer(c, status, view.Port(s.db.Snapshot(), p))
	}
	empty(c, status)
	return nil
}

func (s *Server) updateAdded(c *gin.Context, r *resource) error {
	key, err := r.key(c)
	if err != nil {
		return err
	}
	o, check, err := r.decodeUpdate(c)
	if err != nil {
		return err
	}
	if o.Key() != key {
		return badRequest("%s %q does not match %q in the path", r.keyName, model.Shown(o.Key()), model.Shown(key))
	}
	ctx, cancel := s.storeContext(c)
	defer cancel()
	var takeover string
	var former model.Object
	before := s.db.Snapshot()
	obj, rev, err := s.update(ctx, c, r.kind, o, func(next, old model.Object) error {
		if p, ok := o.(*api.Port); ok {
			takeover = p.TakeoverWarning(api.PortOf(old.(*model.Port)))
		}
		former = old
		return cmp.Or(check(old), checkPolicyUnnamed(before, old), checkStillWorks(next, old), s.checkRoutes(next, old), s.checkAllowedMACs(next, old))
	})
	if errors.Is(err, store.ErrNotFound) {
		return r.absent(key)
	} else if err != nil {
		return storeFault(err)
	}
	s.settle(c, rev)
	if takeover != "" {
		warn(c, takeover)
	}
	s.warnOfWrite(c, diagnosis.Write{Before: before, Old: former, New: obj, Request: o})
	return s.answerWrite(c, http.StatusOK, obj)
}

func (s *Server) deleteAdded(c *gin.Context, r *resource) error {
	key, err := r.key(c)
	if err != nil {
		return err
	}
	ctx, cancel := s.storeContext(c)
	defer cancel()
	before := s.db.Snapshot()
	if err := checkPolicyUnnamed(before, before.Get(r.kind, key)); err != nil {
		return err
	}
	rev, err := s.delete(ctx, c, r.kind, key)
	switch {
	case errors.Is(err, store.ErrNotFound):
		return r.absent(key)
	case errors.Is(err, store.ErrInUse):
		return refuse(http.StatusConflict, "%s %s is still in use", r.name, model.Shown(key))
	case err != nil:
		return storeFault(err)
	}
	s.settle(c, rev)
	s.warnOfWrite(c, diagnosis.Write{Before: before, Old: before.Get(r.kind, key)})
	empty(c, http.StatusNoContent)
	return nil
}
