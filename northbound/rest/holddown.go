package rest

import (
	"maps"
	"net/http"
	"slices"

	"github.com/gin-gonic/gin"

	"kvnet/northbound/api"
)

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
func (s *Server) listHoldDowns(c *gin.Context) error {
	byNode, err := s.inspector.HoldDowns()
	if err != nil {
		return unavailable("only the leader knows the hold-downs", err)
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
