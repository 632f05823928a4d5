// Command cert-manager runs the parts of cert-manager that obtain a certificate for an Ingress by
// HTTP-01. They are linked as they are; the module has no main package.
//
//	cert-manager controller SOLVER-IMAGE
//	cert-manager acmesolver --listen-port=PORT --domain=NAME --token=TOKEN --key=KEY
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/cert-manager/cert-manager/pkg/controller"
	_ "github.com/cert-manager/cert-manager/pkg/controller/acmechallenges"
	_ "github.com/cert-manager/cert-manager/pkg/controller/acmeorders"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificate-shim/ingresses"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificaterequests/acme"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificaterequests/approver"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/issuing"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/keymanager"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/readiness"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/requestmanager"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/trigger"
	_ "github.com/cert-manager/cert-manager/pkg/controller/issuers"
	_ "github.com/cert-manager/cert-manager/pkg/issuer/acme"
	"github.com/cert-manager/cert-manager/pkg/issuer/acme/http/solver"
	"k8s.io/klog/v2"
)

func main() {
	switch {
	case len(os.Args) == 3 && os.Args[1] == "controller":
		log.Fatal(runControllers(os.Args[2]))
	case len(os.Args) > 1 && os.Args[1] == "acmesolver":
		log.Fatal(runSolver(os.Args[2:]))
	default:
		log.Fatal("usage: cert-manager controller|acmesolver ARGUMENTS…")
	}
}

// runControllers runs every controller that the imports have registered, until one ends.
func runControllers(solverImage string) error {
	ctx := context.Background()
	factory, err := controller.NewContextFactory(ctx, controller.ContextOptions{
		Kubeconfig:         os.Getenv("KUBECONFIG"),
		ACMEOptions:        controller.ACMEOptions{HTTP01SolverImage: solverImage, DNS01CheckRetryPeriod: time.Second},
		IngressShimOptions: controller.IngressShimOptions{DefaultIssuerKind: "Issuer", DefaultIssuerGroup: "cert-manager.io"},
		SchedulerOptions:   controller.SchedulerOptions{MaxConcurrentChallenges: 1},
	})
	if err != nil {
		return err
	}
	ended := make(chan error)
	for name, construct := range controller.Known() {
		one, err := construct(factory)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		go func() { ended <- fmt.Errorf("%s has ended: %w", name, one.Run(1, ctx)) }()
	}
	shared, err := factory.Build()
	if err != nil {
		return err
	}
	shared.SharedInformerFactory.Start(ctx.Done())
	shared.KubeSharedInformerFactory.Start(ctx.Done())
	shared.HTTP01ResourceMetadataInformersFactory.Start(ctx.Done())
	return <-ended
}

func runSolver(arguments []string) error {
	var server solver.HTTP01Solver
	flags := flag.NewFlagSet("acmesolver", flag.ContinueOnError)
	flags.IntVar(&server.ListenPort, "listen-port", 0, "The port to listen on.")
	flags.StringVar(&server.Domain, "domain", "", "The name to be validated.")
	flags.StringVar(&server.Token, "token", "", "The challenge's token.")
	flags.StringVar(&server.Key, "key", "", "The key authorization.")
	if err := flags.Parse(arguments); err != nil {
		return err
	}
	return server.Listen(klog.Background())
}
