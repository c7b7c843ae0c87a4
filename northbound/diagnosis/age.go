package diagnosis

import (
	"math"

	"kvnet/model"
	"kvnet/model/state"
)

// withAge returns o with the Created revision that decides conflicts. The object of a request has none,
// and would pass for the oldest: it gets that of its stored version, or counts as the youngest.
func withAge[T any, P interface {
	*T
	model.Object
}](db state.Snapshot, o P) P {
	if o.Revisions().Created != 0 {
		return o
	}
	aged := P(new(*o))
	aged.Revisions().Created = math.MaxInt64
	if stored := db.Get(o.Kind(), o.Key()); stored != nil {
		aged.Revisions().Created = stored.Revisions().Created
	}
	return aged
}
