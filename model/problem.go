package model

import (
	"cmp"
	"fmt"
)

// Ref names an object. The zero Ref names none.
type Ref struct {
	Kind Kind
	Key  string
}

// RefOf returns the Ref of an object.
func RefOf(o Object) Ref { return Ref{o.Kind(), o.Key()} }

var nouns = map[Kind]string{
	KindFloatingIP: "floating IP", KindLoadBalancer: "load balancer", KindSecurityGroup: "security group", KindFirewallPolicy: "firewall policy",
}

// String returns the object's name in a sentence, such as "load balancer web".
func (r Ref) String() string { return cmp.Or(nouns[r.Kind], string(r.Kind)) + " " + Shown(r.Key) }

// NamespaceOf returns the Kubernetes namespace that an object comes from, or "".
func NamespaceOf(o Object) string { return OriginOf(o).Namespace }

// NameFor names other in a message about subject. Such a message becomes a condition or an event in the
// namespace of subject, so an object of another namespace stays anonymous.
func NameFor(subject, other Object) string { return RefOf(other).NameFor(subject, NamespaceOf(other)) }

// NameFor is like the function NameFor, for an object in a namespace.
func (r Ref) NameFor(subject Object, namespace string) string {
	if own := NamespaceOf(subject); own != "" && namespace != "" && own != namespace {
		r.Key = "of another namespace"
	}
	return r.String()
}

// ProblemCode is the class of a Problem.
type ProblemCode string

// These problems wait for something. Their Message names it.
const (
	CodeNotFound      ProblemCode = "NotFound"      // Cause does not exist
	CodeIncomplete    ProblemCode = "Incomplete"    // Field of Cause is absent or unusable
	CodeTaken         ProblemCode = "Taken"         // another object has the value of Field of Cause
	CodeBlocked       ProblemCode = "Blocked"       // it follows from a problem of Cause
	CodePending       ProblemCode = "Pending"       // the leader has yet to decide something for Cause
	CodeNoGateway     ProblemCode = "NoGateway"     // the router Cause runs on no gateway
	CodeNoNextHop     ProblemCode = "NoNextHop"     // the upstream router of Cause has not answered ARP
	CodeNoWorker      ProblemCode = "NoWorker"      // the port Cause is on no known worker
	CodeNoMember      ProblemCode = "NoMember"      // no member of the load balancer Cause can serve
	CodeNoSwitchPort  ProblemCode = "NoSwitchPort"  // the switch Cause lacks the port Field
	CodeSwitchOffline ProblemCode = "SwitchOffline" // the switch Cause was connected, and is not now
	CodeWaiting       ProblemCode = "Waiting"       // anything else
)

// The Message of these problems is a sentence.
const (
	CodeNoEffect      ProblemCode = "NoEffect"      // the object does nothing
	CodeWarning       ProblemCode = "Warning"       // a part of it has no effect, or cannot be right
	CodeMemberDown    ProblemCode = "MemberDown"    // a member fails its health check
	CodePortUnbound   ProblemCode = "PortUnbound"   // a port is recognised by its MAC on all workers
	CodeInvalid       ProblemCode = "Invalid"       // Field has a value that cannot work
	CodeConflict      ProblemCode = "Conflict"      // the object contradicts an older one
	CodeNotAllowed    ProblemCode = "NotAllowed"    // its namespace may not use what it names
	CodePoolExhausted ProblemCode = "PoolExhausted" // no address is free
	// CodeAddressUnavailable says that the requested address is taken, or outside the pool.
	CodeAddressUnavailable ProblemCode = "AddressUnavailable"
)

// Waits reports whether problems of this code wait for something.
func (c ProblemCode) Waits() bool {
	switch c {
	case CodeNotFound, CodeIncomplete, CodeTaken, CodeBlocked, CodePending, CodeNoGateway, CodeNoNextHop, CodeNoWorker,
		CodeNoMember, CodeNoSwitchPort, CodeSwitchOffline, CodeWaiting:
		return true
	}
	return false
}

// Problem says why an object, or a part of it, does not work. Programs decide by its other fields, and only
// people read Message. A nil *Problem means that there is none, and a Problem is never modified.
type Problem struct {
	Code ProblemCode
	// Object is what does not work. Handlers leave it out, since the owner of their rules implies it.
	Object Ref
	// Part is the member or the rule of Object that does not work. Empty: all of it.
	Part string
	// Cause is the object to create or correct, and Field the path of its field in JSON.
	Cause Ref
	Field string
	// Message completes "waits for" if Code.Waits, and is a sentence otherwise.
	Message string
}

// Problemf returns a problem with a formatted message.
func Problemf(code ProblemCode, cause Ref, format string, args ...any) *Problem {
	return &Problem{Code: code, Cause: cause, Message: fmt.Sprintf(format, args...)}
}

// NotFound returns the problem that an object does not exist.
func NotFound(kind Kind, key string) *Problem {
	cause := Ref{kind, key}
	return &Problem{Code: CodeNotFound, Cause: cause, Message: cause.String()}
}

// Error returns the problem as a sentence about its object.
func (p *Problem) Error() string {
	switch {
	case !p.Code.Waits():
		return p.Message
	case p.Part == "":
		return "waits for " + p.Message
	case p.Object.Kind == KindLoadBalancer:
		return "member " + p.Part + " waits for " + p.Message
	}
	return p.Part + " waits for " + p.Message
}
