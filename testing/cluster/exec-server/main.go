// Command exec-server answers one request to a kubelet's /exec endpoint with Kubernetes' streaming
// library. The node ends it when the connection closes.
//
//	exec-server PREFIX…
//
// The connection is its standard input, a Unix socket. The command of the request is appended to
// PREFIX, which enters the container.
//
// go.mod has the same versions as ../../conformance/go.mod, so that the two share Go's build cache.
package main

import (
	"context"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"syscall"
	"time"

	"k8s.io/cri-streaming/pkg/streaming/remotecommand"
	utilexec "k8s.io/utils/exec"
)

// The kubelet's defaults.
const (
	idleTimeout           = 4 * time.Hour
	streamCreationTimeout = 30 * time.Second
)

// The API server translates WebSocket clients to SPDY, whose newest protocol this is.
var protocols = []string{"v4.channel.k8s.io"}

func main() {
	connection, err := net.FileConn(os.Stdin)
	if err != nil {
		log.Fatal(err)
	}
	listener := make(channelListener, 1)
	listener <- connection
	log.Fatal(http.Serve(listener, http.HandlerFunc(serve)))
}

func serve(response http.ResponseWriter, request *http.Request) {
	options, err := remotecommand.NewOptions(request)
	if err != nil {
		http.Error(response, err.Error(), http.StatusBadRequest)
		return
	}
	command := slices.Concat(os.Args[1:], request.URL.Query()["command"])
	remotecommand.ServeExec(response, request, executor{}, "", "", "", command, options,
		idleTimeout, streamCreationTimeout, protocols)
}

// channelListener accepts the connections that are sent to it.
type channelListener chan net.Conn

func (l channelListener) Accept() (net.Conn, error) { return <-l, nil }
func (channelListener) Close() error                { return nil }
func (channelListener) Addr() net.Addr              { return &net.UnixAddr{Net: "unix"} }

type executor struct{}

func (executor) ExecInContainer(_ context.Context, _, _, _ string, command []string, stdin io.Reader,
	stdout, stderr io.WriteCloser, tty bool, _ <-chan remotecommand.TerminalSize, _ time.Duration,
) error {
	if tty {
		return errors.New("this node has no terminals")
	}
	// The parent-death signal is sent when the thread that started the process ends.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	process := exec.Command(command[0], command[1:]...)
	process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	process.Stdout, process.Stderr = stdout, stderr
	if stdin != nil {
		// Not process.Stdin, with which Run would wait until the client closes the stream.
		pipe, err := process.StdinPipe()
		if err != nil {
			return err
		}
		go func() {
			defer pipe.Close()
			_, _ = io.Copy(pipe, stdin) // the command need not read it all
		}()
	}
	err := process.Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return utilexec.CodeExitError{Err: exit, Code: exitCode(exit)}
	}
	return err
}

// exitCode is the status as shells and container runtimes report it.
func exitCode(exit *exec.ExitError) int {
	if status, ok := exit.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return 128 + int(status.Signal())
	}
	return exit.ExitCode()
}
