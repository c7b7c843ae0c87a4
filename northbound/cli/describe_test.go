package cli

import (
	"encoding/json"
	"fmt"
	"testing"

	"kvnet/northbound/api"
)

func TestDescribePrintsEachWaitOnce(t *testing.T) {
	var story api.Story
	const waits = `{"waiting":[{"owner":"a/n","for":"all nodes"},{"owner":"a/n","for":"a gateway"},{"owner":"b/n","for":"all nodes"},{"owner":"b/n","for":"all nodes"}]}`
	if err := json.Unmarshal([]byte(waits), &story); err != nil {
		t.Fatal(err)
	}
	if got, want := fmt.Sprint(waitingRows(story)), "[[all nodes (a/n, b/n)] [a gateway (a/n)]]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
