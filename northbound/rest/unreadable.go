package rest

import (
	"net/http"

	"github.com/gin-gonic/gin"

	"kvnet/cluster/store"
	"kvnet/model"
)

// unreadableJSON is a stored value that the server can't read.
type unreadableJSON struct {
	// The key in the store.
	Key string `json:"key" validate:"required" example:"/kvnet/v1/router/edge"`
	// The kind of the object; empty if the key is not one of kvnet's.
	Kind string `json:"kind" validate:"required" example:"router"`
	Name string `json:"name" validate:"required" example:"edge"`
	// The path that deletes the object with DELETE. It is empty for status values, which the leader replaces.
	Path string `json:"path" validate:"required" example:"/onos/kubevirtnetworking/router/edge"`
	// Whether an earlier version is known, which stays in effect. If not, the server cannot become the leader.
	InForce bool   `json:"inForce" validate:"required" example:"false"`
	Reason  string `json:"reason" validate:"required" example:"the stored data is damaged: unexpected end of JSON input"`
} // @name Unreadable

func (s *Server) unreadableRoutes() []route {
	return []route{{method: http.MethodGet, path: ownPath + "/unreadable", output: true, stateless: true, handle: s.listUnreadable}}
}

// listUnreadable lists the stored values that this server can't read.
//
// @ID          listUnreadable
// @Summary     Stored values that can't be read
// @Description Values that are damaged, or that a newer version of kvnet has written. The object can be deleted, and created again. It is not in the lists of its kind if no earlier version is known.
// @Tags        inspection
// @Produce     json
// @Success     200 {object} object{values=[]unreadableJSON} "the values, by key"
// @x-added     true
// @Router      /kvnet/v1/unreadable [get]
func (s *Server) listUnreadable(c *gin.Context) error {
	list := []unreadableJSON{}
	for _, u := range s.store.Unreadable() {
		list = append(list, unreadableJSON{u.Key, string(u.Kind), model.Shown(u.Name), deletePath(u), u.Known, u.Err.Error()})
	}
	return s.answer(c, http.StatusOK, map[string]any{"values": list})
}

// deletePath is the path by which an object is deleted that can't be read.
func deletePath(u store.Unreadable) string {
	switch u.Kind {
	case model.KindNetwork:
		return networksPath + "/" + escapeSegment(u.Name)
	case model.KindNode:
		return nodesPath + "/" + escapeSegment(u.Name)
	case model.KindAPIConfig:
		return apiConfigPath + "/unreadable" // its endpoint isn't known: any will do
	}
	for _, r := range added {
		if r.kind == u.Kind {
			return r.path + "/" + escapeSegment(u.Name)
		}
	}
	return ""
}
