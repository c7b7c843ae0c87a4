package rest

import (
	"maps"
	"net/http"
	"slices"

	"github.com/gin-gonic/gin"

	"kvnet/northbound/api"
)

// holdDownInspector is an optional part of Inspector, which cannot get more methods because others implement it.
type holdDownInspector interface {
	// HoldDowns returns the values that wait for each node. The error is as that of Flows.
	HoldDowns() (map[string][]string, error)
}

// listHoldDowns is what `kvnet get hold-downs` calls.
//
// @ID          listHoldDowns
// @Summary     List the ids and addresses that wait for a node
// @Description No other tenant gets a value while a node may have old rules for it. A value is listed once it has waited for 10 s. The request is forwarded to the leader.
// @Tags        inspection
// @Produce     json
// @Success     200 {object} object{holdDowns=[]api.HoldDown} "the hold-downs, by value"
// @x-added     true
// @Router      /kvnet/v1/hold-downs [get]
func (s *Server) listHoldDowns(c *gin.Context) (err error) {
	var byNode map[string][]string
	if inspector, ok := s.inspector.(holdDownInspector); ok {
		if byNode, err = inspector.HoldDowns(); err != nil {
			return unavailable("only the leader knows the hold-downs", err)
		}
	}
	byValue := map[string][]string{}
	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		for _, value := range byNode[node] {
			byValue[value] = append(byValue[value], node)
		}
	}
	list := []api.HoldDown{}
	for _, value := range slices.Sorted(maps.Keys(byValue)) {
		list = append(list, api.HoldDown{Value: value, Nodes: byValue[value]})
	}
	return s.answer(c, http.StatusOK, map[string][]api.HoldDown{"holdDowns": list})
}
