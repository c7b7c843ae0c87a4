package rest

import (
	"context"
	"errors"
	"net/http"

	"github.com/gin-gonic/gin"

	"kvnet/model"
)

// Adopter takes over what a former controller has left on the switches.
type Adopter interface {
	// Adopt does it, or with DryRun only counts. An error of type AdoptRefusal
	// says that the request can't be meant.
	Adopt(ctx context.Context, r AdoptRequest) (AdoptReport, error)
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

func (s *Server) adoptRoutes() []route {
	if s.adopter == nil {
		return nil
	}
	return []route{{method: http.MethodPost, path: ownPath + "/adopt", input: true, output: true, by: leaderOnly, handle: s.adopt}}
}

type adoptJSON struct {
	// The rules with this cookie are meant. Behind a slash stands the mask: which bits
	// of a cookie must be equal. If it is left out, switches are meant that another kvnet
	// controls.
	Cookie *string `json:"cookie" example:"0x00b5000000000000/0xffff000000000000"`
	// The datapath id of the switch that is meant; all switches if it is left out.
	Switch *string `json:"switch" example:"of:0000000000000001"`
	// Only count.
	DryRun *bool `json:"dryRun" example:"true"`
	// Also remove rules of a former controller for which kvnet has no handler. Without it
	// a switch that holds some, which none of kvnet's rules replace, is left as it is.
	RemoveUnsupported *bool `json:"removeUnsupported" example:"false"`
	// Go on although kvnet knows no port of a VM. Without it that is refused for rules of a
	// former controller, because VMs would lose their traffic with them.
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
		if r.Cookie, r.Mask, err = ParseCookie(*a.Cookie); err != nil {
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
// @Summary     Take over switches that a former controller or another kvnet has controlled
// @Description With a cookie, the rules of a former controller are taken over: kvnet's own rules go in, then the rules whose cookie is named go out, with the groups that only they use. No packet is lost. Without a cookie, switches are taken over that another kvnet controls, or has controlled: this one becomes their MASTER, and sends what differs. Try it with dryRun first.
// @Tags        adoption
// @Accept      json
// @Produce     json
// @Param       adoption body adoptJSON true "which rules"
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
		return refuse(http.StatusConflict, "kvnet knows no port of a VM, so all VMs would lose their traffic with the old rules; bring the ports over first (kvnet import), or say that there are no VMs (--without-vms, withoutVMs)")
	}
	report, err := s.adopter.Adopt(c.Request.Context(), r)
	var refusal AdoptRefusal
	if errors.As(err, &refusal) {
		return badRequest("cookie: %s", refusal.Error())
	}
	if err != nil {
		return refuse(http.StatusServiceUnavailable, "nothing is adopted: %s", err.Error())
	}
	if report.Switches == nil {
		report.Switches = []AdoptView{}
	}
	for i := range report.Switches {
		if v := &report.Switches[i]; v.RemovedRules == nil {
			v.RemovedRules = []RemovedRule{}
		}
	}
	if report.Waiting == nil {
		report.Waiting = []WaitingView{}
	}
	return s.answer(c, http.StatusOK, report)
}
