package rest

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"runtime/pprof"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/gin-gonic/gin"

	"kvnet/internal/pause"
	"kvnet/model"
)

// The sampling time of a profile. The maximum is below the time limit for sending a response.
const (
	defaultProfileSeconds = 10
	maxProfileSeconds     = 60
)

// The sampling rates while a mutex or block profile runs.
const (
	mutexProfileFraction = 10
	blockProfileRate     = 10 * time.Microsecond
)

// profiling is set while a profile is taken. The runtime's samplers belong to the process.
var profiling atomic.Bool

func (s *Server) profileRoutes() []route {
	return []route{{method: http.MethodPost, path: ownPath + "/profiles/:name", stateless: true, long: true, handle: s.profile}}
}

// profile is a POST so that only admins get it, and so that it is in the audit log.
//
// @ID          takeProfile
// @Summary     Take a Go profile of this server
// @Description The response is a file for go tool pprof. cpu, mutex and block sample for the given time; the others return at once. A server takes one profile at a time.
// @Tags        diagnosis
// @Produce     application/octet-stream,application/json
// @Param       name    path  string true  "the profile" Enums(heap,allocs,goroutine,cpu,mutex,block) extensions(x-example=heap)
// @Param       seconds query int    false "how long to sample" minimum(1) maximum(60) default(10)
// @Success     200 {file} file "the profile, a gzipped protocol buffer"
// @Failure     400,404
// @Failure     409 "another profile is being taken"
// @x-added     true
// @Router      /kvnet/v1/profiles/{name} [post]
func (s *Server) profile(c *gin.Context) error {
	seconds := defaultProfileSeconds
	if text, given := c.GetQuery("seconds"); given {
		var err error
		if seconds, err = strconv.Atoi(text); err != nil || seconds < 1 || seconds > maxProfileSeconds {
			return badRequest("seconds %q is not a number from 1 to %d", model.Shown(text), maxProfileSeconds)
		}
	}
	if !profiling.CompareAndSwap(false, true) {
		return refuse(http.StatusConflict, "another profile is being taken")
	}
	var out bytes.Buffer
	err := writeProfile(c.Request.Context(), &out, c.Param("name"), time.Duration(seconds)*time.Second)
	profiling.Store(false)
	if err != nil {
		return err
	}
	c.Data(http.StatusOK, "application/octet-stream", out.Bytes())
	return nil
}

// writeProfile writes a profile in pprof's format. Sampling ends early with ctx.
func writeProfile(ctx context.Context, w io.Writer, name string, d time.Duration) error {
	switch name {
	case "cpu":
		if err := pprof.StartCPUProfile(w); err != nil {
			return refuse(http.StatusConflict, "another profile is being taken: %s", err)
		}
		defer pprof.StopCPUProfile()
		pause.For(ctx, d)
		return nil
	case "mutex":
		defer runtime.SetMutexProfileFraction(runtime.SetMutexProfileFraction(mutexProfileFraction))
		pause.For(ctx, d)
	case "block":
		runtime.SetBlockProfileRate(int(blockProfileRate))
		defer runtime.SetBlockProfileRate(0)
		pause.For(ctx, d)
	case "heap", "allocs":
		runtime.GC() // the profile is as of the last collection
	case "goroutine":
	default:
		return refuse(http.StatusNotFound, "there is no profile %q, only heap, allocs, goroutine, cpu, mutex and block", model.Shown(name))
	}
	if err := pprof.Lookup(name).WriteTo(w, 0); err != nil {
		return fmt.Errorf("write the %s profile: %w", name, err)
	}
	return nil
}
