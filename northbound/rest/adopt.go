package rest

import (
	"context"
	"errors"
	"net/http"

	"github.com/gin-gonic/gin"

	"kvnet/model"
	"kvnet/northbound/api"
)

// Adopter takes over what a former controller has left on the switches.
type Adopter interface {
	// Adopt does it, or with DryRun only counts. An error of type AdoptRefusal
	// says that the request can't be meant.
	Adopt(ctx context.Context, r AdoptRequest) (api.AdoptReport, error)
}

// AdoptRequest says what is taken over: the rules of a former controller whose cookie
// is equal to Cookie under Mask or, with Kvnet, switches that another kvnet controls.
type AdoptRequest struct {
	Kvnet        bool
	Cookie, Mask uint64
	Switch       model.DPID // 0: all that are connected
	DryRun       bool
	// RemoveUnsupported also removes rules for which kvnet has no handler.
	RemoveUnsupported bool
}

// AdoptRefusal is a sentence about a request that can't be meant.
type AdoptRefusal string

func (r AdoptRefusal) Error() string { return string(r) }

// AdoptConflict says why the switches must not be adopted now.
type AdoptConflict string

func (c AdoptConflict) Error() string { return string(c) }

func (s *Server) adoptRoutes() []route {
	if s.adopter == nil {
		return nil
	}
	return []route{{method: http.MethodPost, path: ownPath + "/adopt", input: true, output: true, by: leaderOnly, handle: s.adopt}}
}

type adoptJSON struct {
	// VALUE/MASK of the cookies of the rules to replace. If absent, the switches of another kvnet cluster are adopted.
	Cookie *string `json:"cookie" example:"0x00b5000000000000/0xffff000000000000"`
	// The datapath id of the switch to adopt. Absent: all switches.
	Switch *string `json:"switch" example:"of:0000000000000001"`
	// Report the changes without making them.
	DryRun *bool `json:"dryRun" example:"true"`
	// Also remove rules for features that kvnet does not support. Otherwise a switch with such rules is skipped, unless kvnet's rules replace them.
	RemoveUnsupported *bool `json:"removeUnsupported" example:"false"`
	// Replace a former controller's rules even if kvnet has no VM ports, which disconnects any VMs.
	WithoutVMs *bool `json:"withoutVMs" example:"false"`
} // @name Adoption

// Entity implements api.Body.
func (*adoptJSON) Entity() string { return "Adoption" }

// Check implements api.Body.
func (a *adoptJSON) Check(f *model.Faults) { a.request(f) }

// request reads the texts and says what is wrong with them.
func (a *adoptJSON) request(f *model.Faults) (r AdoptRequest) {
	var err error
	if r.Kvnet = a.Cookie == nil; !r.Kvnet {
		if r.Cookie, r.Mask, err = api.ParseCookie(*a.Cookie); err != nil {
			f.Add("cookie: %s", err)
		}
	}
	if a.Switch != nil && *a.Switch != "" {
		if r.Switch, err = model.ParseDPID(*a.Switch); err != nil {
			f.Add("switch: %s", model.Shown(err.Error()))
		}
	}
	r.DryRun = a.DryRun != nil && *a.DryRun
	r.RemoveUnsupported = a.RemoveUnsupported != nil && *a.RemoveUnsupported
	return r
}

// adopt is what `kvnet adopt` calls.
//
// @ID          adopt
// @Summary     Take over switches from ONOS or another kvnet cluster
// @Description With a cookie, kvnet installs its own rules, then deletes the rules with that cookie and the groups that only they use. No packet is lost. Without a cookie, it adopts the switches of another kvnet cluster: it becomes their MASTER and reconciles their rules. Try it with dryRun first.
// @Tags        adoption
// @Accept      json
// @Produce     json
// @Param       adoption body adoptJSON true "the rules and switches to adopt"
// @Success     200 {object} api.AdoptReport "what was done on each switch; with dryRun, what would be done"
// @Failure     409
// @x-added     true
// @Router      /kvnet/v1/adopt [post]
func (s *Server) adopt(c *gin.Context) error {
	a, err := decodeBody[adoptJSON](c)
	if err != nil {
		return err
	}
	var none model.Faults // api.Decode has found none
	r := a.request(&none)
	if withoutVMs := a.WithoutVMs != nil && *a.WithoutVMs; !r.Kvnet && !r.DryRun && !withoutVMs && s.db.Snapshot().Len(model.KindPort) == 0 {
		return refuse(http.StatusConflict, "kvnet has no VM ports, so removing the old rules would disconnect all VMs; import the ports first (kvnet import), or confirm that there are no VMs (--without-vms, withoutVMs)")
	}
	report, err := s.adopter.Adopt(c.Request.Context(), r)
	var refusal AdoptRefusal
	if errors.As(err, &refusal) {
		return badRequest("cookie: %s", refusal.Error())
	}
	if conflict, ok := errors.AsType[AdoptConflict](err); ok {
		return refuse(http.StatusConflict, "nothing is adopted: %s", conflict.Error())
	}
	if err != nil {
		return refuse(http.StatusServiceUnavailable, "nothing is adopted: %s", err.Error())
	}
	if report.Switches == nil {
		report.Switches = []api.AdoptView{}
	}
	for i := range report.Switches {
		if v := &report.Switches[i]; v.RemovedRules == nil {
			v.RemovedRules = []api.RemovedRule{}
		}
	}
	if report.Waiting == nil {
		report.Waiting = []api.WaitingView{}
	}
	return s.answer(c, http.StatusOK, report)
}
