package testseed

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"testing"
)

// Pick draws one of some values from the seed and the test's name. So a test gets the same one, whichever others run.
func Pick[T any](t testing.TB, values ...T) T {
	t.Helper()
	random := rand.New(rand.NewChaCha8(sha256.Sum256(fmt.Append(nil, Get(t), t.Name()))))
	return values[random.IntN(len(values))]
}
