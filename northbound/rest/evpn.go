package rest

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/gin-gonic/gin"

	"kvnet/model"
	"kvnet/northbound/api"
)

// listEVPNRoutes is what `kvnet get evpn-routes` calls.
//
// @ID          listEvpnRoutes
// @Summary     List the EVPN routes that are in effect
// @Description These are the routes that the leader has learned from BGP peers, and those to the MACs of the cluster's own VMs. The request is forwarded to the leader.
// @Tags        inspection
// @Produce     json
// @Success     200 {object} object{evpnRoutes=[]api.EVPNRoute} "the routes, by VNI and type"
// @x-added     true
// @Router      /kvnet/v1/evpn-routes [get]
func (s *Server) listEVPNRoutes(c *gin.Context) error {
	list := []api.EVPNRoute{}
	db := s.db.Snapshot()
	for r := range db.EVPNRoutes() {
		if !r.NextHop.IsValid() {
			continue
		}
		route := api.EVPNRouteOf(r, s.isEVPNRouteOffered != nil && s.isEVPNRouteOffered(r))
		switch holder := db.HolderOfVNI(r.To.VNI).(type) {
		case *model.Network:
			route.NetworkID = holder.ID
		case *model.Router:
			route.Router = holder.Name
		}
		list = append(list, route)
	}
	slices.SortStableFunc(list, func(a, b api.EVPNRoute) int { return cmp.Or(cmp.Compare(a.VNI, b.VNI), cmp.Compare(a.Type, b.Type)) })
	return s.answer(c, http.StatusOK, map[string][]api.EVPNRoute{"evpnRoutes": list})
}
