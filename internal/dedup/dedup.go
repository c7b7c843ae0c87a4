// Package dedup removes repeated elements from lists, in linear time and without changing their order.
package dedup

import "slices"

// List returns list with the first of each set of equal elements. Like slices.Compact, it modifies list.
func List[T comparable](list []T) []T { return By(list, func(x T) T { return x }) }

// By is List for elements that count as equal if their keys are.
func By[T any, K comparable](list []T, key func(T) K) []T {
	if len(list) < 2 {
		return list
	}
	seen := make(map[K]struct{}, len(list))
	return slices.DeleteFunc(list, func(x T) bool {
		before := len(seen)
		seen[key(x)] = struct{}{}
		return len(seen) == before
	})
}
