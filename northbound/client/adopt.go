package client

import (
	"context"
	"encoding/json"
	"net/http"

	"kvnet/northbound/api"
)

// Adoption selects the switches and rules that Adopt takes over.
type Adoption struct {
	// Cookie is VALUE/MASK of a former controller's rules. If empty, switches of another kvnet are adopted.
	Cookie string `json:"cookie,omitempty"`
	// Switch is a datapath id. If empty, all connected switches are adopted.
	Switch string `json:"switch"`
	// DryRun only reports what would change.
	DryRun bool `json:"dryRun"`
	// RemoveUnsupported also removes rules for which kvnet has no handler.
	RemoveUnsupported bool `json:"removeUnsupported"`
	// WithoutVMs proceeds although kvnet knows no port of a VM.
	WithoutVMs bool `json:"withoutVMs"`
}

// Adopt takes over switches from another controller.
func (c Client) Adopt(ctx context.Context, a Adoption) (out api.AdoptReport, err error) {
	body, err := json.Marshal(a)
	if err == nil {
		err = c.Ask(ctx, http.MethodPost, ownPath+"/adopt", body, &out)
	}
	return out, err
}
