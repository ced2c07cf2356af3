// Runs the network specs of Kubernetes' end-to-end suite, without its other packages, which take long to compile. build.sh makes the
// module around this file.
package main

import (
	"flag"
	"fmt"
	"os"
	"strings"

	"github.com/onsi/ginkgo/v2"
	"github.com/onsi/ginkgo/v2/types"
	"github.com/onsi/gomega"
	"k8s.io/kubernetes/test/e2e/framework"

	_ "e2e/network"
)

// What Ginkgo takes for a test of Go. RunSpecs returns the outcome, too.
type noTest struct{}

func (noTest) Fail() {}

// The exit status does not tell a spec that passed from one that skipped itself, or from none at all.
var _ = ginkgo.ReportAfterSuite("results", func(report ginkgo.Report) {
	for _, spec := range report.SpecReports.WithLeafNodeType(types.NodeTypeIt) {
		if spec.NumAttempts > 0 {
			message := strings.Join(strings.Fields(spec.Failure.Message), " ")
			fmt.Printf("\nRESULT %s %.0f %s\n", spec.State, spec.RunTime.Seconds(), message)
		}
	}
})

func main() {
	framework.RegisterCommonFlags(flag.CommandLine)
	framework.RegisterClusterFlags(flag.CommandLine)
	flag.StringVar(&framework.TestContext.IPFamily, "ip-family", "ipv4", "of the cluster: ipv4 or ipv6")
	flag.Parse()
	framework.AfterReadingAllFlags(&framework.TestContext)
	gomega.RegisterFailHandler(framework.Fail)
	if !ginkgo.RunSpecs(noTest{}, "load balancers") {
		os.Exit(1)
	}
}
