package gate

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/crypto/bcrypt"

	"kvnet/northbound/rest/internal/userstest"
)

func TestDefaultAccountsOnLoopbackOnly(t *testing.T) {
	t.Parallel()
	users := filepath.Join(t.TempDir(), "users")
	userstest.Write(t, users, "a:"+userstest.Hash(t, "x")+":viewer")
	for _, c := range []struct {
		listen   string
		accounts AccountsConfig
		ok       bool
		defaults bool
	}{
		{"127.0.0.1:0", AccountsConfig{}, true, true},
		{"[::1]:0", AccountsConfig{}, true, true},
		{"localhost:0", AccountsConfig{}, true, true},
		{"0.0.0.0:0", AccountsConfig{}, false, false},
		{":0", AccountsConfig{}, false, false},
		{"[::]:0", AccountsConfig{}, false, false},
		{"192.0.2.1:0", AccountsConfig{}, false, false},
		{"example.org:0", AccountsConfig{}, false, false},
		{"0.0.0.0:0", AccountsConfig{AllowDefaults: true}, true, true},
		{"0.0.0.0:0", AccountsConfig{UsersFile: users}, true, false},
		{"127.0.0.1:0", AccountsConfig{UsersFile: users}, true, false},
		{"0.0.0.0:0", AccountsConfig{UsersFile: users, AllowDefaults: true}, true, true},
		{"127.0.0.1:0", AccountsConfig{UsersFile: users + ".absent"}, false, false},
	} {
		a, err := newAccounts(c.accounts, c.listen, slog.New(slog.DiscardHandler))
		if (err == nil) != c.ok {
			t.Errorf("%s %+v: %v", c.listen, c.accounts, err)
			continue
		}
		if err == nil && (a.get().byName["onos"] != nil) != c.defaults {
			t.Errorf("%s %+v: onos is known: %v", c.listen, c.accounts, !c.defaults)
		}
	}
}

func TestUsersFileLines(t *testing.T) {
	t.Parallel()
	h := userstest.Hash(t, "secret")
	for _, c := range []struct {
		text string
		want string // part of the error; "": none
	}{
		{"# comment\n\n a:" + h + ":viewer \nb:" + h + ":admin\nc:" + h + ":viewer, admin\n", ""},
		{"a : " + h + " : Viewer\nb:" + h + ":ADMIN\nc:" + h + ":admin\n# Zo\xeb", ""},
		{"\na:" + h[:59] + ":viewer", "line 2: the bcrypt hash is truncated"},
		{"a:" + h[:40] + " " + h[41:] + ":viewer", "line 1: the bcrypt hash is truncated or damaged"},
		{"\u200ba:" + h + ":viewer", "line 1: the name has an invisible character"},
		{"", "no account"},
		{"# only a comment", "no account"},
		{"a:" + h, "line 1"},
		{"a:" + h + ":viewer:x", "line 1"},
		{":" + h + ":viewer", "line 1"},
		{"a:plain:viewer", "not a bcrypt hash"},
		{"a:" + h + ":root", "roles"},
		{"a:" + h + ":", "roles"},
		{"a:" + h + ":viewer\na:" + h + ":admin", "line 2"},
		{"a:" + strings.Replace(h, "$04$", "$31$", 1) + ":viewer", "cost"},
	} {
		users, err := parseUsers([]byte(c.text))
		if c.want == "" {
			if err != nil || users["a"].Role != RoleViewer || users["b"].Role != RoleAdmin || users["c"].Role != RoleAdmin {
				t.Errorf("%q: %v %v", c.text, users, err)
			}
			continue
		}
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), h) {
			t.Errorf("%q: error %v, want one with %q and without the hash", c.text, err, c.want)
		}
	}
}

