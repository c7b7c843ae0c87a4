package rest

import (
	"context"
	"net/http"
	"slices"

	"github.com/gin-gonic/gin"

	"kvnet/model"
	"kvnet/model/connlog"
	"kvnet/northbound/api"
)

// TrafficReader reads the counters of objects from the switches, within a deadline of its own. The error says why this
// server cannot.
type TrafficReader func(ctx context.Context, objects []model.Object) ([]api.Traffic, error)

func (s *Server) trafficRoutes() []route {
	if s.traffic == nil {
		return nil
	}
	return []route{
		{method: http.MethodGet, path: ownPath + "/traffic/:kind", output: true, by: leaderOnly, handle: s.listTraffic},
		{method: http.MethodGet, path: ownPath + "/traffic/:kind/:key", output: true, by: leaderOnly, handle: s.getTraffic},
	}
}

// listTraffic is what `kvnet top` calls.
//
// @ID          listTraffic
// @Summary     Get the traffic and drops of the objects of a kind
// @Description The leader reads the counters from the switches for each request. For rates, subtract two responses.
// @Tags        diagnosis
// @Produce     json
// @Param       kind path string true "the kind" Enums(router,port,floating-ip,loadbalancer) extensions(x-example=router)
// @Param       namespace query string false "only the objects that kvnet get -n lists for it"
// @Param       network   query string false "only the ports and load balancers of the network with this id, and the routers and floating IPs with an address in it"
// @Param       name      query string false "only the objects with this id, name, VM, MAC or address, in any namespace; may be repeated"
// @Success     200 {object} api.TrafficList "the counters"
// @Failure     400,404
// @x-added     true
// @Router      /kvnet/v1/traffic/{kind} [get]
func (s *Server) listTraffic(c *gin.Context) error {
	kind, err := trafficKind(c)
	if err != nil {
		return err
	}
	return answerShared(s, c, s.costly, func(ctx context.Context) (api.TrafficList, error) {
		items, err := s.readTraffic(ctx, selectionOf(c, s.db.Snapshot()).objects(kind)...)
		return api.TrafficList{Items: items}, err
	})
}

// getTraffic is what `kvnet describe` and the status page call.
//
// @ID          getTraffic
// @Summary     Get the traffic and drops of an object
// @Description The leader reads the counters from the switches for each request. For rates, subtract two responses.
// @Tags        diagnosis
// @Produce     json
// @Param       kind path string true "the kind" Enums(router,port,floating-ip,loadbalancer) extensions(x-example=router)
// @Param       key  path string true "the name or id, or a port's MAC" extensions(x-example=r1)
// @Param       exactKey query string false "replaces the key in the path, from which browsers remove the names . and .."
// @Success     200 {object} api.Traffic "the counters"
// @Failure     400,404
// @x-added     true
// @Router      /kvnet/v1/traffic/{kind}/{key} [get]
func (s *Server) getTraffic(c *gin.Context) error {
	kind, err := trafficKind(c)
	if err != nil {
		return err
	}
	key, err := objectKey(c)
	if err != nil {
		return err
	}
	if mac, err := model.ParseMAC(key); err == nil && kind == model.KindPort {
		key = mac.String()
	}
	o := s.db.Snapshot().Get(kind, key)
	if o == nil {
		return refuse(http.StatusNotFound, "%s %q not found", kind, model.Shown(key))
	}
	items, err := s.readTraffic(c.Request.Context(), o)
	if err != nil {
		return err
	}
	if p, ok := o.(*model.Port); ok {
		items[0].Connections = s.connectionsOf(p)
	}
	return s.answer(c, http.StatusOK, items[0])
}

func (s *Server) connectionsOf(p *model.Port) (out []api.LoggedConnection) {
	for _, c := range s.connections.Of(connlog.PortID{MAC: p.Key(), Created: p.Created}) {
		var peers *[]string // a slice would make the released type incomparable
		if list := c.Peers.Strings(); list != nil {
			peers = &list
		}
		out = append(out, api.LoggedConnection{
			Time: c.Time, Verdict: string(c.Verdict), Direction: string(c.Direction), Protocol: c.Protocol,
			Peer: c.Peer.String(), PeerName: c.PeerName, Peers: peers, Port: c.Port, Group: c.Group, Policy: c.Policy, Selector: c.Selector,
		})
	}
	return out
}

func trafficKind(c *gin.Context) (model.Kind, error) {
	kind := model.Kind(c.Param("kind"))
	if !slices.Contains(api.TrafficKinds, kind) {
		return "", refuse(http.StatusNotFound, "kind %q has no traffic counters: use port, router, floating-ip or loadbalancer", model.Shown(string(kind)))
	}
	return kind, nil
}

func (s *Server) readTraffic(ctx context.Context, objects ...model.Object) ([]api.Traffic, error) {
	items, err := s.traffic(ctx, objects)
	if err != nil {
		return nil, unavailable("the counters cannot be read until a leader is ready", err)
	}
	return items, nil
}
