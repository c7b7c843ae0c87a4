package kubernetes

import "kvnet/model"

// Lack is something that an object waits for.
//
// Deprecated: use model.Problem.
type Lack struct {
	Kind model.Kind
	Key  string
	// Part is the VM or the member of the object that lacks it; empty: all of the object does.
	Part string
	For  string
}

// problems returns what Problems and Lacks list.
func (c Config) problems() (out []*model.Problem) {
	if c.Problems != nil {
		out = c.Problems()
	}
	if c.Lacks == nil {
		return out
	}
	for _, l := range c.Lacks() {
		if l.Kind == model.KindLoadBalancer || l.Part == "" {
			out = append(out, &model.Problem{Code: model.CodeWaiting, Object: model.Ref{Kind: l.Kind, Key: l.Key}, Part: l.Part, Message: l.For})
		}
	}
	return out
}
