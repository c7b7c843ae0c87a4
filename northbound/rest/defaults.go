package rest

import (
	"net/http"

	"github.com/gin-gonic/gin"

	"kvnet/northbound/api"
)

// getDefaults is what `kvnet apply` completes a file with.
//
// @ID          getDefaults
// @Summary     Get the defaults that depend on the cluster
// @Description REST itself applies none of them.
// @Tags        inspection
// @Produce     json
// @Success     200 {object} api.Defaults "the defaults"
// @x-added     true
// @Router      /kvnet/v1/defaults [get]
func (s *Server) getDefaults(c *gin.Context) error {
	return s.answer(c, http.StatusOK, api.Defaults{TunnelMTU: s.tunnels.WithStored(s.db.Snapshot().View).MTU()})
}
