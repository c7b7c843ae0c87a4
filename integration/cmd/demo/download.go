package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"kvnet/integration/cmd/internal/stage"
	"kvnet/integration/lab"
)

const (
	// downloader is a VM without a floating IP, so that it speaks with the router's address.
	downloader = "vm2"
	fileSize   = 8 << 20
	pieces     = 128
)

// download is a file that a VM gets from a server outside.
type download struct {
	path string
	done chan error // curl has ended
	// pause is the longest time in which nothing came. It is known when curl has ended.
	pause time.Duration
}

// startDownload has curl get a file that takes six seconds.
func (d *demo) startDownload(ctx context.Context) (*download, error) {
	at := net.JoinHostPort(lab.InternetIP, "8080")
	var listener net.Listener
	if err := d.lab.Host(lab.External).Do(func() (err error) {
		listener, err = net.Listen("tcp4", at)
		return err
	}); err != nil {
		return nil, fmt.Errorf("serve a file: %w", err)
	}
	web := &http.Server{ReadHeaderTimeout: time.Second, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", strconv.Itoa(fileSize))
		for range pieces {
			_, _ = w.Write(make([]byte, fileSize/pieces))
			time.Sleep(6 * time.Second / pieces)
		}
	})}
	go func() { _ = web.Serve(listener) }()

	x := &download{path: filepath.Join(d.lab.Dir, "file"), done: make(chan error, 1)}
	stage.Command("curl", "-sS", "-o", "file", "http://"+at+"/file")
	curl := d.lab.Host(downloader).Command(ctx, "curl", "-sS", "-o", x.path, "http://"+at+"/file")
	go func() {
		ended := make(chan struct{})
		go x.watch(ended)
		out, err := curl.CombinedOutput()
		ended <- struct{}{}
		_ = web.Close()
		if err != nil {
			err = fmt.Errorf("curl in %s: %w: %s", downloader, err, out)
		}
		x.done <- err
	}()
	return x, nil
}

// watch measures how long the file doesn't grow.
func (x *download) watch(ended <-chan struct{}) {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for size, grown := x.size(), time.Now(); ; {
		select {
		case <-ended:
			return
		case <-tick.C:
		}
		if now := x.size(); now != size {
			x.pause = max(x.pause, time.Since(grown))
			size, grown = now, time.Now()
		}
	}
}

// size is how much of the file has come.
func (x *download) size() int64 {
	info, err := os.Stat(x.path)
	if err != nil {
		return 0
	}
	return info.Size()
}
