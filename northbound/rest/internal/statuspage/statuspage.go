// Package statuspage embeds the files of the status page: plain ES modules that need no build step.
package statuspage

import (
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"io/fs"
	"path"
)

// Policy is the content security policy of the page. It allows no inline script or style and nothing
// from another origin, and Trusted Types keep scripts from parsing text as HTML.
const Policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

//go:embed static
var files embed.FS

// contentTypes does not depend on the host's MIME tables: browsers refuse a module of another type.
var contentTypes = map[string]string{
	".html": "text/html; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".svg":  "image/svg+xml",
}

// File is a file of the page.
type File struct {
	Content     []byte
	ContentType string
	// ETag changes with the content. It includes the quotes.
	ETag string
}

// Lookup returns the file with a name. All files are served from one directory.
func Lookup(name string) (File, bool) {
	content, err := fs.ReadFile(files, "static/"+name)
	if err != nil {
		return File{}, false
	}
	sum := sha256.Sum256(content)
	return File{content, contentTypes[path.Ext(name)], `"` + hex.EncodeToString(sum[:12]) + `"`}, true
}
