// Package ofwire holds the OpenFlow primitives that flow's tables and the message codecs
// share: protocol constants, OXM headers and a bounds-checked reader.
package ofwire
