package handlers

// RulesVersion numbers the rules that handlers compute. Raise it when the rules of a
// present state change: servers tell it to each other, and during an upgrade those with
// the newest rules lead, so that switches are written to once.
const RulesVersion = 27
