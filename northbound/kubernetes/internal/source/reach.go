package source

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// reach remembers what the API server last answered for each kind, and logs when that changes.
type reach struct {
	log *slog.Logger

	mu    sync.Mutex
	fault map[*Kind]string
	asked bool // the server has answered
}

// answered notes the outcome of a request.
func (r *reach) answered(k *Kind, err error) {
	if errors.Is(err, context.Canceled) || askedAnew(err) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	// An installation need not grant the rights that the kinds of teams need.
	if apierrors.IsNotFound(err) || (k.IsOptional() || k == Pods) && apierrors.IsForbidden(err) {
		switch {
		case absences[r.fault[k]] != present:
		case k.ifAbsent != "":
			r.log.Warn(k.ifAbsent, "kind", k.OriginKind())
		default:
			r.log.Info("a Kubernetes resource is missing or forbidden; waiting for it", "kind", k.OriginKind())
		}
		r.fault[k], r.asked = notDefined, true
		if apierrors.IsForbidden(err) {
			r.fault[k] = notGranted
		}
		return
	}
	before := r.problem()
	if err != nil {
		var request *url.Error
		if errors.As(err, &request) {
			err = request.Err // the URL has nothing but options in it that help nobody
		}
		r.fault[k] = fmt.Sprintf("reading %s: %v", k.Resource.Resource, err)
	} else {
		delete(r.fault, k)
		r.asked = true
	}
	switch now := r.problem(); {
	case now != "" && before == "":
		r.log.Warn("cannot read from Kubernetes; keeping the last known objects", "error", now)
	case now == "" && before != "":
		r.log.Info("connection to Kubernetes restored")
	}
}

// absence is why a kind has no list although the API server responds.
type absence uint8

const (
	present absence = iota
	undefined
	forbidden
)

var absences = map[string]absence{notDefined: undefined, notGranted: forbidden}

// absence returns what the last response said about a kind.
func (r *reach) absence(k *Kind) absence {
	r.mu.Lock()
	defer r.mu.Unlock()
	return absences[r.fault[k]]
}

// askedAnew reports whether client-go asks in another way, or in a moment, after such an answer.
func askedAnew(err error) bool {
	return apierrors.IsResourceExpired(err) || apierrors.IsGone(err) || apierrors.IsInvalid(err) || apierrors.IsTooManyRequests(err)
}

// These faults are no problem: a cluster needs only the kinds that it uses.
const (
	notDefined = "not defined"
	notGranted = "not granted"
)

// problem is why the API server can't be read, or empty. It is called with r.mu held.
func (r *reach) problem() string {
	for _, k := range Kinds {
		if f := r.fault[k]; f != "" && absences[f] == present {
			return f
		}
	}
	return ""
}

// status is whether the API server can be read, and if not, why.
func (r *reach) status() (ok bool, reason string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	reason = r.problem()
	return r.asked && reason == "", reason
}
