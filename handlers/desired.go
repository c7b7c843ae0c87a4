package handlers

import (
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

type (
	// Handler is [desired.Handler].
	Handler = desired.Handler
	// Each is [desired.Each].
	Each = desired.Each
	// Give is [desired.Give].
	Give = desired.Give
	// Follower is [desired.Follower].
	Follower[D any] = desired.Follower[D]
)

// For calls [desired.For].
func For[T model.Object](f func(db state.View, o T, give Give)) Each { return desired.For(f) }

// ForEach calls [desired.ForEach].
func ForEach[T model.Object, P comparable](parts func(T) []P, f func(db state.View, key string, part P, give Give)) Each {
	return desired.ForEach(parts, f)
}

// Compute calls [desired.Compute].
func Compute(db state.View, give Give, hs ...Handler) { desired.Compute(db, give, hs...) }

// Follow calls [desired.Follow].
func Follow[D any](hs ...Handler) *Follower[D] { return desired.Follow[D](hs...) }

// OwnerOf calls [desired.OwnerOf].
func OwnerOf(handler string, parts ...string) flow.Owner { return desired.OwnerOf(handler, parts...) }

// OwnerParts calls [desired.OwnerParts].
func OwnerParts(handler string, o flow.Owner) (parts []string, ok bool) {
	return desired.OwnerParts(handler, o)
}
