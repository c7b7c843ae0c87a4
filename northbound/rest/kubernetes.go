package rest

import (
	"net/http"

	"github.com/gin-gonic/gin"

	"kvnet/northbound/api"
)

// kubernetes tells how the leader gets on with Kubernetes.
//
// @ID          getKubernetes
// @Summary     Get the status of the Kubernetes watch
// @Description Whether the API server is reachable, and which of its objects cannot be applied. The request is forwarded to the leader.
// @Tags        inspection
// @Produce     json
// @Success     200 {object} api.KubernetesReport "the watch"
// @x-added     true
// @Router      /kvnet/v1/kubernetes [get]
func (s *Server) kubernetes(c *gin.Context) error {
	report, err := s.inspector.Kubernetes()
	if err != nil {
		return unavailable("only the leader watches Kubernetes", err)
	}
	if report.Refused == nil {
		report.Refused = []api.RefusedView{}
	}
	return s.answer(c, http.StatusOK, report)
}
