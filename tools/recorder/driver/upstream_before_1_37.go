// The old side of what changed in Kubernetes 1.37.

package main

import (
	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/informers"
	clientset "k8s.io/client-go/kubernetes"
	"k8s.io/kubernetes/pkg/apis/core"
	"k8s.io/kubernetes/pkg/scheduler"
	"k8s.io/kubernetes/pkg/scheduler/framework"
)

func newInformerFactory(client clientset.Interface) informers.SharedInformerFactory {
	return scheduler.NewInformerFactory(client, 0)
}

func (c *cluster) dequeue(pod *v1.Pod) { c.scheduler.SchedulingQueue.Delete(pod) }

// defaultResourcesOnCreate has nothing to do, because decoding defaults pod-level resources.
func defaultResourcesOnCreate(*core.Pod) {}

// The driver supports DeviceTaintRules only in resource.k8s.io/v1.
var taintRuleTypes []runtime.Object

func taintRulesSynced(framework.Framework, []runtime.Object) bool { return true }
