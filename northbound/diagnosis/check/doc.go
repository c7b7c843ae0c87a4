// Package check looks at what usually goes wrong, and says what to do about it.
package check
