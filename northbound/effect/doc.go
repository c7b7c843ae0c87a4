// Package effect says in sentences what of a stored object has no effect, for the clients that
// have written it.
package effect
