// Package cli does what the client commands ask for, and prints the result for people and scripts.
package cli
