package rest

import (
	"net/http"
	"slices"

	"github.com/gin-gonic/gin"

	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis/check"
	"kvnet/northbound/diagnosis/mactable"
	"kvnet/northbound/diagnosis/vmname"
	"kvnet/northbound/rest/internal/describe"
	"kvnet/northbound/rest/internal/view"
)

const storyEvents = 10

// story is what `kvnet describe` calls.
//
// @ID          describe
// @Summary     Describe an object
// @Description Its spec and status, what it waits for, its OpenFlow rules and its latest events.
// @Tags        diagnosis
// @Produce     json
// @Param       kind path string true "the kind" Enums(router,network,port,floating-ip,security-group,loadbalancer,node,firewall-policy) extensions(x-example=router)
// @Param       key  path string true "the name or id; for a port, its MAC or NAMESPACE/VM.INTERFACE" extensions(x-example=r1)
// @Param       exactKey query string false "replaces the key in the path, from which browsers remove the names . and .."
// @Success     200 {object} api.Story "the description"
// @Failure     400,404
// @x-added     true
// @x-rules     true
// @Router      /kvnet/v1/describe/{kind}/{key} [get]
func (s *Server) story(c *gin.Context) error {
	key, err := objectKey(c)
	if err != nil {
		return err
	}
	kind, db := model.Kind(c.Param("kind")), s.db.Snapshot()
	if !slices.Contains(model.WantedKinds, kind) {
		return refuse(http.StatusNotFound, "there is no kind %q", model.Shown(string(kind)))
	}
	if mac, err := model.ParseMAC(key); err == nil && kind == model.KindPort {
		key = mac.String()
	} else if kind == model.KindPort {
		if ports := vmname.Ports(db, key); len(ports) == 1 {
			key = ports[0].Key()
		}
	}
	o := db.Get(kind, key)
	if o == nil {
		return refuse(http.StatusNotFound, "there is no %s %q", kind, model.Shown(key))
	}
	text, err := api.Marshal(view.Object(db, o))
	if err != nil {
		return err
	}
	rules, rulesErr := s.diagnoser.RulesOf(kind, key)
	out, err := describe.Object(db, o, view.Object(db, o), text, rules, check.Object(s.checkSources(c.Request.Context(), db), o))
	if err != nil {
		return err
	}
	if s.bgpPeerings != nil {
		out.Decided = append(out.Decided, describe.BGPPeers(db, o, s.bgpPeerings())...)
	}
	if n, _ := o.(*model.Network); n.IsPlain() && s.session != nil {
		out.Decided = append(out.Decided, describe.LearnedMACs(mactable.Read(c.Request.Context(), db.View, s.session, n.ID))...)
	}
	if out.Events, err = s.feed.Latest(kind, key, storyEvents); err != nil {
		return err
	}
	if rulesErr != nil {
		out.Readiness, out.RulesError = nil, rulesErr.Error()
		out.Warnings = append(out.Warnings, api.RulesUnknown+out.RulesError)
	}
	return s.answer(c, http.StatusOK, out)
}

// objectKey returns the key of the object that a request reads. A browser cannot put "." or ".." into a path, even escaped.
func objectKey(c *gin.Context) (string, error) {
	if key, given := c.GetQuery("exactKey"); given {
		return key, nil
	}
	return param(c, "key")
}
