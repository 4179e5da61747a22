// The old side of what changed in Kubernetes 1.38.

package main

import (
	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	fwk "k8s.io/kube-scheduler/framework"
	podutil "k8s.io/kubernetes/pkg/api/pod"
	"k8s.io/kubernetes/pkg/scheduler"
	"k8s.io/kubernetes/pkg/scheduler/framework/preemption"
)

type preemptionCandidate = preemption.Candidate

var podValidationOptions = podutil.GetValidationOptionsFromPodSpecAndMeta

// asWatched returns the object itself, because all informers store API types.
func asWatched(object runtime.Object) runtime.Object { return object }

func (c *cluster) algorithm() *scheduler.Scheduler { return c.scheduler }

func (c *cluster) nominatedPods(node string) []fwk.PodInfo {
	return c.scheduler.SchedulingQueue.NominatedPodsForNode(node)
}

func (c *cycle) filterByExtenders(nodes []fwk.NodeInfo) ([]fwk.NodeInfo, error) {
	return scheduler.RecorderFilterByExtenders(c.ctx, c.scheduler.Extenders, c.pod, nodes, c.diagnosis.NodeToStatus)
}

func (c *cycle) prioritizeNodes(nodes []fwk.NodeInfo) ([]nodeScores, error) {
	return scheduler.RecorderPrioritizeNodes(c.ctx, c.scheduler.Extenders, c.profile, c.state, c.pod, nodes)
}

func (c *cycle) bindByExtender(pod *v1.Pod, node string) (bool, error) {
	return scheduler.RecorderBindByExtender(c.scheduler, c.logger, pod, node)
}
