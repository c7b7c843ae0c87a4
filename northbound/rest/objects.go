package rest

import (
	"bytes"
	"net/http"
	"slices"

	"github.com/gin-gonic/gin"

	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/rest/internal/view"
)

// listObjects is what `kvnet apply --prune` compares its files with, and how commands find objects by name.
//
// @ID          listObjects
// @Summary     List objects by namespace, network or name
// @Description Returns networks, security groups, firewall policies, routers, ports, load balancers and floating IPs, all from one revision of the store.
// @Tags        diagnosis
// @Produce     json
// @Param       kind      query string false "only this kind" Enums(router,network,port,floating-ip,security-group,loadbalancer,firewall-policy)
// @Param       namespace query string false "only the objects that kvnet get -n lists for it"
// @Param       network   query string false "only the network with this id, its ports and load balancers, and the routers and floating IPs with an address in it"
// @Param       name      query string false "only the objects with this id, name, VM, MAC or address, in any namespace; may be repeated"
// @Success     200 {object} object{objects=[]api.StoredObject} "the objects"
// @Failure     400
// @x-added     true
// @Router      /kvnet/v1/objects [get]
func (s *Server) listObjects(c *gin.Context) error {
	db := s.db.Snapshot()
	kinds := []model.Kind{model.KindNetwork}
	for _, r := range added {
		kinds = append(kinds, r.kind)
	}
	if kind := model.Kind(c.Query("kind")); slices.Contains(kinds, kind) {
		kinds = []model.Kind{kind}
	} else if kind != "" {
		return badRequest("kind: %q is not one of the kinds that this route lists", model.Shown(string(kind)))
	}
	list, selected := []api.StoredObject{}, selectionOf(c, db)
	for _, kind := range kinds {
		for _, o := range selected.objects(kind) {
			entry := api.StoredObject{Kind: string(kind), Key: o.Key(), ETag: etagOf(o), FromKubernetes: model.OriginOf(o) != model.Origin{}}
			if err := api.Encode(view.Object(db, o), func(text []byte) { entry.Object = bytes.Clone(text) }); err != nil {
				return err
			}
			list = append(list, entry)
		}
	}
	return s.answer(c, http.StatusOK, map[string][]api.StoredObject{"objects": list})
}
