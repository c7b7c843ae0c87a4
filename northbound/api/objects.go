package api

import "encoding/json"

// StoredObject is an object of any kind.
type StoredObject struct {
	Kind string `json:"kind" validate:"required" example:"floating-ip"`
	// The id or name, or the MAC of a port.
	Key string `json:"key" validate:"required" example:"fip-1"`
	// The value for If-Match, as in the ETag header of its own route.
	ETag string `json:"etag" validate:"required" example:"\"42\""`
	// Whether a Kubernetes object defines it.
	FromKubernetes bool `json:"fromKubernetes,omitempty" example:"false"`
	// The object as its own route shows it.
	Object json.RawMessage `json:"object" validate:"required" swaggertype:"object"`
} // @name StoredObject
