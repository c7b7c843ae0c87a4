package gate

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/crypto/bcrypt"

	"kvnet/internal/hostport"
	"kvnet/internal/quote"
	"kvnet/internal/reread"
	"kvnet/internal/textfile"
)

// AccountsConfig says who may use REST.
type AccountsConfig struct {
	// UsersFile has a line name:bcrypt-hash:role[,role] for each account. The
	// roles are viewer and admin; admin includes viewer. It is read again when
	// it changes.
	UsersFile string
	// AdminPasswordFile has the password of the account admin. It is read again
	// when it changes, and ignored if there is a users file.
	AdminPasswordFile string
	// AllowDefaults keeps ONOS's accounts onos/rocks (admin) and guest/guest
	// (viewer) also beside those files, on any address and by any name. Without
	// a file they work as long as REST listens on loopback only.
	AllowDefaults bool
}

// Role is what an account may do.
type Role uint8

// The roles. Servers exchange these values in forwarded requests.
const (
	RoleViewer Role = iota + 1 // reads
	RoleAdmin                  // reads and writes
)

// Account is somebody who may sign in. It has either a bcrypt hash or, for the
// accounts that everybody knows, a password.
type Account struct {
	Name     string
	Role     Role
	hash     []byte
	password string
}

func (a *Account) isDefault() bool { return a.hash == nil }

var defaultAccounts = []Account{
	{Name: "onos", Role: RoleAdmin, password: "rocks"},
	{Name: "guest", Role: RoleViewer, password: "guest"},
}

// accountSet is one version of the accounts. It never changes.
type accountSet struct {
	byName map[string]*Account
	// decoys are the hashes that the passwords of unknown names are compared
	// with, in the order of the names: those of the accounts.
	decoys [][]byte
}

// same is the account of this version that has the name and the password of another
// version's; nil if there is none. Its role may be another one.
func (s *accountSet) same(acc *Account) *Account {
	if acc == nil {
		return nil
	}
	now := s.byName[acc.Name]
	if now == nil || now.password != acc.password || !bytes.Equal(now.hash, acc.hash) {
		return nil
	}
	return now
}

// accounts are the present accounts.
type accounts struct {
	file     string // of the accounts; empty if there is none
	read     func(file string) (map[string]*Account, error)
	defaults bool
	// anyHost says that the default accounts work through a domain name too.
	anyHost bool
	current *reread.Value[*accountSet]
}

// newAccounts reads the accounts. It refuses the accounts that everybody knows
// on an address that others can reach, unless they are asked for.
func newAccounts(c AccountsConfig, listen string, log *slog.Logger) (*accounts, error) {
	a, what := &accounts{file: c.UsersFile, read: readUsers, anyHost: c.AllowDefaults}, "the users file"
	if c.UsersFile == "" && c.AdminPasswordFile != "" {
		a.file, a.read, what = c.AdminPasswordFile, readAdminPassword, "the admin's password file"
	}
	a.defaults = c.AllowDefaults || a.file == ""
	if a.file == "" && !c.AllowDefaults && !IsLoopback(listen) {
		return nil, fmt.Errorf("REST would listen on the non-loopback address %s with the default accounts: set --users-file, --admin-password-file or --allow-default-accounts", listen)
	}
	var files []string
	if a.file != "" {
		files = []string{a.file}
	}
	var err error
	if a.current, err = reread.New(what, log, a.load, files...); err != nil {
		return nil, err
	}
	if a.defaults && !IsLoopback(listen) {
		log.Warn("the default accounts (onos, guest) are enabled on a non-loopback address", "listen", listen)
	}
	return a, nil
}

// IsLoopback reports whether only this host can reach the listen address.
func IsLoopback(listen string) bool { return hostport.OnLoopback(listen) }

// load makes the present version of the accounts.
func (a *accounts) load() (*accountSet, error) {
	set := &accountSet{byName: map[string]*Account{}}
	if a.file != "" {
		var err error
		if set.byName, err = a.read(a.file); err != nil {
			return nil, err
		}
		for _, name := range slices.Sorted(maps.Keys(set.byName)) {
			set.decoys = append(set.decoys, set.byName[name].hash)
		}
	}
	if a.defaults {
		for i := range defaultAccounts {
			if d := &defaultAccounts[i]; set.byName[d.Name] == nil {
				set.byName[d.Name] = d
			}
		}
	}
	return set, nil
}

// readAdminPassword returns the account admin with the password of a file. It gets a hash, so that
// guesses are limited like those for the accounts of a users file.
func readAdminPassword(file string) (map[string]*Account, error) {
	password, err := textfile.ReadSecret(file)
	if err != nil {
		return nil, err
	}
	hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.DefaultCost)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return map[string]*Account{"admin": {Name: "admin", Role: RoleAdmin, hash: hash}}, nil
}

func readUsers(file string) (map[string]*Account, error) {
	b, err := textfile.Read(file)
	if err != nil {
		return nil, err
	}
	users, err := parseUsers(b)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return users, nil
}

// parseUsers reads the lines of a users file. Errors name the line, never what
// stands in it.
func parseUsers(b []byte) (map[string]*Account, error) {
	out := map[string]*Account{}
	n := 0
	for raw := range bytes.Lines(b) {
		n++
		line := strings.TrimSpace(string(raw))
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		acc, err := parseUser(line)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", n, err)
		}
		if out[acc.Name] != nil {
			return nil, fmt.Errorf("line %d: duplicate account name", n)
		}
		out[acc.Name] = acc
	}
	if len(out) == 0 {
		return nil, errors.New("it has no accounts")
	}
	return out, nil
}

// bcryptHash matches a complete hash. The library also accepts a shorter one, which no password fits.
var bcryptHash = regexp.MustCompile(`^\$2[a-z]?\$\d\d\$[./A-Za-z0-9]{53}`)

func parseUser(line string) (*Account, error) {
	parts := strings.Split(line, ":")
	for i := range parts {
		parts[i] = strings.TrimSpace(parts[i])
	}
	if len(parts) != 3 || parts[0] == "" {
		return nil, errors.New("the form is name:bcrypt-hash:role[,role]")
	}
	acc := &Account{Name: parts[0], hash: []byte(parts[1])}
	cost, err := bcrypt.Cost(acc.hash)
	if err != nil {
		return nil, errors.New("the second part is not a bcrypt hash")
	}
	if !bcryptHash.Match(acc.hash) {
		return nil, errors.New("the bcrypt hash is truncated or damaged: it needs 53 characters after its last $")
	}
	if strings.ContainsFunc(acc.Name, func(r rune) bool { return r == '\u200b' || r == '\ufeff' || quote.IsControl(r) }) {
		return nil, errors.New("the name has an invisible character")
	}
	if cost > 15 {
		return nil, errors.New("the bcrypt cost is over 15: each first request of the account would take seconds")
	}
	for r := range strings.SplitSeq(parts[2], ",") {
		switch strings.ToLower(strings.TrimSpace(r)) {
		case "viewer":
			acc.Role = max(acc.Role, RoleViewer)
		case "admin":
			acc.Role = RoleAdmin
		default:
			return nil, errors.New("the roles are viewer and admin")
		}
	}
	return acc, nil
}

// get returns the present accounts. A users file that has changed is read again;
// one that can't be read leaves the accounts as they were.
func (a *accounts) get() *accountSet { return a.current.Get() }
