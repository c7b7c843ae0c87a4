package pemfiles_test

import (
	"testing"

	"kvnet/internal/pemfiles"
	"kvnet/internal/test/tlstest"
	"kvnet/internal/textfile/textfiletest"
)

func TestPEMIsReadInEveryEncoding(t *testing.T) {
	t.Parallel()
	ca := tlstest.NewCA(t)
	pair := ca.Issue("server")
	certs, keys := textfiletest.Files(t, string(pair.Cert)), textfiletest.Files(t, string(pair.Key))
	for form, file := range textfiletest.Files(t, string(ca.PEM())) {
		if pool, err := pemfiles.CertPool(file); err != nil || !pool.Equal(ca.Pool()) {
			t.Errorf("%s: CA: %v", form, err)
		}
		if _, err := pemfiles.KeyPair(certs[form], keys[form]); err != nil {
			t.Errorf("%s: %v", form, err)
		}
	}
}
