package rest

import (
	"errors"
	"net/http"
	"slices"

	"github.com/gin-gonic/gin"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis/distribution"
)

// gatewayView describes a gateway. floating are the floating IPs of its own VMs that it answers for.
func gatewayView(db state.Snapshot, n *model.Node, floating []*model.FloatingIP) api.GatewayView {
	v := api.GatewayView{Hostname: n.Hostname, State: string(db.NodeState(n.Hostname)), Drained: n.Drained, Cordoned: n.Cordoned, Routers: []string{}, RunVMs: n.IsCombined()}
	for r := range db.RoutersByGateway(n.Hostname) {
		v.Routers = append(v.Routers, r)
	}
	slices.Sort(v.Routers)
	for _, f := range floating {
		v.FloatingIPs = append(v.FloatingIPs, f.ID)
	}
	return v
}

func (s *Server) gatewayRoutes() []route {
	return []route{
		{method: http.MethodGet, path: ownPath + "/gateways", output: true, handle: s.listGateways},
		{method: http.MethodPost, path: ownPath + "/gateways/:hostname/drain", output: true, handle: s.drain},
		{method: http.MethodPost, path: ownPath + "/gateways/:hostname/undrain", output: true, handle: s.undrain},
	}
}

// listGateways lists the gateways.
//
// @ID      listGateways
// @Summary List gateways and their routers
// @Tags    gateways
// @Produce json
// @Success 200 {object} object{gateways=[]api.GatewayView} "the gateways, by name"
// @x-added true
// @Router  /kvnet/v1/gateways [get]
func (s *Server) listGateways(c *gin.Context) error {
	return s.answer(c, http.StatusOK, map[string]any{"gateways": gateways(s.db.Snapshot())})
}

// drain is what `kvnet gateway drain` calls.
//
// @ID          drainGateway
// @Summary     Drain a gateway
// @Description The routers move to other gateways one at a time, after the response. Distributed floating IPs move to their routers' gateways. The gateway stays drained until undrain. The request is refused if no other gateway is available.
// @Tags        gateways
// @Produce     json
// @Param       hostname path string true "hostname of the gateway. Not prefilled, because the examples have no gateway"
// @Param       force query bool false "drain even if no other gateway is available; the routers move as soon as one is"
// @Success     200 {object} api.GatewayView "the gateway, and the routers and floating IPs that are still there"
// @Failure     400,404,507
// @Failure     409 "no other gateway is available, or the node is not a gateway"
// @x-added     true
// @x-etag      true
// @Router      /kvnet/v1/gateways/{hostname}/drain [post]
func (s *Server) drain(c *gin.Context) error {
	force, err := asked(c, "force")
	if err != nil {
		return err
	}
	return s.setDrained(c, true, force)
}

// undrain is what `kvnet gateway undrain` calls.
//
// @ID          undrainGateway
// @Summary     Undrain a gateway
// @Description Allows routers on the gateway again. They do not move back automatically.
// @Tags        gateways
// @Produce     json
// @Param       hostname path string true "hostname of the gateway. Not prefilled, because the examples have no gateway"
// @Success     200 {object} api.GatewayView "the gateway"
// @Failure     400,404,507
// @Failure     409 "the node is not a gateway"
// @x-added     true
// @x-etag      true
// @Router      /kvnet/v1/gateways/{hostname}/undrain [post]
func (s *Server) undrain(c *gin.Context) error { return s.setDrained(c, false, true) }

func (s *Server) setDrained(c *gin.Context, drained, force bool) error {
	host, err := param(c, "hostname")
	if err != nil {
		return err
	}
	about(c, host)
	ctx, cancel := s.storeContext(c)
	defer cancel()
	replaceable := hasReplacement(s.db.Snapshot(), host)
	rev, err := s.store.Update(ctx, model.KindNode, host, func(old model.Object) (model.Object, error) {
		if err := checkIfMatch(c, old); err != nil {
			return nil, err
		}
		n := *old.(*model.Node)
		switch {
		case n.IsGateway():
		case n.RunsVMs():
			return nil, refuse(http.StatusConflict, "node %q is of type %s, so it serves no router without enableGateway", model.Shown(host), n.Type)
		default:
			return nil, refuse(http.StatusConflict, "node %q is of type %s, so it serves no router", model.Shown(host), n.Type)
		}
		if !force && !replaceable {
			return nil, refuse(http.StatusConflict, "no other gateway can serve the routers of %q: none is COMPLETE and not drained", model.Shown(host))
		}
		n.Drained = drained
		return &n, nil
	})
	switch {
	case errors.Is(err, store.ErrNotFound):
		return refuse(http.StatusNotFound, "there is no node %q", model.Shown(host))
	case err != nil:
		return storeFault(err)
	}
	s.settle(c, rev)
	db := s.db.Snapshot()
	n := db.Node(host)
	if n == nil {
		return refuse(http.StatusNotFound, "node %q was deleted meanwhile", model.Shown(host))
	}
	return s.answer(c, http.StatusOK, gatewayView(db, n, distribution.ByHome(db.View)[host]))
}

// hasReplacement reports whether another gateway is COMPLETE, or lacks nothing that the routers of this one need.
func hasReplacement(db state.Snapshot, hostname string) bool {
	if slices.ContainsFunc(gateways(db), func(g api.GatewayView) bool { return g.Hostname != hostname && g.Serves() }) {
		return true
	}
	some := false
	for name := range db.RoutersByGateway(hostname) {
		if r := db.Router(name); r != nil {
			if some = decide.HasFitGateway(db, r, hostname); !some {
				break
			}
		}
	}
	return some
}

// gateways lists all gateways by name.
func gateways(db state.Snapshot) []api.GatewayView {
	list, floating := []api.GatewayView{}, distribution.ByHome(db.View)
	for n := range db.Gateways() {
		list = append(list, gatewayView(db, n, floating[n.Hostname]))
	}
	return list
}
