// Package lan tests that what works on an ordinary LAN works on kvnet. It runs the same guests and programs on Linux
// bridges behind a Linux router and on kvnet, and accepts only the differences that the manual lists.
package lan
