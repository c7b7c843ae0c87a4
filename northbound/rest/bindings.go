package rest

import (
	"net/http"

	"github.com/gin-gonic/gin"

	"kvnet/handlers"
	"kvnet/northbound/api"
)

// portBindings lists where the ports are.
//
// @ID      listPortBindings
// @Summary The node and binding state of each port
// @Tags    inspection
// @Produce json
// @Success 200 {object} object{bindings=[]api.PortBinding} "one entry for each port"
// @x-added true
// @Router  /kvnet/v1/bindings [get]
func (s *Server) portBindings(c *gin.Context) error {
	db, out := s.db.Snapshot(), []api.PortBinding{}
	for p := range db.Ports() {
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
