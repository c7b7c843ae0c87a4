package api

import (
	"encoding/json"

	"kvnet/model"
)

// The types of a PastEvent.
const (
	EventCreated = "created"
	EventUpdated = "updated"
	EventDeleted = "deleted"
)

// Event is the data of an event. A version that doesn't exist is null.
type Event struct {
	Kind model.Kind      `json:"kind" swaggertype:"string" enums:"network,port,router,floating-ip,security-group,loadbalancer,node,api-config" example:"router"`
	Key  string          `json:"key" example:"edge"`
	Old  json.RawMessage `json:"old" swaggertype:"object"`
	New  json.RawMessage `json:"new" swaggertype:"object"`
} // @name Event
