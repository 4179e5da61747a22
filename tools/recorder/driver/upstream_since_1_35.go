// The new side of what changed in Kubernetes 1.35.

package main

import (
	"k8s.io/apimachinery/pkg/runtime"
	fwk "k8s.io/kube-scheduler/framework"
	"k8s.io/kubernetes/pkg/scheduler/framework"
)

type (
	nodeScores    = fwk.NodePluginScores
	preBindPlugin = fwk.PreBindPlugin
)

const bindingClearsNomination = true

// volumesSynced has nothing to wait for, because VolumeBinding reads the informers' stores.
func volumesSynced(framework.Framework, []runtime.Object) bool { return true }
