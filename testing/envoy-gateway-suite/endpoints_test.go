//go:build e2e

package suite

import (
	"context"
	"testing"
	"time"

	"github.com/envoyproxy/gateway/test/e2e/tests"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/gateway-api/conformance/utils/http"
	"sigs.k8s.io/gateway-api/conformance/utils/kubernetes"
	"sigs.k8s.io/gateway-api/conformance/utils/roundtripper"
	"sigs.k8s.io/gateway-api/conformance/utils/suite"
)

// routedDeployment is a Deployment, whose name is its pods' app label, and the path that leads to it.
type routedDeployment struct {
	name, path string
}

// deploymentsToAwait lists the tests that expect a particular pod to respond, without retrying, as
// soon as the pods are Ready. Kubernetes updates the EndpointSlice only after that, so no proxy can
// know all pods by then.
var deploymentsToAwait = map[string]routedDeployment{
	"CookieBasedConsistentHashLoadBalancing":      {"lb-backend-cookie", "/cookie"},
	"EndpointOverrideLoadBalancing":               {"lb-backend-endpointoverride", "/endpoint-override-header"},
	"HeaderBasedConsistentHashLoadBalancing":      {"lb-backend-header", "/header"},
	"MultiHeaderBasedConsistentHashLoadBalancing": {"lb-backend-header", "/header"},
	"QueryParamsBasedConsistentHashLoadBalancing": {"lb-backend-query-parameter", "/query-parameter"},
}

// probesPerAttempt is enough for a random choice to reach each of four pods.
const probesPerAttempt = 40

// withEndpointsAwaited delays the body of such a test until the Gateway reaches all its pods.
func withEndpointsAwaited(test suite.ConformanceTest) suite.ConformanceTest {
	if deployment, ok := deploymentsToAwait[test.ShortName]; ok {
		body := test.Test
		test.Test = func(t *testing.T, s *suite.ConformanceTestSuite) {
			deployment.await(t, s)
			body(t, s)
		}
	}
	return test
}

func (d routedDeployment) await(t *testing.T, s *suite.ConformanceTestSuite) {
	gateway := kubernetes.NewGatewayRef(tests.SameNamespaceGateway)
	address, err := kubernetes.WaitForGatewayAddress(t, s.Client, s.TimeoutConfig, gateway)
	if err != nil {
		t.Fatalf("the Gateway has no address: %v", err)
	}
	// Without a hash key or an override, requests are spread over all endpoints.
	probe := http.MakeRequest(t, &http.ExpectedResponse{Request: http.Request{Path: d.path}}, address, "HTTP", "http")
	reachesAllPods := func(ctx context.Context) (bool, error) {
		pods, err := d.pods(ctx, s)
		return len(pods) > 0 && pods.Equal(respondingPods(s, probe)), err
	}
	timeout := s.TimeoutConfig.NamespacesMustBeReady
	if err := wait.PollUntilContextTimeout(t.Context(), 200*time.Millisecond, timeout, true, reachesAllPods); err != nil {
		t.Fatalf("%s does not reach exactly the pods of %s: %v", d.path, d.name, err)
	}
}

// pods returns the names of the Deployment's pods, or none while their number differs from its replicas.
func (d routedDeployment) pods(ctx context.Context, s *suite.ConformanceTestSuite) (sets.Set[string], error) {
	namespace := tests.ConformanceInfraNamespace
	deployment, err := s.Clientset.AppsV1().Deployments(namespace).Get(ctx, d.name, metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	pods, err := s.Clientset.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{LabelSelector: "app=" + d.name})
	if err != nil || len(pods.Items) != int(*deployment.Spec.Replicas) {
		return nil, err
	}
	names := sets.New[string]()
	for _, pod := range pods.Items {
		names.Insert(pod.Name)
	}
	return names, nil
}

// respondingPods returns the pods that respond to a series of probes, or none if a probe fails.
func respondingPods(s *suite.ConformanceTestSuite, probe roundtripper.Request) sets.Set[string] {
	names := sets.New[string]()
	for range probesPerAttempt {
		echoed, response, err := s.RoundTripper.CaptureRoundTrip(probe)
		if err != nil || response.StatusCode != 200 {
			return nil
		}
		names.Insert(echoed.Pod)
	}
	return names
}
