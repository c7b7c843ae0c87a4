package etcd

import "testing"

// etcd's default is a port on loopback, where any local process could write to the store.
func TestTheEmbeddedStoreHasNoClientPort(t *testing.T) {
	t.Parallel()
	cfg, err := engineConfig(config(t, "kvnet", "127.0.0.1:2380"), Identity{}, 1)
	if err != nil {
		t.Fatal(err)
	}
	if len(cfg.ListenClientUrls)+len(cfg.ListenClientHttpUrls) > 0 {
		t.Errorf("it listens on %v and %v", cfg.ListenClientUrls, cfg.ListenClientHttpUrls)
	}
}
