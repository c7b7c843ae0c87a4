package rest

import (
	"net/http"

	"github.com/gin-gonic/gin"

	"kvnet/northbound/api"
)

// Members tells who is in the cluster. It must not block.
type Members interface {
	Members() []api.Member
}

func (s *Server) memberRoutes() []route {
	if s.members == nil {
		return nil
	}
	return []route{{method: http.MethodGet, path: ownPath + "/members", output: true, stateless: true, handle: s.listMembers}}
}

// listMembers lists the servers of the cluster.
//
// @ID      listMembers
// @Summary List the servers of the cluster
// @Tags    inspection
// @Produce json
// @Success 200 {object} object{members=[]api.Member} "the servers"
// @x-added true
// @Router  /kvnet/v1/members [get]
func (s *Server) listMembers(c *gin.Context) error {
	list := s.members.Members()
	if list == nil {
		list = []api.Member{}
	}
	return s.answer(c, http.StatusOK, map[string]any{"members": list})
}
