// Package oftest simulates switches: they speak enough OpenFlow 1.3 to be
// programmed, asked and connected by the thousand, and fail on demand. What they
// hold outlives their connections, as in a real switch. Like a managed bridge, they
// probe an idle controller after 5 s, and disconnect after 5 s more.
package oftest
