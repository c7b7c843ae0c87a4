// Package client calls the REST of a server: of kvnet, or of an ONOS that it replaces.
package client
