// Package commands runs the client commands in scripts, against real switches with planted faults.
package commands
