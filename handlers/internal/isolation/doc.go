// Package isolation tests the rules that isolate tenants, by tracing honest and forged packets through the rules of
// all handlers. It has no code besides its tests, and needs no switch.
package isolation
