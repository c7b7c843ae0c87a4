package state

// opaqueTables holds a *tables. The compiler instantiates every generic type that an imported type
// refers to, with all its methods. Without this interface in View and DB, each package that imports
// them would compile all of statedb's tables again, which takes several seconds.
type opaqueTables interface{ opaque() }

func (*tables) opaque() {}

// typed returns the tables. The call keeps accessors too large to be inlined into other packages,
// where they would expose the generic types again.
//
//go:noinline
func typed(t opaqueTables) *tables { return t.(*tables) }
