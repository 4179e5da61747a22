// The new side of what changed in Kubernetes 1.37.

package main

import (
	v1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/informers"
	clientset "k8s.io/client-go/kubernetes"
	podutil "k8s.io/kubernetes/pkg/api/pod"
	"k8s.io/kubernetes/pkg/scheduler"
	"k8s.io/kubernetes/pkg/scheduler/framework"
	"k8s.io/utils/ptr"
)

func newInformerFactory(client clientset.Interface) informers.SharedInformerFactory {
	return scheduler.NewInformerFactory(client, 0, nil)
}

func (c *cluster) dequeue(pod *v1.Pod) { c.scheduler.SchedulingQueue.Delete(c.logger, pod) }

var defaultResourcesOnCreate = podutil.DefaultPodLevelResources

var taintRuleTypes = []runtime.Object{&resourcev1.DeviceTaintRule{}}

// taintRulesSynced reports whether the scheduler's devices have the taints of all DeviceTaintRules.
func taintRulesSynced(profile framework.Framework, objects []runtime.Object) bool {
	rules := ofType[*resourcev1.DeviceTaintRule](objects)
	if len(rules) == 0 || !gateEnabled("DRADeviceTaintRules") || !gateEnabled("DRADeviceTaints") {
		return true
	}
	missingTaints := 0
	for _, slice := range ofType[*resourcev1.ResourceSlice](objects) {
		for _, device := range slice.Spec.Devices {
			missingTaints += len(device.Taints)
			for _, rule := range rules {
				if selectsDevice(rule.Spec.DeviceSelector, slice.Spec.Driver, slice.Spec.Pool.Name, device.Name) {
					missingTaints++
				}
			}
		}
	}
	for _, slice := range must(profile.SharedDRAManager().ResourceSlices().ListWithDeviceTaintRules()) {
		for _, device := range slice.Spec.Devices {
			missingTaints -= len(device.Taints)
		}
	}
	return missingTaints == 0
}

func selectsDevice(selector *resourcev1.DeviceTaintSelector, driver, pool, device string) bool {
	return selector != nil &&
		ptr.Deref(selector.Driver, driver) == driver &&
		ptr.Deref(selector.Pool, pool) == pool &&
		ptr.Deref(selector.Device, device) == device
}
