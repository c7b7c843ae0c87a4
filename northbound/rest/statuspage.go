package rest

import (
	"bytes"
	"net/http"
	"strings"
	"time"

	"github.com/gin-gonic/gin"

	"kvnet/model"
	"kvnet/northbound/rest/internal/statuspage"
)

// statusPageRoutes need no credentials: the files hold no data. The page has its own sign-in form,
// so that the browser never caches a password and adds it to the requests of other pages.
func statusPageRoutes() []route {
	return []route{
		{method: http.MethodGet, path: "/ui", public: true, stateless: true, handle: statusPage},
		{method: http.MethodGet, path: "/ui/:file", public: true, stateless: true, handle: statusPageFile},
	}
}

// statusPage serves the page at /ui/. Its links are relative, so it needs the trailing slash.
//
// @ID       getStatusPage
// @Summary  The status page
// @Tags     docs
// @Produce  text/html,application/json
// @Success  200 {file} file "the page"
// @Success  304 "the client has this version of the page"
// @Success  307 "the page is at the same path with a trailing slash"
// @Failure  503
// @x-public true
// @x-added  true
// @Router   /ui [get]
func statusPage(c *gin.Context) error {
	if path, _, _ := strings.Cut(c.Request.RequestURI, "?"); !strings.HasSuffix(path, "/") {
		c.Header("Location", "ui/") // relative, because a proxy may add a prefix
		empty(c, http.StatusTemporaryRedirect)
		return nil
	}
	return sendStatusPageFile(c, "index.html")
}

// statusPageFile serves a file that the page loads.
//
// @ID       getStatusPageFile
// @Summary  A file of the status page
// @Tags     docs
// @Produce  text/html,text/javascript,text/css,text/plain,image/svg+xml,application/json
// @Param    file path string true "name of the file" extensions(x-example=index.html)
// @Success  200 {file} file "the file"
// @Success  304 "the client has this version of the file"
// @Failure  400,404,503
// @x-public true
// @x-added  true
// @Router   /ui/{file} [get]
func statusPageFile(c *gin.Context) error {
	name, err := param(c, "file")
	if err != nil {
		return err
	}
	return sendStatusPageFile(c, name)
}

func sendStatusPageFile(c *gin.Context, name string) error {
	f, ok := statuspage.Lookup(name)
	if !ok {
		return refuse(http.StatusNotFound, "the status page has no file %q", model.Shown(name))
	}
	c.Header("Content-Type", f.ContentType)
	c.Header("Content-Security-Policy", statuspage.Policy)
	c.Header("X-Content-Type-Options", "nosniff")
	c.Header("Referrer-Policy", "no-referrer")
	c.Header("ETag", f.ETag)
	c.Header("Cache-Control", "no-cache")
	release(c)
	http.ServeContent(c.Writer, c.Request, name, time.Time{}, bytes.NewReader(f.Content))
	return nil
}
