//go:build e2e

package suite

import (
	"context"
	"slices"
	"testing"

	egv1a1 "github.com/envoyproxy/gateway/api/v1alpha1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/gateway-api/conformance/utils/suite"
)

// withoutStaleConditions makes the test OIDC wait until its edit of a SecurityPolicy is accepted.
//
// The test ignores observedGeneration, so it takes the previous version's condition for the edit's, and
// logs in without retrying. It creates the policy's CA after the edit, and requests fail in between.
func withoutStaleConditions(test suite.ConformanceTest) suite.ConformanceTest {
	if test.ShortName != "OIDC" {
		return test
	}
	body := test.Test
	test.Test = func(t *testing.T, s *suite.ConformanceTestSuite) {
		original := s.Client
		s.Client = currentConditionsClient{original}
		defer func() { s.Client = original }()
		body(t, s)
	}
	return test
}

// currentConditionsClient leaves out the conditions of a SecurityPolicy's earlier generations.
type currentConditionsClient struct {
	client.Client
}

func (c currentConditionsClient) Get(ctx context.Context, key client.ObjectKey, object client.Object, options ...client.GetOption) error {
	if err := c.Client.Get(ctx, key, object, options...); err != nil {
		return err
	}
	policy, ok := object.(*egv1a1.SecurityPolicy)
	if !ok {
		return nil
	}
	isStale := func(condition metav1.Condition) bool { return condition.ObservedGeneration != policy.Generation }
	for i := range policy.Status.Ancestors {
		ancestor := &policy.Status.Ancestors[i]
		ancestor.Conditions = slices.DeleteFunc(ancestor.Conditions, isStale)
	}
	return nil
}
