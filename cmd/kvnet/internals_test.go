package main

import (
	"archive/tar"
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestASupportBundleHoldsNoSecret(t *testing.T) {
	const secret = "c2VjcmV0"
	endpoint := externalEtcd(t)
	c := start(t, t.TempDir(), "--store-endpoints", strings.Replace(endpoint, "://", "://root:"+secret+"@", 1))
	body := fmt.Sprintf(`{"scheme":"HTTPS","ipAddress":"127.0.0.1","port":1,"datacenterId":"d","clusterId":"c","token":%[1]q,"caCertData":"cHVibGlj","clientCertData":"cHVibGlj","clientKeyData":%[1]q}`, secret)
	if code, text := call(t, c, http.MethodPost, "/onos/kubevirtnode/api-config", body); code != http.StatusCreated {
		t.Fatalf("%d %s", code, text)
	}
	file := filepath.Join(t.TempDir(), "bundle.tar.gz")
	if _, err := command(t, "support-bundle", file, "--url", "http://"+c.restListen); err != nil {
		t.Fatal(err)
	}
	packed, _ := os.ReadFile(file)
	z, err := gzip.NewReader(strings.NewReader(string(packed)))
	if err != nil {
		t.Fatal(err)
	}
	var all strings.Builder
	for r := tar.NewReader(z); err == nil; _, err = r.Next() {
		_, _ = io.Copy(&all, r)
	}
	for part, want := range map[string]bool{secret: false, endpoint: true, `"scheme": "HTTPS"`: true} {
		if strings.Contains(all.String(), part) != want {
			t.Errorf("the bundle has %s: %t", part, !want)
		}
	}
}
