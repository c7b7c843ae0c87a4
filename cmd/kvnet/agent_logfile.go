package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/pflag"
	"gopkg.in/natefinch/lumberjack.v2"

	"kvnet/cmd/internal/usage"
)

const (
	defaultLogFileMiB = 100
	defaultLogBackups = 9
)

// logFileFlags say where the agent writes the connection log.
type logFileFlags struct {
	path            string
	maxMiB, backups uint16
}

func (c *logFileFlags) flags(f *pflag.FlagSet) {
	f.StringVar(&c.path, "connection-log-file", "", "file for the connection log, which the agent rotates; default: the standard output")
	f.Uint16Var(&c.maxMiB, "connection-log-max-size", defaultLogFileMiB, "size in MiB at which --connection-log-file is rotated")
	f.Uint16Var(&c.backups, "connection-log-max-backups", defaultLogBackups, "number of rotated files to keep beside --connection-log-file")
}

func (c *logFileFlags) check() error {
	switch {
	case c.maxMiB == 0:
		return usage.Errorf("--connection-log-max-size: 0 is less than 1")
	case c.backups == 0: // the library would keep all
		return usage.Errorf("--connection-log-max-backups: 0 is less than 1")
	case c.path == "" && (c.maxMiB != defaultLogFileMiB || c.backups != defaultLogBackups):
		return usage.Errorf("--connection-log-max-size and --connection-log-max-backups have no effect without --connection-log-file")
	case c.path == "":
		return nil
	case !filepath.IsAbs(c.path) || strings.HasSuffix(c.path, "/"):
		return usage.Errorf("--connection-log-file: %q is not the absolute path of a file", c.path)
	}
	// A rotation would rename a directory, device or link.
	if info, err := os.Lstat(c.path); err == nil && !info.Mode().IsRegular() {
		return usage.Errorf("--connection-log-file: %q is not a regular file", c.path)
	}
	return nil
}

// writer opens the file with the first line, so a full disk fails only the log, and not the agent.
func (c *logFileFlags) writer(stdout io.Writer) io.Writer {
	if c.path == "" {
		return stdout
	}
	return &logFile{rotated: &lumberjack.Logger{Filename: c.path, MaxSize: int(c.maxMiB), MaxBackups: int(c.backups)}}
}

// logFile writes to the file that its path names now. The library alone would keep writing to a deleted or renamed one.
// It serves one writer.
type logFile struct {
	rotated *lumberjack.Logger
	// last is what the path named before the last write, or nil.
	last os.FileInfo
}

func (f *logFile) Write(lines []byte) (int, error) {
	current, err := os.Stat(f.rotated.Filename)
	if err != nil || !os.SameFile(current, f.last) {
		// The write below opens the path again, or says why it cannot.
		if err := f.rotated.Close(); err != nil {
			return 0, fmt.Errorf("reopen the connection log: %w", err)
		}
	}
	f.last = current
	return f.rotated.Write(lines)
}