// newTestAuthenticator knows boss:right, whose hash costs next to nothing.
func newTestAuthenticator(t *testing.T) *Authenticator {
	t.Helper()
	users := filepath.Join(t.TempDir(), "users")
	userstest.Write(t, users, "boss:"+userstest.Hash(t, "right")+":admin", "other:"+userstest.Hash(t, "too")+":viewer")
	a, err := NewAuthenticator(AccountsConfig{UsersFile: users}, "127.0.0.1:0", slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// TestGuessesHoldNobodyUp: while a hundred wrong passwords wait or are refused,
// the requests of those who have signed in pass.
func TestGuessesHoldNobodyUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newTestAuthenticator(t)
		a.slots = make(chan struct{}, 1)
		if _, err := a.check(t.Context(), "boss", "right", "10.0.0.1"); err != nil {
			t.Fatal(err)
		}
		a.slots <- struct{}{} // bcrypt takes for ever
		var wg sync.WaitGroup
		for i := range 100 {
			wg.Go(func() {
				if _, err := a.check(t.Context(), "boss", fmt.Sprint("guess", i), "10.0.0.1"); !errors.Is(err, errUnauthorized) && !errors.Is(err, ErrThrottled) {
					t.Errorf("a guess: %v", err)
				}
			})
		}
		synctest.Wait()
		for range 200 {
			if _, err := a.check(t.Context(), "boss", "right", "10.0.0.1"); err != nil {
				t.Errorf("a client that has signed in: %v", err)
			}
		}
		<-a.slots
		wg.Wait()
		if n := len(a.guards.turns); n != 0 {
			t.Errorf("%d addresses still wait", n)
		}
	})
}

// TestOneAddressComputesOneHash: however many guesses an address sends, others
// get the next place.
func TestOneAddressComputesOneHash(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newTestAuthenticator(t)
		a.slots = make(chan struct{}, 2)
		guessing, goOn := make(chan struct{}, 100), make(chan struct{})
		a.bcrypt = func(hash, password []byte) error {
			if strings.HasPrefix(string(password), "guess") {
				guessing <- struct{}{}
				<-goOn
			}
			return bcrypt.CompareHashAndPassword(hash, password)
		}
		var wg sync.WaitGroup
		for i := range 8 {
			wg.Go(func() { _, _ = a.check(context.Background(), "boss", fmt.Sprint("guess", i), "10.0.0.66") })
		}
		<-guessing
		synctest.Wait()
		if acc, err := a.check(context.Background(), "boss", "right", "10.0.0.1"); err != nil || acc.Name != "boss" {
			t.Errorf("another address: %v", err)
		}
		if n := len(guessing); n != 0 {
			t.Errorf("%d more guesses are looked at", n)
		}
		close(goOn)
		wg.Wait()
	})
}

// TestGuessesAreCounted by address, and by name there, and for names that don't
// exist as for those that do.
func TestGuessesAreCounted(t *testing.T) {
	t.Parallel()
	now := time.Now()
	burst := func(g *guards, from string, name func(i int) string) (n int) {
		for i := range 100 {
			if g.mayGuess(credentialKey{from[0]}, credentialKey{from[0], name(i)[0]}, now) {
				n++
			}
		}
		return n
	}
	g := newGuards()
	one := func(int) string { return "x" }
	many := func(i int) string { return string(rune('0' + i)) }
	if n := burst(g, "a", one); n != guardBurst {
		t.Errorf("%d guesses for one name", n)
	}
	if n := burst(g, "b", many); n != guardNames*guardBurst {
		t.Errorf("%d guesses for many names", n)
	}
	now = now.Add(time.Second)
	if n := burst(g, "a", one); n != guardRate {
		t.Errorf("%d guesses for one name a second later", n)
	}
	if n := len(g.names); n > 1+guardNames*guardBurst {
		t.Errorf("%d names are counted", n)
	}
}

