// The old side of what changed in Kubernetes 1.35.

package main

import (
	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/kubernetes/pkg/scheduler/framework"
	"k8s.io/kubernetes/pkg/scheduler/framework/plugins/volumebinding"
	frameworkruntime "k8s.io/kubernetes/pkg/scheduler/framework/runtime"
)

type (
	nodeScores    = framework.NodePluginScores
	preBindPlugin = framework.PreBindPlugin
)

const bindingClearsNomination = false

// volumesSynced checks the caches of VolumeBinding, which lag behind their informers.
func volumesSynced(profile framework.Framework, objects []runtime.Object) bool {
	plugin, ok := frameworkruntime.RecorderPlugin(profile, volumebinding.Name).(*volumebinding.VolumeBinding)
	if !ok {
		return true
	}
	volumes, claims := plugin.RecorderCaches()
	for _, volume := range ofType[*v1.PersistentVolume](objects) {
		if _, err := volumes.AssumeCache.Get(keyOf(volume)); err != nil {
			return false
		}
	}
	for _, claim := range ofType[*v1.PersistentVolumeClaim](objects) {
		if _, err := claims.AssumeCache.Get(keyOf(claim)); err != nil {
			return false
		}
	}
	return true
}
