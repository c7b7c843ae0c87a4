package rest

import (
	"net/http"
	"strconv"

	"github.com/gin-gonic/gin"

	"kvnet/northbound/api"
)

func (s *Server) inspectRoutes() []route {
	return []route{
		{method: http.MethodGet, path: ownPath + "/flows", output: true, stateless: true, readsRules: true, handle: s.flows},
		{method: http.MethodGet, path: ownPath + "/switches", output: true, stateless: true, by: leaderIfAsked, handle: s.switches},
		{method: http.MethodGet, path: ownPath + "/hold-downs", output: true, stateless: true, by: leaderOnly, handle: s.listHoldDowns},
		{method: http.MethodGet, path: ownPath + "/evpn-routes", output: true, by: leaderOnly, handle: s.listEVPNRoutes},
		{method: http.MethodGet, path: ownPath + "/bindings", output: true, handle: s.portBindings},
		{method: http.MethodGet, path: ownPath + "/kubernetes", output: true, stateless: true, by: leaderOnly, handle: s.kubernetes},
		{method: http.MethodGet, path: "/onos/v1/cluster", output: true, stateless: true, handle: s.cluster},
	}
}

// switches lists the switches that have been connected, and those that should be.
//
// @ID          listSwitches
// @Summary     List switches
// @Description Each server reports its own connections and roles. Only the leader counts rules and groups; other servers show 0. Managed bridges that have never connected are listed too, with the reason in lastError.
// @Tags        inspection
// @Produce     json
// @Param       leader query bool false "as the leader sees them, if there is one"
// @Success     200 {object} object{switches=[]api.SwitchView} "the switches"
// @Failure     400
// @x-added     true
// @Router      /kvnet/v1/switches [get]
func (s *Server) switches(c *gin.Context) error {
	list := s.inspector.Switches()
	if list == nil {
		list = []api.SwitchView{}
	}
	return s.answer(c, http.StatusOK, map[string]any{"switches": list})
}

// memberJSON is ONOS's form of a cluster node.
type memberJSON struct {
	ID      string `json:"id" validate:"required" example:"server-1"`
	IP      string `json:"ip" validate:"required" example:"192.0.2.251"`
	TCPPort int    `json:"tcpPort" validate:"required" example:"7946"`
	Status  string `json:"status" validate:"required" enums:"READY,ACTIVE,INACTIVE" example:"READY"`
	// The time in milliseconds, as a string.
	LastUpdate string `json:"lastUpdate" validate:"required" example:"1767225600000"`
} // @name ClusterNode

// cluster lists the members of the cluster as ONOS's core does.
//
// @ID      listClusterNodes
// @Summary Members of the cluster, in ONOS's form
// @Tags    cluster
// @Produce json
// @Success 200 {object} object{nodes=[]memberJSON} "the members"
// @x-added true
// @Router  /onos/v1/cluster [get]
func (s *Server) cluster(c *gin.Context) error {
	list := []memberJSON{}
	for _, m := range s.inspector.Cluster() {
		list = append(list, memberJSON{m.ID, m.IP, m.TCPPort, m.Status, strconv.FormatInt(m.LastUpdate.UnixMilli(), 10)})
	}
	return s.answer(c, http.StatusOK, map[string]any{"nodes": list})
}
