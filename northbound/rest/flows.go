package rest

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/gin-gonic/gin"

	"kvnet/model"
	"kvnet/northbound/api"
)

// FlowsQuery selects a page of the rules, which are sorted by switch and owner.
type FlowsQuery struct {
	// Switch and Owner mean all if they are zero. Owner also means the owners below it.
	Switch model.DPID
	Owner  string
	From   FlowsCursor
	// Limit ends the page after the owner with which it has so many rules.
	Limit int
}

// FlowsCursor is the switch and owner with which a page begins. The zero value is for the first.
type FlowsCursor struct {
	Switch model.DPID
	Owner  string
}

// Token returns the cursor as clients get it.
func (c FlowsCursor) Token() string {
	return base64.RawURLEncoding.EncodeToString([]byte(c.Switch.String() + "/" + c.Owner))
}

func parseFlowsCursor(token string) (c FlowsCursor, err error) {
	if token == "" {
		return c, nil
	}
	text, encodingErr := base64.RawURLEncoding.DecodeString(token)
	sw, owner, _ := strings.Cut(string(text), "/")
	c.Owner = owner
	if c.Switch, err = model.ParseDPID(sw); err != nil || encodingErr != nil {
		return c, badRequest("continue: %q is not from an earlier response", model.Shown(token))
	}
	return c, nil
}

// flows lists the rules that kvnet wants on the switches, and who waits for what.
//
// @ID          listFlows
// @Summary     List OpenFlow rules
// @Description The desired OpenFlow rules by owner, with their state on each switch, and the owners with missing dependencies. The request is forwarded to the leader. A large site has hundreds of megabytes of rules, which limit divides into pages.
// @Tags        inspection
// @Produce     json
// @Param       switch   query string  false "only the switch of this datapath id, such as of:0000000000000001"
// @Param       owner    query string  false "only the rules of this owner and of those below it; snat/r1 means snat/r1/port/1, too"
// @Param       limit    query integer false "end the page after the owner with which it has this many rules; 0: no pages" minimum(0) maximum(10000)
// @Param       continue query string  false "the value of continue in the previous page"
// @Success     200 {object} api.FlowsReport "the rules"
// @Failure     400
// @x-added     true
// @x-rules     true
// @Router      /kvnet/v1/flows [get]
func (s *Server) flows(c *gin.Context) error {
	limit, err := queryCount(c, "limit", 0, api.MaxFlowsPage)
	if err != nil {
		return err
	}
	page, err := s.flowsPage(c, c.Query("continue"), cmp.Or(limit, api.MaxFlowsPage))
	if err != nil {
		return err
	}
	if limit > 0 || page.Continue == "" {
		return s.answer(c, http.StatusOK, page)
	}
	if err := s.streamFlows(c, page); err != nil {
		if !c.Writer.Written() {
			return err
		}
		s.log.Info("a list of rules was cut short", "from", c.Request.RemoteAddr, "error", err)
		panic(http.ErrAbortHandler) // the client must not take a part for the whole
	}
	return nil
}

// flowsPage asks the leader, which may be this server.
func (s *Server) flowsPage(c *gin.Context, token string, limit int) (page api.FlowsReport, err error) {
	q := FlowsQuery{Owner: c.Query("owner"), Limit: limit}
	if sw := c.Query("switch"); sw != "" {
		if q.Switch, err = model.ParseDPID(sw); err != nil {
			return page, badRequest("switch: %s", model.Shown(err.Error()))
		}
	}
	if q.From, err = parseFlowsCursor(token); err != nil {
		return page, err
	}
	if s.forwards(c) {
		return s.flowsPageOfLeader(c, token, limit)
	}
	if page, err = s.inspector.Flows(q); err != nil {
		return page, unavailable("only the leader knows the rules", err)
	}
	if page.Flows == nil {
		page.Flows = []api.FlowView{}
	}
	if page.Waiting == nil {
		page.Waiting = []api.WaitingView{}
	}
	return page, nil
}

// flowsPageOfLeader forwards the request for one page, because a message between servers cannot hold a large site's rules.
func (s *Server) flowsPageOfLeader(c *gin.Context, token string, limit int) (page api.FlowsReport, err error) {
	release(c)
	ctx, cancel := context.WithTimeout(c.Request.Context(), passTimeout)
	defer cancel()
	query := c.Request.URL.Query()
	query.Set("limit", strconv.Itoa(limit))
	query.Set("continue", token)
	answer, err := s.askLeader(ctx, c, http.MethodGet, c.FullPath()+"?"+query.Encode())
	if err != nil {
		return page, unavailable(leaderIsSilent, err)
	}
	c.Header(revisionHeader, answer.Headers.Get(revisionHeader))
	if answer.Status != http.StatusOK {
		var refusal errorJSON
		_ = json.Unmarshal(answer.Body, &refusal) // the status says enough
		retryAfter, _ := strconv.Atoi(answer.Headers.Get("Retry-After"))
		return page, &apiError{code: answer.Status, retryAfter: retryAfter, expected: true, message: refusal.Message}
	}
	if err := json.Unmarshal(answer.Body, &page); err != nil {
		return page, fmt.Errorf("read the leader's rules: %w", err)
	}
	return page, nil
}

// streamFlows writes a page and all that follow as one report. It holds one page at a time.
func (s *Server) streamFlows(c *gin.Context, page api.FlowsReport) error {
	c.Header("Content-Type", jsonType)
	if c.Request.Method == http.MethodHead {
		empty(c, http.StatusOK)
		return nil
	}
	opening, separator := `{"flows":[`, ""
	for {
		list, err := api.Marshal(page.Flows)
		if err != nil {
			return err
		}
		if items := list[1 : len(list)-1]; len(items) > 0 {
			if err := s.writePart(c, opening+separator, items); err != nil {
				return err
			}
			opening, separator = "", ","
		}
		if page.Continue == "" {
			break
		}
		release(c)
		if err := s.turn(c, s.readers); err != nil {
			return err
		}
		if page, err = s.flowsPage(c, page.Continue, api.MaxFlowsPage); err != nil {
			return err
		}
	}
	waiting, err := api.Marshal(page.Waiting)
	if err != nil {
		return err
	}
	return s.writePart(c, opening+`],"waiting":`, append(waiting, '}'))
}

// writePart is write for a part of a response. The client gets the time of a whole response for each.
func (s *Server) writePart(c *gin.Context, prefix string, text []byte) error {
	release(c)
	leave, ok := s.outbox.Enter(c.Request.Context(), len(text))
	if !ok {
		return s.outboxFull()
	}
	defer leave()
	_ = http.NewResponseController(c.Writer).SetWriteDeadline(time.Now().Add(s.limits.Response)) // a forwarded request has none
	if _, err := c.Writer.WriteString(prefix); err != nil {
		return err
	}
	_, err := c.Writer.Write(text)
	return err
}
