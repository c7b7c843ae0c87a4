package onos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"kvnet/internal/pause"
	"kvnet/internal/quote"
	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/client"
)

// gatewayPatience is how long Do waits for the gateways of routers.
var gatewayPatience = 30 * time.Second

// aboutTheObject are the answers that say nothing about other objects.
var aboutTheObject = []int{http.StatusBadRequest, http.StatusConflict, http.StatusRequestEntityTooLarge}

// Do carries the plan out. What kvnet refuses becomes Refuse, with the reason, and the rest is
// written all the same. Do ends with an error when kvnet can't be asked any more; the items tell
// what is done.
func (p *Plan) Do(ctx context.Context, kvnet client.Client) error {
	waiting, cancel := context.WithTimeout(ctx, gatewayPatience)
	defer cancel()
	for done, i := range p.Items {
		if p.Progress != nil {
			p.Progress(done, len(p.Items))
		}
		if !i.Action.Writes() {
			continue
		}
		if r, ok := i.body.(*api.Router); ok && r.Gateway != nil {
			// Kvnet takes a gateway that is COMPLETE, and chooses another one otherwise.
			if err := awaitNode(waiting, kvnet, *r.Gateway); err != nil && ctx.Err() == nil && waiting.Err() == nil {
				return fmt.Errorf("read gateway %s: %w", quote.Text(model.Shown(*r.Gateway)), err)
			}
		}
		err := i.write(ctx, kvnet)
		var refusal *client.Refusal
		switch {
		case errors.As(err, &refusal) && slices.Contains(aboutTheObject, refusal.Status):
			i.Action, i.Reason = Refuse, cmp.Or(refusal.Message, refusal.Error())
		case err != nil:
			return fmt.Errorf("write %s %s: %w", i.Kind, quote.Text(model.Shown(i.Key)), err)
		default:
			i.Done = true
		}
	}
	return nil
}

// write sends one object.
func (i *Item) write(ctx context.Context, kvnet client.Client) error {
	method, path, body := http.MethodPost, i.kind.path, i.body
	if i.kind.name == Nodes {
		body = map[string]any{"nodes": []any{i.body}}
	}
	if i.Action != Create {
		method = http.MethodPut
		if i.kind.name != Nodes {
			path += "/" + url.PathEscape(i.Key)
		}
	}
	text, err := api.Marshal(body)
	if err != nil {
		return err
	}
	warnings, err := kvnet.Write(ctx, method, path, text)
	i.Warnings = append(i.Warnings, warnings...)
	return err
}

// awaitNode waits until a node is COMPLETE. It doesn't wait for one that doesn't exist.
func awaitNode(ctx context.Context, kvnet client.Client, hostname string) error {
	for {
		var node struct{ State string }
		if err := kvnet.Get(ctx, nodes+"/state/"+url.PathEscape(hostname), &node); err != nil {
			return err
		}
		if node.State == string(model.NodeComplete) || node.State == "Not exist" {
			return nil
		}
		if !pause.For(ctx, 200*time.Millisecond) {
			return ctx.Err()
		}
	}
}
