package rest

import (
	"context"
	"net/http"
	"slices"

	"github.com/gin-gonic/gin"

	"kvnet/northbound/api"
)

// answerShared answers a GET that reads the whole site. Equal requests that arrive while one runs share the next
// result, which so is newer than each of them. Its computation takes one of some places, unless those are nil.
func answerShared[T any](s *Server, c *gin.Context, places chan struct{}, compute func(context.Context) (T, error)) error {
	text, err := s.shared.Do(c.Request.Context(), c.Request.URL.RequestURI(), func() (text []byte, err error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(c.Request.Context()), diagnoseTimeout) // others wait for it too
		defer cancel()
		if places != nil {
			if err := s.takePlace(ctx, places); err != nil {
				return nil, err
			}
			defer func() { <-places }()
		}
		result, err := compute(ctx)
		if err == nil {
			err = api.Encode(result, func(encoded []byte) { text = slices.Clone(encoded) })
		}
		return text, err
	})
	if err != nil {
		return err
	}
	return s.write(c, http.StatusOK, text)
}
