package rest

import (
	"net/url"
	"strings"

	"github.com/gin-gonic/gin"

	"kvnet/northbound/rest/gate"
)

// call is what becomes known about a request on its way.
type call struct {
	account  *gate.Account // nil: the client has not signed in
	body     []byte        // nil: none was read
	object   string        // the keys of what the body is about
	places   chan struct{} // where the request has a place; nil: nowhere
	revision int64         // of the store, before the request wrote to it
}

const callKey = "kvnet.call"

func callOf(c *gin.Context) *call {
	if v, ok := c.Get(callKey); ok {
		if x, ok := v.(*call); ok {
			return x
		}
	}
	x := &call{}
	c.Set(callKey, x)
	return x
}

// accountOf is the account of an authenticated request.
func accountOf(c *gin.Context) *gate.Account { return callOf(c).account }

func bodyOf(c *gin.Context) []byte { return callOf(c).body }

// about tells the audit log which objects the body of a request is about. What
// the path says needs no telling.
func about(c *gin.Context, keys ...string) {
	callOf(c).object = strings.Join(keys, " ")
}

// objectOf is the key of the object that a call is about: from its body, or the
// parameter of its path.
func objectOf(c *gin.Context) string {
	if named := callOf(c).object; named != "" {
		return named
	}
	if len(c.Params) == 0 {
		return ""
	}
	key := c.Params[0].Value
	if strings.HasSuffix(c.FullPath(), "/*"+c.Params[0].Key) {
		key = strings.TrimPrefix(key, "/") // gin has it in the rest of a path
	}
	if k, err := url.PathUnescape(key); err == nil {
		return k
	}
	return key
}
