// Command helm renders a chart as `helm template` does, with Helm's own libraries. It enforces the values schema
// and uses strict templates, so a missing value is an error. So is any linter warning.
//
// helm CHART RELEASE NAMESPACE < values.yaml > manifests.yaml
//
// With HELM_KUBEAPISERVER, HELM_KUBECAFILE and HELM_KUBETOKEN, `lookup` reads that cluster, as in `helm upgrade`.
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"sort"
	"strings"

	"helm.sh/helm/v3/pkg/chart/loader"
	"helm.sh/helm/v3/pkg/chartutil"
	"helm.sh/helm/v3/pkg/engine"
	"helm.sh/helm/v3/pkg/lint"
	"helm.sh/helm/v3/pkg/lint/support"
	"k8s.io/client-go/rest"
)

func main() {
	if len(os.Args) != 4 {
		fmt.Fprintln(os.Stderr, "usage: helm CHART RELEASE NAMESPACE < values.yaml")
		os.Exit(2)
	}
	if err := render(os.Args[1], os.Args[2], os.Args[3]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func render(folder, release, namespace string) error {
	given, err := io.ReadAll(os.Stdin)
	if err != nil {
		return err
	}
	values, err := chartutil.ReadValues(given)
	if err != nil {
		return err
	}
	loaded, err := loader.Load(folder)
	if err != nil {
		return err
	}
	options := chartutil.ReleaseOptions{Name: release, Namespace: namespace, Revision: 1, IsInstall: true}
	whole, err := chartutil.ToRenderValues(loaded, values, options, chartutil.DefaultCapabilities)
	if err != nil {
		return err
	}
	if err := judge(folder, values, namespace); err != nil {
		return err
	}
	rendered, err := newEngine().Render(loaded, whole)
	if err != nil {
		return err
	}
	write(rendered)
	return nil
}

func newEngine() engine.Engine {
	var renderer engine.Engine
	if server := os.Getenv("HELM_KUBEAPISERVER"); server != "" {
		renderer = engine.New(&rest.Config{
			Host:            server,
			BearerToken:     os.Getenv("HELM_KUBETOKEN"),
			TLSClientConfig: rest.TLSClientConfig{CAFile: os.Getenv("HELM_KUBECAFILE")},
		})
	}
	renderer.Strict = true
	return renderer
}

// judge runs Helm's linter.
func judge(folder string, values map[string]any, namespace string) error {
	var all []error
	for _, message := range lint.AllWithKubeVersion(folder, values, namespace, &chartutil.DefaultCapabilities.KubeVersion).Messages {
		if message.Severity > support.InfoSev {
			all = append(all, message)
		}
	}
	return errors.Join(all...)
}

// write prints the manifests in the order of their files, omitting notes and empty files.
func write(rendered map[string]string) {
	var names []string
	for name, text := range rendered {
		if strings.HasSuffix(name, ".yaml") && strings.TrimSpace(text) != "" {
			names = append(names, name)
		}
	}
	sort.Strings(names)
	for _, name := range names {
		fmt.Printf("---\n# Source: %s\n%s\n", name, strings.TrimSpace(rendered[name]))
	}
}
