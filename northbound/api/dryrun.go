package api

import (
	"encoding/json"

	"kvnet/model"
)

// WriteRequest is one request that creates, replaces or deletes objects.
type WriteRequest struct {
	Method string `json:"method" validate:"required" enums:"POST,PUT,DELETE" example:"DELETE"`
	// The escaped path, with its query.
	Path string          `json:"path" validate:"required" example:"/onos/kubevirtnetworking/router/edge"`
	Body json.RawMessage `json:"body,omitempty" swaggertype:"object"`
	// The value of the header If-Match.
	IfMatch string `json:"ifMatch,omitempty"`
} // @name WriteRequest

// DryRun lists writes in the order in which they would be sent.
type DryRun struct {
	Requests []WriteRequest `json:"requests" validate:"required"`
} // @name DryRun

// WriteResult is the response that a write would get.
type WriteResult struct {
	Status int `json:"status" validate:"required" example:"409"`
	// Why the write would be refused.
	Message string `json:"message,omitempty" example:"Router edge is still in use"`
	// The object that uses a value for which the write would be refused.
	Holder   *ObjectRef `json:"holder,omitempty"`
	Warnings []string   `json:"warnings,omitempty"`
	// For a transaction that would be refused, the index of the request that is the cause.
	Request *int `json:"request,omitempty" example:"0"`
	// For a transaction that would be stored, the responses to its requests.
	Results []StoredWrite `json:"results,omitempty"`
} // @name WriteResult

// ObjectRef names a stored object.
type ObjectRef struct {
	Kind string `json:"kind" validate:"required" example:"floating-ip"`
	// The id or name, or the MAC of a port.
	Key string `json:"key" validate:"required" example:"fip-1"`
} // @name ObjectRef

// DryRunReport has one result for each request of a DryRun.
type DryRunReport struct {
	Results []WriteResult `json:"results" validate:"required"`
} // @name DryRunReport

// MaxDryRunRequests is the number of requests that a DryRun may have.
const MaxDryRunRequests = maxElements

// ReadWriteRequests returns the requests of a DryRun or a Transaction. Their own bodies are not examined.
func ReadWriteRequests(body []byte) ([]WriteRequest, error) {
	var list struct {
		Requests json.RawMessage `json:"requests"`
	}
	if err := json.Unmarshal(body, &list); err != nil || list.Requests == nil || list.Requests[0] != '[' {
		return nil, invalid("the body is not a JSON object with the array requests")
	}
	items, err := elements(list.Requests)
	if err != nil {
		return nil, invalid("requests has more than %d elements", MaxDryRunRequests)
	}
	requests := make([]WriteRequest, len(items))
	for i, item := range items {
		if json.Unmarshal(item, &requests[i]) != nil {
			return nil, invalid("requests[%d] %s is not an object with the strings method and path", i, model.Shown(string(item)))
		}
	}
	return requests, nil
}
