// Package doctest has only tests. They check that the links, paths and make targets in the manual exist, and that
// its generated pages are current. With -update they write those pages.
package doctest
