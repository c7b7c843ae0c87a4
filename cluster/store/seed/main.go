// Command seed makes a backup in which every stored field is set. integration/compat/record builds it in the source
// of a release, and its test runs it on today's store.
//
// It writes objects.json and notes.json through the store, because REST cannot set what comes from Kubernetes or from
// switches. Kinds and fields that the release lacks are dropped. A kind or field that the files lack is an error.
//
// Usage: seed DATA-DIR OUTPUT-DIR. It saves backup.gz, and the values in that backup as stored.json.
package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"time"

	"kvnet/cluster/store"
	"kvnet/model/state"
)

const timeout = time.Minute

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: seed DATA-DIR OUTPUT-DIR")
	}
	if err := run(context.Background(), os.Args[1], os.Args[2]); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, dataDir, outputDir string) (err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	db := state.New()
	s, err := openCopy(ctx, dataDir, db)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()

	stored, err := fill(ctx, s, db)
	if err != nil {
		return err
	}
	if unset := unsetFields(stored); len(unset) > 0 {
		return fmt.Errorf("nothing in cluster/store/seed sets the stored fields %s: add them to objects.json or notes.json", unset)
	}
	values, err := json.MarshalIndent(stored, "", " ")
	if err != nil {
		return err
	}
	var backup bytes.Buffer
	zip := gzip.NewWriter(&backup)
	if _, err := s.Backup(ctx, zip); err != nil {
		return err
	}
	if err := zip.Close(); err != nil {
		return err
	}
	return errors.Join(
		os.WriteFile(filepath.Join(outputDir, "backup.gz"), backup.Bytes(), 0o644),
		os.WriteFile(filepath.Join(outputDir, "stored.json"), append(values, '\n'), 0o644),
	)
}

// openCopy opens a store that was restored from an empty one. Only a restored store has an original.
func openCopy(ctx context.Context, dataDir string, db *state.DB) (*store.Store, error) {
	config := store.Config{Dir: filepath.Join(dataDir, "original"), Listen: "127.0.0.1:0", MinFree: -1}
	original, err := store.Open(ctx, config, state.New())
	if err != nil {
		return nil, err
	}
	var backup bytes.Buffer
	_, err = original.Backup(ctx, &backup)
	if err := errors.Join(err, original.Close()); err != nil {
		return nil, err
	}
	config.Dir = filepath.Join(dataDir, "copy")
	if _, err := store.Restore(ctx, &backup, store.RestoreConfig{Dir: config.Dir}); err != nil {
		return nil, err
	}
	return store.Open(ctx, config, db)
}
