package etcd

import (
	"context"
	"errors"
	"fmt"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Errors that callers test for with errors.Is. Package store documents them.
var (
	ErrTooLarge    = errors.New("the write is larger than the store accepts")
	ErrNoSpace     = errors.New("the store has no space left")
	ErrUnavailable = errors.New("the store is not available")
	ErrNewer       = errors.New("the value was written by a newer version of kvnet")
	ErrDamaged     = errors.New("the stored data is damaged")
	ErrLocked      = errors.New("the data directory is in use by another process")
	ErrRemoved     = errors.New("this server was removed from the cluster; empty its data directory before it rejoins")
)

// RemovedError is ErrRemoved for a start with the data of a removed member.
type RemovedError struct {
	// Member is the ID that the member had.
	Member uint64
}

func (RemovedError) Error() string { return ErrRemoved.Error() }
func (RemovedError) Unwrap() error { return ErrRemoved }

// Classify turns an error of the engine into one of this package's, keeping the
// cause.
func Classify(err error) error {
	if err == nil {
		return nil
	}
	switch {
	case errors.Is(err, rpctypes.ErrNoSpace):
		return fmt.Errorf("%w: the quota is used up: %w", ErrNoSpace, err)
	case errors.Is(err, rpctypes.ErrTooManyOps):
		return fmt.Errorf("%w: %w; write fewer objects at once, or raise etcd's --max-txn-ops", ErrTooLarge, err)
	case errors.Is(err, rpctypes.ErrRequestTooLarge):
		return fmt.Errorf("%w: %w", ErrTooLarge, err)
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	switch code(err) {
	case codes.ResourceExhausted:
		// The transport's own limit on the length of a message.
		if !errors.Is(err, rpctypes.ErrTooManyRequests) {
			return fmt.Errorf("%w: %w", ErrTooLarge, err)
		}
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled, codes.Aborted, codes.Unknown,
		codes.PermissionDenied, codes.Unauthenticated, codes.Internal, codes.FailedPrecondition:
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	case codes.DataLoss:
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return err
}

func code(err error) codes.Code {
	if e, ok := errors.AsType[rpctypes.EtcdError](err); ok {
		return e.Code()
	}
	return status.Code(err)
}
