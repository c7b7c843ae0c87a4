package rest

import (
	"errors"
	"fmt"
	"net/http"

	"kvnet/model"
	"kvnet/northbound/api"
)

// apiError is an answer that refuses a request. Every refusal has the shape that
// ONOS gives to errors: {"code":N,"message":"…"}.
type apiError struct {
	code    int
	message string
	// retryAfter is the number of seconds after which trying again makes
	// sense; 0: not said.
	retryAfter int
	// expected: nothing is wrong, so it is not logged.
	expected bool
	// cause is what went wrong inside. It is logged, not shown.
	cause error
	// holder is the object that uses a value which the request asks for, or nil.
	holder model.Object
	// request is the index of the refused request of a transaction, or nil.
	request *int
}

func (e *apiError) holderRef() *api.ObjectRef {
	if e.holder == nil {
		return nil
	}
	return &api.ObjectRef{Kind: string(e.holder.Kind()), Key: e.holder.Key()}
}

func (e *apiError) Error() string { return e.message }
func (e *apiError) Unwrap() error { return e.cause }

func refuse(code int, format string, args ...any) *apiError {
	return &apiError{code: code, message: fmt.Sprintf(format, args...)}
}

func badRequest(format string, args ...any) *apiError {
	return refuse(http.StatusBadRequest, format, args...)
}

// unavailable is the answer while the cluster can't do what is asked, for example without a leader.
func unavailable(what string, why error) *apiError {
	return &apiError{code: http.StatusServiceUnavailable, retryAfter: 1, expected: true, message: what + ": " + why.Error()}
}

// asAPIError is the answer for any error that a handler returns.
func asAPIError(err error) *apiError {
	var a *apiError
	if errors.As(err, &a) {
		return a
	}
	var invalid *model.InvalidError
	if errors.As(err, &invalid) {
		return badRequest("%s", invalid.Message)
	}
	return &apiError{code: http.StatusInternalServerError, message: "internal error; see the server's log", cause: err}
}