// TestUnknownNamesAreCompared: a password for a name that doesn't exist costs as
// much as one for a name that does, and always the same.
func TestUnknownNamesAreCompared(t *testing.T) {
	t.Parallel()
	a := newTestAuthenticator(t)
	var hashes []string
	a.bcrypt = func(hash, _ []byte) error {
		hashes = append(hashes, string(hash))
		return bcrypt.ErrMismatchedHashAndPassword
	}
	seen := map[string]bool{}
	for i := range 40 {
		from := fmt.Sprintf("10.0.0.%d", i)
		for _, password := range []string{"a", "b"} {
			if _, err := a.check(context.Background(), fmt.Sprint("nobody", i), password, from); !errors.Is(err, errUnauthorized) {
				t.Fatal(err)
			}
		}
		if len(hashes) != 2 || hashes[0] != hashes[1] {
			t.Fatalf("name %d was compared with %q", i, hashes)
		}
		seen[hashes[0]] = true
		hashes = nil
	}
	if len(seen) != 2 {
		t.Errorf("the decoys are %d of the two hashes", len(seen))
	}
}

func TestWrongPasswordIsRememberedToo(t *testing.T) {
	t.Parallel()
	a := newTestAuthenticator(t)
	for range 10 * guardBurst {
		if _, err := a.check(context.Background(), "boss", "wrong", "10.0.0.1"); !errors.Is(err, errUnauthorized) {
			t.Fatalf("the same wrong password again: %v", err)
		}
	}
	if _, err := a.check(context.Background(), "boss", "right", "10.0.0.1"); err != nil {
		t.Errorf("the right password after one wrong one: %v", err)
	}
	for i := range 3 * maxCredentials {
		put(a.wrong, a.key("x", fmt.Sprint(i)), nil)
	}
	if len(a.wrong) > maxCredentials {
		t.Errorf("%d credentials are remembered", len(a.wrong))
	}
}

func TestSignInWaitsOnlySoLong(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newTestAuthenticator(t)
		a.slots = make(chan struct{}, 1)
		a.slots <- struct{}{}
		if _, err := a.check(t.Context(), "boss", "right", "10.0.0.1"); !errors.Is(err, ErrBusy) {
			t.Errorf("while others sign in: %v", err)
		}
		<-a.slots
		if _, err := a.check(t.Context(), "boss", "right", "10.0.0.1"); err != nil {
			t.Errorf("afterwards: %v", err)
		}
	})
}

// TestUnchangedLinesStayKnown: a change of the users file makes nobody sign in again
// whose line is the same, be it in another role, and forgets what it must.
func TestUnchangedLinesStayKnown(t *testing.T) {
	t.Parallel()
	a := newTestAuthenticator(t)
	users := a.accounts.file
	hash := string(a.accounts.get().byName["boss"].hash)
	const from = "10.0.0.1"
	sign := func(name, password string) (*Account, error) {
		return a.check(context.Background(), name, password, from)
	}
	for _, c := range [][2]string{{"boss", "right"}, {"boss", "wrong"}, {"other", "too"}, {"other", "new"}, {"nobody", "x"}} {
		_, _ = sign(c[0], c[1])
	}
	computed := 0
	a.bcrypt = func(hash, password []byte) error {
		computed++
		return bcrypt.CompareHashAndPassword(hash, password)
	}
	userstest.Write(t, users, "boss:"+hash+":viewer", "other:"+userstest.Hash(t, "new")+":viewer", "nobody:"+userstest.Hash(t, "x")+":viewer")
	if acc, err := sign("boss", "right"); err != nil || acc.Role != RoleViewer || computed != 0 {
		t.Errorf("the same line in another role: %+v, error %v, %d hashes computed", acc, err, computed)
	}
	if _, err := sign("boss", "wrong"); !errors.Is(err, errUnauthorized) || computed != 0 {
		t.Errorf("a wrong password for the same line: %v, %d hashes computed", err, computed)
	}
	if _, err := sign("other", "too"); !errors.Is(err, errUnauthorized) {
		t.Errorf("the former password: %v", err)
	}
	if _, err := sign("other", "new"); err != nil {
		t.Errorf("the new password, which was wrong before: %v", err)
	}
	if _, err := sign("nobody", "x"); err != nil {
		t.Errorf("an account that is new: %v", err)
	}
	userstest.Write(t, users, "other:"+hash+":viewer")
	if _, err := sign("boss", "right"); !errors.Is(err, errUnauthorized) {
		t.Errorf("an account that is gone: %v", err)
	}
}
