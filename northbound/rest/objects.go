package rest

import (
	"bytes"
	"net/http"

	"github.com/gin-gonic/gin"

	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/internal/defaults"
	"kvnet/northbound/rest/internal/view"
)

// listObjects is what `kvnet apply --prune` compares its files with.
//
// @ID          listObjects
// @Summary     List the objects of a namespace
// @Description Returns networks, security groups, firewall policies, routers, ports, load balancers and floating IPs, all from one revision of the store.
// @Tags        diagnosis
// @Produce     json
// @Param       namespace query string false "only the objects that kvnet get -n lists for it"
// @Success     200 {object} object{objects=[]api.StoredObject} "the objects"
// @x-added     true
// @Router      /kvnet/v1/objects [get]
func (s *Server) listObjects(c *gin.Context) error {
	namespace, narrowed := c.GetQuery("namespace")
	db := s.db.Snapshot()
	kinds := []model.Kind{model.KindNetwork}
	for _, r := range added {
		kinds = append(kinds, r.kind)
	}
	list := []api.StoredObject{}
	for _, kind := range kinds {
		for o := range db.Objects(kind) {
			if narrowed && defaults.NamespaceOf(db.View, o) != namespace {
				continue
			}
			entry := api.StoredObject{Kind: string(kind), Key: o.Key(), FromKubernetes: *originOf(o) != model.Origin{}}
			if err := api.Encode(view.Object(db, o), func(text []byte) { entry.Object = bytes.Clone(text) }); err != nil {
				return err
			}
			list = append(list, entry)
		}
	}
	return s.answer(c, http.StatusOK, map[string][]api.StoredObject{"objects": list})
}
