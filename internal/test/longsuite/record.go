package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

const (
	workDir    = "bin/test-long"
	recordFile = workDir + "/record.jsonl"
)

type outcome string

const (
	passed outcome = "passed"
	failed outcome = "failed"
	// skipped is a test or subtest that has skipped without saying where it runs.
	skipped outcome = "skipped"
	// elsewhere is a test that has only said where it runs, and a repetition with nothing to do.
	elsewhere outcome = "elsewhere"
)

// result is an entry's last run.
type result struct {
	entry
	Outcome outcome
	// Detail is the file with a failed test's output, or what has skipped and why.
	Detail  string `json:",omitzero"`
	Seconds float64
	Inputs  inputs
	// Next are the entries that the test has asked for.
	Next []entry `json:",omitzero"`
	// These two outlast later runs.
	LastPass   time.Time `json:",omitzero"`
	FailedWith inputs    `json:",omitzero"`
}

func (r result) isGood() bool { return r.Outcome == passed || r.Outcome == elsewhere }

// record has the last result of each entry. Its file has a line for each, and a later line replaces an earlier one.
type record struct {
	results    map[entry]result
	file, lock *os.File
}

func openRecord() (*record, error) {
	if err := os.MkdirAll(workDir, 0o755); err != nil {
		return nil, err
	}
	lock, err := os.Open(workDir)
	if err != nil {
		return nil, err
	}
	r := &record{results: map[entry]result{}, lock: lock}
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return nil, errors.Join(fmt.Errorf("another run uses %s: %w", workDir, err), lock.Close())
	}
	if err := r.load(); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return r, nil
}

// load reads the file, and rewrites it without the replaced lines.
func (r *record) load() error {
	text, err := os.ReadFile(recordFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for line := range bytes.Lines(text) {
		if !bytes.HasSuffix(line, []byte("\n")) {
			break // the last run ended while it wrote this
		}
		var last result
		if err := json.Unmarshal(line, &last); err != nil {
			return fmt.Errorf("read %s: %w", recordFile, err)
		}
		r.results[last.entry] = last
	}

	if r.file, err = os.Create(filepath.Join(workDir, "record.new")); err != nil {
		return err
	}
	for _, last := range r.results {
		if err := json.NewEncoder(r.file).Encode(last); err != nil {
			return err
		}
	}
	if err := r.file.Sync(); err != nil {
		return err
	}
	return os.Rename(r.file.Name(), recordFile)
}

// add stores a result at once, so that a run that is killed keeps it.
func (r *record) add(next result) error {
	last := r.results[next.entry]
	next.LastPass, next.FailedWith = last.LastPass, last.FailedWith
	if next.isGood() {
		next.LastPass = time.Now()
	} else if next.Outcome == failed {
		next.FailedWith = next.Inputs
	}
	r.results[next.entry] = next
	return json.NewEncoder(r.file).Encode(next)
}

func (r *record) Close() error { return errors.Join(r.file.Sync(), r.file.Close(), r.lock.Close()) }
