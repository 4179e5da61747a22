// The old side of what changed in Kubernetes 1.36.

package main

import (
	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/client-go/tools/events"
	fwk "k8s.io/kube-scheduler/framework"
	"k8s.io/kubernetes/pkg/scheduler"
	"k8s.io/kubernetes/pkg/scheduler/framework"
	"k8s.io/kubernetes/pkg/scheduler/framework/plugins/defaultpreemption"
)

type eventRecorder = events.EventRecorder

func (c *cluster) enqueue(pod *v1.Pod) { c.scheduler.SchedulingQueue.Add(c.logger, pod) }

func (c *cycle) schedulePod() (scheduler.ScheduleResult, error) {
	return c.scheduler.SchedulePod(c.ctx, c.profile, c.state, c.pod)
}

func (c *cycle) reserve(node string) (*framework.QueuedPodInfo, *fwk.Status) {
	info := queuedPodInfo(c.pod.DeepCopy())
	if err := scheduler.RecorderAssume(c.scheduler, c.logger, info.Pod, node); err != nil {
		return nil, fwk.AsStatus(err)
	}
	status := c.profile.RunReservePluginsReserve(c.ctx, c.state, info.Pod, node)
	if !status.IsSuccess() {
		utilruntime.Must(c.unreserve(info, node))
	}
	return info, status
}

func (c *cycle) unreserve(info *framework.QueuedPodInfo, node string) error {
	c.profile.RunReservePluginsUnreserve(c.ctx, c.state, info.Pod, node)
	return c.scheduler.Cache.ForgetPod(c.logger, info.Pod)
}

func isPreempting(plugin *defaultpreemption.DefaultPreemption) bool {
	return plugin.Evaluator.RecorderIsBusy()
}

// These versions have no group cycle.

func prepareGroups(*configuration, []runtime.Object, []*v1.Pod) groupRunner { return nil }
func admitGroup(priorityClasses, runtime.Object)                            {}
func sortGroupPDBs(*defaultpreemption.DefaultPreemption)                    {}
