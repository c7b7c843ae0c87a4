package kubernetes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"path"
	"slices"
	"strings"
	"time"

	"kvnet/cluster/store"
	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/kubernetes/internal/claim"
	"kvnet/northbound/kubernetes/internal/record"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// reviewInterval is how often the reservations of a network are compared with their holders and grants.
const reviewInterval = 5 * time.Second

// reserver begins, ends and reports the reservations of values that have lost their grant.
type reserver struct {
	inputs *source.Inputs
	ledger *claim.Ledger
	log    *slog.Logger
	// later queues a subject after a time.
	later          func(subject, time.Duration)
	routesReleased chan<- struct{}
}

// beforeWrite is claim.Ledger.ReserveBefore, except that a full store must not keep a revoked grant in effect.
func (r *reserver) beforeWrite(ctx context.Context, in source.Input, old, next model.Object) error {
	err := r.ledger.ReserveBefore(ctx, in, old, next)
	if err == nil || errors.Is(err, store.ErrUnavailable) || errors.Is(err, store.ErrNotLeader) || ctx.Err() != nil {
		return err
	}
	r.log.Warn("only this leader knows who had the values that a ProviderNetwork no longer grants", "error", err)
	return nil
}

func (r *reserver) reviewLater(network string) {
	r.later(subject{reservationKind, network}, reviewInterval)
}

func (r *reserver) review(ctx context.Context, network string) error {
	remain, err := r.ledger.Review(ctx, network, time.Now())
	if remain {
		r.reviewLater(network)
	}
	pause.Wake(r.routesReleased)
	return err
}

// warnOfReservedRoutes explains what the store does not show: why a Router does not get a prefix that nobody routes.
func (r *reserver) warnOfReservedRoutes(in source.Input, ref team.Ref, result *team.Result) {
	router, ok := result.Objects[team.Key{Kind: model.KindRouter, ID: ref.ID()}].(*model.Router)
	if !ok {
		return
	}
	var prefixes []netip.Prefix
	for _, id := range router.Internal {
		prefixes = append(prefixes, in.DB.Network(id).Prefix(), in.DB.Network(id).CIDR6)
	}
	for _, route := range router.Routes {
		if route.RouteExternal {
			prefixes = append(prefixes, route.Destination)
		}
	}
	for _, p := range prefixes {
		isRequested := p.Addr().Is4() && router.RouteExternal || p.Addr().Is6() && router.RouteExternal6
		// A new reservation queues nothing, so the other routers are read first: their loss of the prefix does.
		if isRequested && len(record.OtherRouters(in.DB.View, router.Name, p)) == 0 && r.ledger.At(in).IsRouteReserved(router, p) {
			result.Warnings.Add(diagnosis.RequestRefused, "%s is not routed: it is reserved for the Router that had it before its ProviderNetwork was edited or deleted", p)
		}
	}
}

// report names each holder of a value without a grant.
func (r *reserver) report() (out []Refused) {
	in := r.inputs.Latest()
	for _, uid := range r.ledger.Reservations.Holders() {
		o := claim.Holder(in.Snapshot, uid)
		if o == nil {
			continue
		}
		for network, values := range r.ledger.At(in).Ungranted(o) {
			var texts []string
			for _, v := range values {
				texts = append(texts, v.String())
			}
			out = append(out, Refused{
				Object: o.String(), Warning: true,
				Reason: fmt.Sprintf("it holds what ProviderNetwork %s no longer grants it: %s", path.Base(network), strings.Join(texts, ", ")),
				Remedy: "correct the ProviderNetwork, or delete the object to free what it holds",
			})
		}
	}
	slices.SortFunc(out, func(a, b Refused) int {
		return cmp.Or(cmp.Compare(a.Object, b.Object), cmp.Compare(a.Reason, b.Reason))
	})
	return out
}
