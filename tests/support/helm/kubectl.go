// kubectl, as the documented commands' tests run it: the released module, unchanged.
package main

import (
	_ "k8s.io/client-go/plugin/pkg/client/auth" // as in the released program
	"k8s.io/component-base/cli"
	"k8s.io/kubectl/pkg/cmd"
	"k8s.io/kubectl/pkg/cmd/util"
)

func main() {
	if err := cli.RunNoErrOutput(cmd.NewDefaultKubectlCommand()); err != nil {
		util.CheckErr(err)
	}
}
