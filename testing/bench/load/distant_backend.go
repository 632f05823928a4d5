package main

import (
	"bytes"
	"context"
	"fmt"
	"image"
	"image/png"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// The icon is inline, so that Chromium requests none.
const distantPageHead = `<!doctype html><title>distant</title><link rel="icon" href="data:,">`

// padding fills every response. Spaces change the meaning of no script or style sheet, and a PNG decoder ignores them.
var padding = bytes.Repeat([]byte(" "), 64<<10)

// distantBackend serves the pages of `cargo xtask bench distant`. A resource has as many bytes as its ?size= says.
func distantBackend() {
	var pixel bytes.Buffer
	check(png.Encode(&pixel, image.NewGray(image.Rect(0, 0, 1, 1))))

	routes := http.NewServeMux()
	routes.Handle("GET /{$}", htmlPage(distantPageHead))
	routes.Handle("GET /assets", htmlPage(assetsPage()))
	routes.Handle("GET /script-behind-images", htmlPage(scriptBehindImagesPage()))
	routes.Handle("GET /bytes", paddedResource("application/octet-stream", ""))
	routes.Handle("GET /image", paddedResource("image/png", pixel.String()))
	routes.Handle("GET /style", paddedResource("text/css", ""))
	routes.Handle("GET /script", paddedResource("text/javascript", `performance.mark("script");`))
	routes.HandleFunc("POST /upload", countUpload)
	// What `load downloads` requests.
	routes.HandleFunc("GET /body", func(w http.ResponseWriter, _ *http.Request) { writePadded(w, "", *download) })

	server := http.Server{Addr: *address, Handler: routes, ConnContext: setCongestionControl}
	check(server.ListenAndServe())
}

// setCongestionControl applies -congestion, except to a proxy's connections, which use loopback.
func setCongestionControl(ctx context.Context, connection net.Conn) context.Context {
	if *congestion == "" || connection.RemoteAddr().(*net.TCPAddr).IP.IsLoopback() {
		return ctx
	}
	check(must(connection.(*net.TCPConn).SyscallConn()).Control(func(descriptor uintptr) {
		check(unix.SetsockoptString(int(descriptor), unix.IPPROTO_TCP, unix.TCP_CONGESTION, *congestion))
	}))
	return ctx
}

// assetsPage has 50 assets of 30 kB.
func assetsPage() string {
	return distantPageHead +
		numberedTags(5, `<link rel="stylesheet" href="/style?size=30000&n=%d">`) +
		numberedTags(10, `<script src="/script?size=30000&n=%d"></script>`) +
		"<body>" + numberedTags(35, `<img src="/image?size=30000&n=%d">`)
}

// scriptBehindImagesPage makes Chromium request a script after the images, but with a higher priority.
func scriptBehindImagesPage() string {
	// Chromium raises the priority of the first images, unless it knows that they are small.
	return distantPageHead + "<body>" +
		numberedTags(30, `<img width="50" height="50" src="/image?size=200000&n=%d">`) +
		`<script src="/script?size=200000"></script>`
}

func numberedTags(count int, format string) string {
	var tags strings.Builder
	for number := range count {
		fmt.Fprintf(&tags, format, number)
	}
	return tags.String()
}

func htmlPage(html string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html")
		writePadded(w, html, len(html))
	}
}

func paddedResource(contentType, start string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		size, err := strconv.Atoi(r.URL.Query().Get("size"))
		if err != nil || size < len(start) {
			http.Error(w, fmt.Sprintf("size must be at least %d", len(start)), http.StatusBadRequest)
			return
		}
		w.Header().Set("Content-Type", contentType)
		writePadded(w, start, size)
	}
}

func writePadded(w http.ResponseWriter, start string, size int) {
	w.Header().Set("Content-Length", strconv.Itoa(size))
	w.Header().Set("Cache-Control", "no-store")
	io.WriteString(w, start)

	for left := size - len(start); left > 0; left -= len(padding) {
		if _, err := w.Write(padding[:min(left, len(padding))]); err != nil {
			return
		}
	}
}

// countUpload responds with the number of bytes that it has received.
func countUpload(w http.ResponseWriter, r *http.Request) {
	received, err := io.Copy(io.Discard, r.Body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	fmt.Fprint(w, received)
}
