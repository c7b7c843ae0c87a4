// Package doctest has only tests, which check that the links, paths and make targets in the manual exist.
package doctest
