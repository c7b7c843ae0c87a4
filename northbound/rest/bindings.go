package rest

import (
	"net/http"

	"github.com/gin-gonic/gin"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/northbound/api"
)

// portBindings lists where the ports are.
//
// @ID      listPortBindings
// @Summary The node and binding state of each port
// @Tags    inspection
// @Produce json
// @Param   namespace query string false "only the objects that kvnet get -n lists for it"
// @Param   network   query string false "only the ports and load balancers of the network with this id"
// @Param   name      query string false "only the objects with this id, name, VM, MAC or address, in any namespace; may be repeated"
// @Success 200 {object} object{bindings=[]api.PortBinding} "one entry for each port"
// @x-added true
// @Router  /kvnet/v1/bindings [get]
func (s *Server) portBindings(c *gin.Context) error {
	db, out := s.db.Snapshot(), []api.PortBinding{}
	for _, o := range selectionOf(c, db).objects(model.KindPort) {
		p := o.(*model.Port)
		b := api.PortBinding{MAC: p.Key(), Node: handlers.PlaceOf(db.View, p).Worker, State: api.PortUnbound}
		if st := db.PortStatus(p); st != nil && st.Interface != "" {
			if b.Interface, b.State = st.Interface, api.PortBound; len(st.Targets) > 0 {
				b.State = api.PortMigrating
			}
		}
		out = append(out, b)
	}
	return s.answer(c, http.StatusOK, map[string][]api.PortBinding{"bindings": out})
}
