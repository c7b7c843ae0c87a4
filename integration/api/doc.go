// Package api tests a real server against its API descriptions and its manual. The Go tests
// send the examples and use a generated client, and the script run sends generated requests.
package api
