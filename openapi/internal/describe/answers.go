package describe

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/go-openapi/spec"
)

// sentences are the usual meanings of statuses.
var sentences = map[int]string{
	http.StatusBadRequest:            "the path, a parameter or the body is invalid; the message names the field and the reason",
	http.StatusUnauthorized:          "the user name or password is missing or wrong",
	http.StatusForbidden:             "the account may not make this request; the message says why",
	http.StatusNotFound:              "not found",
	http.StatusNotAcceptable:         "the Accept header excludes JSON",
	http.StatusConflict:              "concurrent changes kept conflicting; nothing was stored",
	http.StatusPreconditionFailed:    "the object was written since If-Match's ETag was read; nothing was stored",
	http.StatusRequestEntityTooLarge: "the body exceeds 4 MiB or the store's transaction limit; nothing was stored",
	http.StatusUnsupportedMediaType:  "the content type of the body is not JSON",
	http.StatusServiceUnavailable:    "the server or its store is unavailable; Retry-After says when to retry",
	http.StatusInsufficientStorage:   "the store has no space left; nothing was stored",
}

// complete adds to a call what follows from what its annotation says.
func complete(method string, op *spec.Operation) error {
	statuses := op.Responses.StatusCodeResponses
	var usual []int
	public := take(op, "x-public")
	if public {
		op.Security = []map[string][]string{}
	} else {
		usual = append(usual, http.StatusUnauthorized, http.StatusForbidden, http.StatusServiceUnavailable)
		if method != http.MethodGet {
			usual = append(usual, http.StatusRequestEntityTooLarge)
		}
	}
	if slices.Equal(op.Produces, []string{jsonType}) {
		usual = append(usual, http.StatusNotAcceptable)
		op.Produces = nil // the document says it
	}
	if slices.Equal(op.Consumes, []string{jsonType}) {
		usual = append(usual, http.StatusUnsupportedMediaType)
		op.Consumes = nil
	}
	if slices.ContainsFunc(op.Parameters, func(p spec.Parameter) bool { return p.In == "body" }) {
		usual = append(usual, http.StatusBadRequest)
	}
	switch hasETag := take(op, "x-etag"); {
	case hasETag && method == http.MethodGet:
		found := statuses[http.StatusOK]
		statuses[http.StatusOK] = *found.AddHeader("ETag", header("the version of the object, for If-Match; a change of status keeps it"))
	case hasETag:
		op.AddParam(spec.HeaderParam("If-Match").AsOptional().Typed("string", "").WithDescription("an ETag from a GET of the object; if it is outdated, the response is 412"))
		usual = append(usual, http.StatusPreconditionFailed)
	}
	if !public {
		readsStore := method == http.MethodGet && !slices.ContainsFunc(op.Tags, func(t string) bool { return slices.Contains(ofThisServer, t) })
		if take(op, "x-rules") || readsStore {
			op.Parameters = append(op.Parameters, *consistent())
			usual = append(usual, http.StatusBadRequest)
		}
		for status, r := range statuses {
			if status < http.StatusBadRequest {
				r.AddHeader("X-Kvnet-Revision", header("the store revision that a read reflects, or at which a write took effect"))
				statuses[status] = r
			}
		}
	}
	for _, status := range usual {
		if _, said := statuses[status]; !said {
			statuses[status] = *spec.NewResponse().WithDescription(http.StatusText(status))
		}
	}
	for status, r := range statuses {
		if err := completeAnswer(status, &r); err != nil {
			return err
		}
		statuses[status] = r
	}
	return completeModels(op)
}

// ofThisServer are the tags of calls about the server that answers, rather than
// about what is stored.
var ofThisServer = []string{"diagnosis", "inspection", "cluster", "docs", "health"}

// consistent is the parameter of every call that reads what is stored.
func consistent() *spec.Parameter {
	p := spec.QueryParam("consistent").Typed("boolean", "")
	p.Description = "true: the response reflects every write that any server has acknowledged, or is 503 without a quorum. " +
		"Otherwise it may be slightly stale"
	return p
}

// completeAnswer gives an answer its sentence, its model and its headers.
func completeAnswer(status int, r *spec.Response) error {
	if r.Description == "" || r.Description == http.StatusText(status) {
		if r.Description = sentences[status]; r.Description == "" {
			return fmt.Errorf("the answer %d needs a sentence", status)
		}
	}
	if status >= http.StatusBadRequest {
		r.Schema = spec.RefSchema("#/definitions/Error")
		r.Examples = map[string]any{jsonType: map[string]any{"code": status, "message": r.Description}}
	}
	switch status {
	case http.StatusCreated:
		r.AddHeader("Location", header("the URL of the new object"))
		r.AddHeader("Warning", header("a likely misconfiguration of the object, if any"))
	case http.StatusUnauthorized:
		r.AddHeader("WWW-Authenticate", header(`Basic realm="karaf"`))
	case http.StatusServiceUnavailable:
		r.AddHeader("Retry-After", header("seconds to wait before retrying"))
	}
	return nil
}

func header(description string) *spec.Header {
	return spec.ResponseHeader().Typed("string", "").WithDescription(description)
}
