// Package inference drives the Gateway API Inference Extension's conformance suite. The Rust package in
// testing/cluster builds these tests into one program, as it does the endpoint picker lwepp (a tool in
// go.mod), and runs both in a test cluster.
package inference

import (
	"testing"

	"sigs.k8s.io/gateway-api-inference-extension/conformance"
)

// TestConformance runs the suite as its flags ask: class, test, report.
func TestConformance(t *testing.T) {
	conformance.RunConformance(t)
}
