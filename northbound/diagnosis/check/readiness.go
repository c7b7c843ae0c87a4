package check

import (
	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis/readiness"
)

// objectResult is the readiness of an object.
type objectResult struct {
	object model.Object
	readiness.Result
}

func (s Sources) readinessSite(waits func(model.Ref) []*model.Problem) readiness.Site {
	return readiness.Site{DB: s.DB, Waits: waits, StoppedVM: s.StoppedVM}
}

// explain adds a finding for each of some objects that none concerns yet. Most become a part of their cause's.
func (c *checker) explain(results []objectResult) {
	if len(results) == 0 {
		return
	}
	concerned := map[model.Ref]bool{}
	for _, f := range c.roots() {
		for _, ref := range f.concerned {
			concerned[ref] = true
		}
	}
	for _, r := range results {
		ref, why := model.RefOf(r.object), r.Reason()
		if concerned[ref] || c.awaitsVM(why) {
			continue
		}
		found, remedy := why.Error(), command("describe", ref)+" says more"
		if !r.Ready() {
			found = "it is not ready: " + found
		}
		if why.Cause != ref && c.DB.Get(why.Cause.Kind, why.Cause.Key) != nil {
			remedy = command("describe", why.Cause) + " says why"
		}
		f := c.addFor(warning, "object", ref, found, remedy).
			causedBy(fault{faultField, why.Cause, why.Field}, fault{kind: faultInterface, object: why.Cause}, fault{kind: faultNotReady, object: why.Cause})
		if n, ok := c.DB.Get(why.Cause.Kind, why.Cause.Key).(*model.Node); ok {
			f.causedBy(outagesOf(n)...)
			if !r.Ready() {
				f.Severity = problem
			}
		}
	}
}

// outagesOf returns the faults by which a node can stop carrying traffic.
func outagesOf(n *model.Node) []fault {
	faults := []fault{faultControl.on(n.Hostname), faultWayOut.on(n.Hostname), faultMTU.on(n.Hostname)}
	for _, p := range n.PhysIntfs {
		faults = append(faults, faultCarrier.onUplinks(n.Hostname, p.Network)...)
	}
	return faults
}

// publishedReadiness returns a result as clients get it.
func publishedReadiness(r readiness.Result) api.Readiness {
	out := api.Readiness{Ready: r.Ready(), Degraded: r.Ready() && len(r.Degrading) > 0}
	if why := r.Reason(); why != nil {
		out.Reason = why.Error()
	}
	return out
}
