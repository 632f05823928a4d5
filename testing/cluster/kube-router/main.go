// Command kube-router is the upstream NetworkPolicy controller of kube-router, without its router and its service
// proxy. It enforces the policies of one node's pods with nftables, in the network namespace in which it runs.
//
//	KUBECONFIG=FILE kube-router NODE
//
// go.mod excludes the versions that are newer than those of ../control-plane/go.mod, so that the two programs share
// most of Go's build cache.
package main

import (
	"context"
	"log"
	"os"
	"sync"

	"github.com/cloudnativelabs/kube-router/v2/pkg/controllers/netpol"
	"github.com/cloudnativelabs/kube-router/v2/pkg/healthcheck"
	"github.com/cloudnativelabs/kube-router/v2/pkg/options"
	"github.com/cloudnativelabs/kube-router/v2/pkg/svcip"
	core "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/clientcmd"
)

type informers struct {
	pods, namespaces, policies cache.SharedIndexInformer
}

func (i informers) Pods() cache.SharedIndexInformer            { return i.pods }
func (i informers) Namespaces() cache.SharedIndexInformer      { return i.namespaces }
func (i informers) NetworkPolicies() cache.SharedIndexInformer { return i.policies }

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: kube-router NODE")
	}
	ctx := context.Background()
	client := must(kubernetes.NewForConfig(must(clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG")))))
	caches := informers{
		pods:       watch(ctx, client.CoreV1().RESTClient(), "pods", &core.Pod{}),
		namespaces: watch(ctx, client.CoreV1().RESTClient(), "namespaces", &core.Namespace{}),
		policies:   watch(ctx, client.NetworkingV1().RESTClient(), "networkpolicies", &networking.NetworkPolicy{}),
	}

	config := options.NewKubeRouterConfig()
	config.HostnameOverride = os.Args[1]
	config.EnableIPv4 = true
	config.UseNftablesForNetpol = true
	ranges := must(svcip.NewValidator(svcip.Config{ClusterIPCIDRs: config.ClusterIPCIDRs, EnableIPv4: true}))
	tables := must(netpol.NewKnftablesInterfaces(ctx, config))
	controller := must(netpol.NewNetworkPolicyController(client, config, caches, &sync.Mutex{}, nil, nil, nil, ranges, tables))

	// The controller blocks unless its heartbeats are read.
	heartbeats := make(chan *healthcheck.ControllerHeartbeat)
	go func() {
		for range heartbeats {
		}
	}()
	var running sync.WaitGroup
	running.Add(1)
	controller.Run(heartbeats, ctx.Done(), &running)
}

// watch returns an informer for a resource in all namespaces, once it has listed them.
func watch(ctx context.Context, client cache.Getter, resource string, object runtime.Object) cache.SharedIndexInformer {
	source := cache.NewListWatchFromClient(client, resource, core.NamespaceAll, fields.Everything())
	informer := cache.NewSharedIndexInformer(source, object, 0, cache.Indexers{cache.NamespaceIndex: cache.MetaNamespaceIndexFunc})
	go informer.Run(ctx.Done())
	cache.WaitForCacheSync(ctx.Done(), informer.HasSynced)
	return informer
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
