package server

import (
	"context"
	"errors"
)

// checkComplete returns nil if this server knows all objects, so that agents and BGP peers may act on what it tells them.
func (s *server) checkComplete(ctx context.Context) error {
	if err := s.checkCorrected(ctx); err != nil {
		return err
	}
	if len(s.node.Store().Unknown()) > 0 {
		return errors.New("it cannot read some stored objects")
	}
	return nil
}
