// Package h2spec pins the versions of h2spec, the RFC 7540 conformance tester, and of its dependencies.
package h2spec

import (
	_ "github.com/spf13/cobra"
	_ "github.com/summerwind/h2spec"
)
