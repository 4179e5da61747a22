// The new side of what changed in Kubernetes 1.36.

package main

import (
	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/events"
	fwk "k8s.io/kube-scheduler/framework"
	"k8s.io/kubernetes/pkg/scheduler"
	"k8s.io/kubernetes/pkg/scheduler/framework"
	"k8s.io/kubernetes/pkg/scheduler/framework/plugins/defaultpreemption"
	"k8s.io/kubernetes/pkg/scheduler/framework/preemption"
)

type eventRecorder = events.EventRecorderLogger

func (c *cluster) enqueue(pod *v1.Pod) { c.scheduler.SchedulingQueue.Add(c.ctx, pod) }

func (c *cycle) schedulePod() (scheduler.ScheduleResult, error) {
	return c.scheduler.SchedulePod(c.ctx, c.profile, c.state, queuedPodInfo(c.pod))
}

func (c *cycle) reserve(node string) (*framework.QueuedPodInfo, *fwk.Status) {
	decision := scheduler.ScheduleResult{SuggestedHost: node}
	return scheduler.RecorderReserve(c.algorithm(), c.ctx, c.state, c.profile, queuedPodInfo(c.pod.DeepCopy()), decision)
}

func (c *cycle) unreserve(info *framework.QueuedPodInfo, node string) error {
	return scheduler.RecorderUnreserve(c.algorithm(), c.ctx, c.state, c.profile, info, node)
}

func isPreempting(plugin *defaultpreemption.DefaultPreemption) bool {
	return any(plugin.Executor).(*preemption.Executor).RecorderIsBusy() // the field is an interface since 1.38
}

func sortGroupPDBs(plugin *defaultpreemption.DefaultPreemption) {
	if evaluator, _ := plugin.RecorderGroupEvaluator().(*preemption.PodGroupEvaluator); evaluator != nil {
		lister := evaluator.RecorderPDBLister()
		*lister = sortedPDBLister{*lister}
	}
}

// admitGroupPriority fills in a group's class name and priority, and returns the class's preemption policy.
func admitGroupPriority(classes priorityClasses, className *string, priority **int32) v1.PreemptionPolicy {
	value, policy := classes.resolve(*className)
	setDefault(priority, value)
	if globalDefault := classes[""]; globalDefault != nil && *className == "" {
		*className = globalDefault.Name
	}
	return policy
}

func admitGroup(classes priorityClasses, object runtime.Object) {
	defaultGroup(classes, object)
	if group, ok := object.(*podGroup); ok {
		if !gateEnabled("TopologyAwareWorkloadScheduling") {
			group.Spec.SchedulingConstraints = nil
		}
		if !gateEnabled("DRAWorkloadResourceClaims") {
			group.Spec.ResourceClaims = nil
		}
	}
}

type alreadySynced struct{}

func (alreadySynced) Name() string          { return "manual informer" }
func (alreadySynced) Done() <-chan struct{} { return closedChannel() }

func (syncedRegistration) HasSyncedChecker() cache.DoneChecker { return alreadySynced{} }
func (*manualInformer) HasSyncedChecker() cache.DoneChecker    { return alreadySynced{} }
