// Package pause waits for a time that may be cut short, and wakes a goroutine that waits for work.
package pause
