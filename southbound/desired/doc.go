// Package desired is the contract between handlers, which compute the desired rules from
// the state, and the engine that installs them.
package desired
