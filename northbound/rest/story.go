package rest

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/gin-gonic/gin"

	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/effect"
)

const storyEvents = 10

// story is what `kvnet describe` calls.
//
// @ID          describe
// @Summary     The whole story of an object
// @Description What is written, what is decided, what it waits for, its rules and its latest events.
// @Tags        diagnosis
// @Produce     json
// @Param       kind path string true "the kind" Enums(router,network,port,floating-ip,security-group,loadbalancer,node)
// @Param       key  path string true "the name or id; of a port the MAC" extensions(x-example=edge)
// @Success     200 {object} api.Story "the story"
// @Failure     400,404
// @x-added     true
// @Router      /kvnet/v1/describe/{kind}/{key} [get]
func (s *Server) story(c *gin.Context) error {
	key, err := param(c, "key")
	if err != nil {
		return err
	}
	kind, db := model.Kind(c.Param("kind")), s.db.Snapshot()
	if !slices.Contains(model.WantedKinds, kind) {
		return refuse(http.StatusNotFound, "there is no kind %q", model.Shown(string(kind)))
	}
	if mac, err := model.ParseMAC(key); err == nil && kind == model.KindPort {
		key = mac.String()
	}
	o := db.Get(kind, key)
	if o == nil {
		return refuse(http.StatusNotFound, "there is no %s %q", kind, model.Shown(key))
	}
	out := Story{Origin: originOf(o), Decided: detailsOf(db, o), Warnings: effect.Standing(db, o)}
	if out.Object, err = s.forms.of(db, o); err != nil {
		return err
	}
	if out.Events, err = s.feed.Latest(kind, key, storyEvents); err != nil {
		return err
	}
	rules, err := s.diagnoser.RulesOf(kind, key)
	if err != nil {
		out.Warnings = append(out.Warnings, api.RulesUnknown+err.Error())
	}
	out.Flows, out.Waiting = rules.Flows, rules.Waiting
	return s.answer(c, http.StatusOK, out)
}

func originOf(o model.Object) string {
	if w, ok := o.(interface{ WrittenBy() *model.Origin }); ok && w.WrittenBy().Kind != "" {
		origin := w.WrittenBy()
		return "Kubernetes, " + origin.Kind + " " + cmp.Or(origin.Path(), origin.UID) // earlier releases stored no name
	}
	return "REST"
}
