//go:build e2e

// Package suite drives Envoy Gateway's end-to-end tests, unchanged. The Rust package in
// testing/cluster builds it, selects the tests, runs them in a test cluster and compares the
// results with exceptions.yaml.
//
// v1.7.4 is the last release whose module contains the tests. go.mod has the same versions as
// ../cluster/control-plane/go.mod, so that the two programs share most of Go's build cache.
package suite

import (
	"bytes"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/envoyproxy/gateway/test/e2e"
	"github.com/envoyproxy/gateway/test/e2e/tests"
	kubetest "github.com/envoyproxy/gateway/test/utils/kubernetes"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/kubernetes"
	"sigs.k8s.io/controller-runtime/pkg/log"
	"sigs.k8s.io/controller-runtime/pkg/log/zap"
	"sigs.k8s.io/gateway-api/conformance/utils/config"
	"sigs.k8s.io/gateway-api/conformance/utils/suite"
	"sigs.k8s.io/gateway-api/pkg/features"
)

// defaultClass is the GatewayClass of the base manifests and of most tests.
const defaultClass = "envoy-gateway"

// testsByClass holds the tests that Envoy Gateway's own drivers run with another GatewayClass.
// None of them is parallel.
var testsByClass = map[string][]suite.ConformanceTest{
	"internet":       tests.InternetGCTests,
	"private":        tests.PrivateGCTests,
	"merge-gateways": tests.MergeGatewaysTests,
}

var (
	listTests     = flag.Bool("list-tests", false, "Print the name of every test and exit.")
	selectedTests = flag.String("tests", "", "The tests to run, separated by commas.")
)

func TestMain(m *testing.M) {
	flag.Parse()
	if *listTests {
		for _, test := range allTests() {
			fmt.Println(test.ShortName)
		}
		return
	}
	log.SetLogger(zap.New())
	os.Exit(m.Run())
}

// TestEnvoyGateway applies the base manifests, and runs each selected test as a subtest.
func TestEnvoyGateway(t *testing.T) {
	s := newSuite(t)
	s.Setup(t, nil)
	selected := strings.Split(*selectedTests, ",")
	for _, test := range allTests() {
		if slices.Contains(selected, test.ShortName) {
			// The applier overwrites the class of every Gateway in a manifest.
			s.GatewayClassName = classOf(test)
			s.Applier.GatewayClass = s.GatewayClassName
			test := withoutStaleConditions(withEndpointsAwaited(test))
			t.Run(test.ShortName, func(t *testing.T) { test.Run(t, s) })
		}
	}
	// Parallel tests apply their manifests after this function has returned.
	s.GatewayClassName, s.Applier.GatewayClass = defaultClass, defaultClass
}

// allTests returns the tests of all of Envoy Gateway's own drivers.
func allTests() []suite.ConformanceTest {
	all := slices.Concat(tests.ConformanceTests, tests.InternetGCTests, tests.PrivateGCTests, tests.MergeGatewaysTests)
	return append(all, tests.EnvoyShutdownTest, tests.EGUpgradeTest)
}

func classOf(test suite.ConformanceTest) string {
	isTest := func(other suite.ConformanceTest) bool { return other.ShortName == test.ShortName }
	for class, classTests := range testsByClass {
		if slices.ContainsFunc(classTests, isTest) {
			return class
		}
	}
	return defaultClass
}

// withHTTPSIssuers changes the scheme of OIDC issuers, because newer CRDs than the tests' require https. The policies
// in question name their endpoints, so nothing is requested from the issuer.
func withHTTPSIssuers(manifests fstest.MapFS) fs.FS {
	for _, file := range manifests {
		file.Data = bytes.ReplaceAll(file.Data, []byte(`issuer: "http://keycloak`), []byte(`issuer: "https://keycloak`))
	}
	return manifests
}

func newSuite(t *testing.T) *suite.ConformanceTestSuite {
	client, restConfig := kubetest.NewClient(t)
	s, err := suite.NewConformanceTestSuite(suite.ConformanceOptions{
		Client:            client,
		Clientset:         kubernetes.NewForConfigOrDie(restConfig),
		RestConfig:        restConfig,
		GatewayClassName:  defaultClass,
		ManifestFS:        []fs.FS{withHTTPSIssuers(withRenewedCertificates(t, e2e.Manifests))},
		SupportedFeatures: sets.New(features.SupportGateway, tests.ClusterTrustBundleFeature),
		TimeoutConfig:     timeouts(),
		// The tests link the conformance library of Gateway API v1.4.1.
		AllowCRDsMismatch: true,
	})
	if err != nil {
		t.Fatalf("cannot create the suite: %v", err)
	}
	return s
}

// timeouts are shorter than the defaults, because a failing test waits them out and the test
// cluster pulls no images.
func timeouts() config.TimeoutConfig {
	const (
		traffic = 20 * time.Second
		status  = 20 * time.Second
		pods    = 60 * time.Second
	)
	return config.TimeoutConfig{
		MaxTimeToConsistency:               traffic,
		GatewayListenersMustHaveConditions: status,
		GatewayStatusMustHaveListeners:     status,
		HTTPRouteMustHaveCondition:         status,
		HTTPRouteMustNotHaveParents:        status,
		LatestObservedGenerationSet:        status,
		RouteMustHaveParents:               status,
		TLSRouteMustHaveCondition:          status,
		GatewayMustHaveAddress:             pods,
		GatewayMustHaveCondition:           pods,
		NamespacesMustBeReady:              2 * pods,
	}
}
