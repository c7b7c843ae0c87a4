package source

import (
	"log/slog"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

func TestWithoutTheReadOnlyKindsThereIsOneWarning(t *testing.T) {
	var log strings.Builder
	r := NewInformers(nil, NewCache(), Options{}, slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))).reach
	for _, k := range []*Kind{PortViews, ProviderViews, PortViews} {
		r.answered(k, apierrors.NewForbidden(k.Resource.GroupResource(), "", nil))
	}
	if ok, _ := r.status(); !ok || strings.Count(log.String(), "\n") != 1 {
		t.Errorf("connected: %t, log: %s", ok, &log)
	}
}
