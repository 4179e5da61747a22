// Command flux_apply applies and prunes manifests with Flux's library, with the options that kustomize-controller
// passes to it. It does not wait for the objects to become healthy.
//
//	flux_apply NAME MANIFESTS PREVIOUS_MANIFESTS
//
// NAME is the Kustomization's. KUBECONFIG must name the cluster.
package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/fluxcd/pkg/ssa"
	"github.com/fluxcd/pkg/ssa/normalize"
	"github.com/fluxcd/pkg/ssa/utils"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

const group = "kustomize.toolkit.fluxcd.io"

func main() {
	if len(os.Args) != 4 || os.Getenv("KUBECONFIG") == "" {
		exitOn(fmt.Errorf("usage: KUBECONFIG=FILE flux_apply NAME MANIFESTS PREVIOUS_MANIFESTS"))
	}
	name, objects, previous := os.Args[1], read(os.Args[2]), read(os.Args[3])
	config, err := clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG"))
	exitOn(err)
	config.QPS = -1
	cluster, err := client.New(config, client.Options{})
	exitOn(err)

	// Only Namespaces, CRDs and classes need a status poller, and no scenario applies those.
	manager := ssa.NewResourceManager(cluster, nil, ssa.Owner{Field: "kustomize-controller", Group: group})
	manager.SetOwnerLabels(objects, name, "flux-system")
	exitOn(normalize.UnstructuredList(objects))
	options := ssa.DefaultApplyOptions()
	options.WaitInterval = 200 * time.Millisecond
	options.ExclusionSelector = map[string]string{group + "/reconcile": "disabled", group + "/ssa": "Ignore"}
	options.IfNotPresentSelector = map[string]string{group + "/ssa": "IfNotPresent"}
	options.ForceSelector = map[string]string{group + "/force": "enabled"}
	applied, err := manager.ApplyAllStaged(context.Background(), objects, options)
	exitOn(err)
	fmt.Println(applied)

	stale := slices.DeleteFunc(previous, func(old *unstructured.Unstructured) bool {
		return slices.ContainsFunc(objects, func(object *unstructured.Unstructured) bool {
			return utils.FmtUnstructured(object) == utils.FmtUnstructured(old)
		})
	})
	exclusions := map[string]string{group + "/prune": "disabled", group + "/reconcile": "disabled", group + "/ssa": "Ignore"}
	pruned, err := manager.DeleteAll(context.Background(), stale, ssa.DeleteOptions{
		PropagationPolicy: metav1.DeletePropagationBackground,
		Inclusions:        manager.GetOwnerLabels(name, "flux-system"),
		Exclusions:        exclusions,
	})
	exitOn(err)
	fmt.Println(pruned)
}

func read(path string) []*unstructured.Unstructured {
	file, err := os.Open(path)
	exitOn(err)
	defer file.Close()
	objects, err := utils.ReadObjects(file)
	exitOn(err)
	return objects
}

func exitOn(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
