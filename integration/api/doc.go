// Package api tests a real server against its Swagger descriptions and its manual. The Go tests
// send the examples, and the script run sends generated requests.
package api
