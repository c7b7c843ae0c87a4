package rest

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"io"
	"testing"
)

// The test is not parallel, because a process takes one profile at a time.
func TestOnlyAdminsGetProfilesOfBoundedLength(t *testing.T) {
	l := newLab(t)
	const path = ownPath + "/profiles/"
	for name, sample := range map[string]string{
		"cpu": "cpu", "heap": "inuse_space", "allocs": "alloc_space", "goroutine": "goroutine", "mutex": "contentions", "block": "contentions",
	} {
		unzipped, err := gzip.NewReader(bytes.NewReader(l.must(200, "POST", path+name+"?seconds=1", "").body))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if b, err := io.ReadAll(unzipped); err != nil || !bytes.Contains(b, []byte(sample)) {
			t.Errorf("the %s profile has no samples of type %s: %v", name, sample, err)
		}
	}
	for _, seconds := range []string{"0", "-1", "61", "1.5", ""} {
		l.must(400, "POST", path+"cpu?seconds="+seconds, "")
	}
	l.must(404, "POST", path+"cmdline", "")

	viewer := map[string]string{"Authorization": "Basic " + base64.StdEncoding.EncodeToString([]byte("guest:guest"))}
	for method, want := range map[string]int{"POST": 403, "GET": 405} {
		if r := l.send(method, path+"heap", viewer, nil); r.status != want {
			t.Errorf("%s by a viewer: %d, want %d", method, r.status, want)
		}
	}

	profiling.Store(true)
	defer profiling.Store(false)
	l.must(409, "POST", path+"heap", "")
}
