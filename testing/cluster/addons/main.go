// Command addons is the two standard add-ons of a Kubernetes cluster in one program. Its first
// argument selects one, and the rest is that component's own command line.
//
//	addons kube-proxy|coredns ARGUMENTS…
//
// Both are the upstream code. CoreDNS has only the plugins that are imported here.
//
// go.mod has the same versions as ../control-plane/go.mod, so that the two programs share most of
// Go's build cache.
package main

import (
	"fmt"
	"os"

	"github.com/coredns/coredns/coremain"
	_ "github.com/coredns/coredns/plugin/bind"
	_ "github.com/coredns/coredns/plugin/errors"
	_ "github.com/coredns/coredns/plugin/kubernetes"
	_ "github.com/coredns/coredns/plugin/log"
	_ "github.com/coredns/coredns/plugin/ready"
	_ "github.com/coredns/coredns/plugin/template"
	"k8s.io/component-base/cli"
	proxy "k8s.io/kubernetes/cmd/kube-proxy/app"
)

func main() {
	if len(os.Args) < 2 {
		usage()
	}
	// The components parse os.Args themselves.
	os.Args = os.Args[1:]
	switch os.Args[0] {
	case "kube-proxy":
		os.Exit(cli.Run(proxy.NewProxyCommand()))
	case "coredns":
		coremain.Run()
	default:
		usage()
	}
}

func usage() {
	fmt.Fprintln(os.Stderr, "usage: addons kube-proxy|coredns ARGUMENTS…")
	os.Exit(2)
}
