package rest

import (
	"net/http"

	"github.com/gin-gonic/gin"
)

// KubernetesReport is the answer of GET /kvnet/v1/kubernetes.
type KubernetesReport struct {
	// The URL of the API server; empty if nobody has told where one is.
	Server string `json:"server" validate:"required" example:"https://192.0.2.250:6443"`
	// Whether it can be read. While it can't, what came from there stays as it is.
	Connected bool `json:"connected" validate:"required"`
	// Why it can't be read.
	Reason string `json:"reason" validate:"required" example:""`
	// What objects of Kubernetes want and can't have, and what doesn't fit about them.
	Refused []RefusedView `json:"refused" validate:"required"`
} // @name Kubernetes

// RefusedView is something that Kubernetes wants and can't have.
type RefusedView struct {
	// The object of Kubernetes, or what it wants.
	Object string `json:"object" validate:"required" example:"VirtualRouter edge"`
	Reason string `json:"reason" validate:"required" example:"spec: mac is required in KubevirtRouter"`
} // @name Refused

// kubernetes tells how the leader gets on with Kubernetes.
//
// @ID          getKubernetes
// @Summary     What is read from Kubernetes
// @Description Whether the API server can be read, and what its objects want and can't have. Only the leader knows; another server asks it.
// @Tags        inspection
// @Produce     json
// @Success     200 {object} KubernetesReport "the watch"
// @x-added     true
// @Router      /kvnet/v1/kubernetes [get]
func (s *Server) kubernetes(c *gin.Context) error {
	report, err := s.inspector.Kubernetes()
	if err != nil {
		return unavailable("only the leader watches Kubernetes", err)
	}
	if report.Refused == nil {
		report.Refused = []RefusedView{}
	}
	return s.answer(c, http.StatusOK, report)
}
