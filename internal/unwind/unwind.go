// Package unwind keeps a deferred wait from hiding a panic.
package unwind

// Wait calls wait, unless its goroutine is panicking. It must be the deferred function itself:
//
//	defer unwind.Wait(workers.Wait)
//
// Go runs deferred calls before a panic ends the program. One that waits for goroutines which nothing has told to stop
// never returns, and the program would go on without the work that has panicked.
func Wait(wait func()) {
	if cause := recover(); cause != nil {
		panic(cause)
	}
	wait()
}
