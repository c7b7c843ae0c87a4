package gate

import (
	"log/slog"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"kvnet/internal/textfile/textfiletest"
	"kvnet/northbound/rest/internal/userstest"
)

func TestTheFirstAccountWorksInEveryEncoding(t *testing.T) {
	t.Parallel()
	for form, file := range textfiletest.Files(t, "ann:"+userstest.Hash(t, "secret")+":admin\n# nobody else\n") {
		a, err := newAccounts(AccountsConfig{UsersFile: file}, "127.0.0.1:1", slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatalf("%s: %v", form, err)
		}
		if ann := a.get().byName["ann"]; ann == nil || bcrypt.CompareHashAndPassword(ann.hash, []byte("secret")) != nil {
			t.Errorf("%s: the accounts are %v", form, a.get().byName)
		}
	}
}
