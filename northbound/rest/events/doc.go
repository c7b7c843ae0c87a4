// Package events turns changes of the state into events, holds the latest ones, and streams them to
// REST clients as server-sent events. Their names come from kvnet/northbound/events.
package events
