package rest

import (
	"context"
	"errors"
	"net/http"

	"github.com/gin-gonic/gin"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis"
)

func (s *Server) transactionRoutes() []route {
	return []route{
		{method: http.MethodPost, path: ownPath + "/transaction", input: true, output: true, stages: true, handle: s.transaction},
	}
}

// transaction passes requests to the handlers of single writes, and commits what those would have written.
//
// @ID          transaction
// @Summary     Store several writes, all or none
// @Description Only the result of all requests must be free of conflicts, so objects can swap values. Nothing is allocated that one of the requests asks for. They are those of a dry run: at most 256, and one for each object. If one is refused, the response has its status. A dry run may list a transaction as one request.
// @Tags        transaction
// @Accept      json
// @Produce     json
// @Param       requests body api.Transaction true "the writes"
// @Success     200 {object} api.TransactionReport "all writes are stored"
// @Failure     400 {object} errorJSON "a request is invalid; nothing was stored"
// @Failure     404 {object} errorJSON "a request names an object that does not exist; nothing was stored"
// @Failure     409 {object} errorJSON "a request conflicts with another object; nothing was stored"
// @Failure     412 {object} errorJSON "an object does not match ifMatch; nothing was stored"
// @Failure     507
// @x-added     true
// @Router      /kvnet/v1/transaction [post]
func (s *Server) transaction(c *gin.Context) error {
	requests, err := api.ReadWriteRequests(bodyOf(c))
	if err != nil {
		return err
	}
	if len(requests) > api.MaxTransactionRequests {
		return badRequest("requests has %d elements, but the limit is %d", len(requests), api.MaxTransactionRequests)
	}
	if isConditional(c) {
		return badRequest("If-Match is about one object: give it as ifMatch of a request")
	}
	ctx, cancel := s.storeContext(c)
	defer cancel()
	for attempt := 1; ; attempt++ {
		results, err := s.commitRequests(ctx, c, requests)
		if errors.Is(err, store.ErrConflict) && attempt < putAttempts { // an object was written after its handler had read it
			continue
		}
		if err != nil {
			return err
		}
		if t := trialOf(c); t != nil {
			t.results = results
		}
		return s.answer(c, http.StatusOK, api.TransactionReport{Results: results})
	}
}

func (s *Server) commitRequests(ctx context.Context, c *gin.Context, requests []api.WriteRequest) ([]api.StoredWrite, error) {
	if _, err := s.catchUp(ctx); err != nil {
		return nil, err
	}
	before := s.db.Snapshot()
	staged := &stagingStore{Store: s.store, db: before.Fork()}
	box := s.sandboxOn(staged, staged.db)
	results, trials := make([]api.StoredWrite, len(requests)), make([]*trial, len(requests))
	var requestOf []int // by change
	for i, r := range requests {
		t, err := box.try(ctx, r, true)
		if err != nil {
			return nil, refusalOfRequest(i, badRequest("requests[%d].%s", i, err))
		}
		if t.refusal != nil {
			return nil, refusalOfRequest(i, t.refusal)
		}
		if t.status == http.StatusNotModified { // ONOS's response if there is no such node
			return nil, refusalOfRequest(i, refuse(http.StatusNotFound, "%s", errNodeAbsent))
		}
		results[i], trials[i] = api.StoredWrite{Status: t.status, Warnings: t.warnings}, t
		for len(requestOf) < len(staged.changes) {
			requestOf = append(requestOf, i)
		}
	}
	about(c, staged.keys()...)
	stored, revision, err := s.store.Commit(ctx, staged.changes)
	if refused, ok := errors.AsType[*store.ChangeError](err); ok {
		return nil, refusalOfRequest(requestOf[refused.Index], commitFault(staged.changes[refused.Index], err))
	} else if err != nil {
		return nil, storeFault(err)
	}
	s.settle(c, revision)
	for change, i := range requestOf {
		if w := trials[i].written; w != nil {
			w.Before, w.After, w.New = before, s.db.Snapshot(), stored[change]
			results[i].Warnings = append(results[i].Warnings, diagnosis.Written(*w).Strings()...)
		}
	}
	return results, nil
}

// commitFault is storeFault for one change of a transaction.
func commitFault(c store.Change, err error) error {
	if errors.Is(err, store.ErrInUse) {
		return refuse(http.StatusConflict, "%s is still in use", model.RefOf(c.Old))
	}
	return storeFault(err)
}

func refusalOfRequest(index int, err error) *apiError {
	refusal := *asAPIError(err)
	refusal.request = &index
	return &refusal
}
