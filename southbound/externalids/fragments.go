package externalids

// FragmentMeter is the format with which a line of AgentProblems about dropped oversized packets begins, with the meter's id.
// Like FullZone, it must not change.
const FragmentMeter = "fragment meter %d"
