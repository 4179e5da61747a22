// The new side of what changed in Kubernetes 1.38.

package main

import (
	v1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	schedulingv1beta1 "k8s.io/api/scheduling/v1beta1"
	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	draapi "k8s.io/dynamic-resource-allocation/api"
	fwk "k8s.io/kube-scheduler/framework"
	corevalidation "k8s.io/kubernetes/pkg/apis/core/validation"
	"k8s.io/kubernetes/pkg/scheduler"
	"k8s.io/kubernetes/pkg/scheduler/framework"
)

type (
	preemptionCandidate = fwk.PreemptionCandidate
	compositePodGroup   = schedulingv1beta1.CompositePodGroup
)

var podValidationOptions = corevalidation.GetValidationOptionsFromPodSpecAndMeta

func hasGroupPreemptionPolicy() bool { return true }

// asWatched converts an object to the type that its informer stores.
func asWatched(object runtime.Object) runtime.Object {
	slice, ok := object.(*resourcev1.ResourceSlice)
	if !ok {
		return object
	}
	converted := &draapi.ResourceSlice{}
	utilruntime.Must(draapi.Convert_v1_ResourceSlice_To_api_ResourceSlice(slice, converted, nil))
	return converted
}

func (c *cluster) algorithm() *scheduler.SchedulingAlgorithm { return c.scheduler.RecorderAlgorithm() }

func (c *cluster) nominatedPods(node string) []fwk.PodInfo {
	return c.scheduler.SchedulingQueue.NominatedPodsForNode(c.logger, node)
}

// withEqualRanks ranks nodes as every cycle outside group preemption does.
func withEqualRanks(nodes []fwk.NodeInfo) []framework.NodeWithRank {
	var ranked []framework.NodeWithRank
	for _, node := range nodes {
		ranked = append(ranked, framework.NodeWithRank{NodeInfo: node})
	}
	return ranked
}

func (c *cycle) filterByExtenders(nodes []fwk.NodeInfo) ([]fwk.NodeInfo, error) {
	ranked, err := scheduler.RecorderFilterByExtenders(c.ctx, c.profile.Extenders(), c.pod, withEqualRanks(nodes), c.diagnosis.NodeToStatus)
	var passed []fwk.NodeInfo
	for _, node := range ranked {
		passed = append(passed, node.NodeInfo)
	}
	return passed, err
}

func (c *cycle) prioritizeNodes(nodes []fwk.NodeInfo) ([]nodeScores, error) {
	return scheduler.RecorderPrioritizeNodes(c.ctx, c.profile, c.state, c.pod, withEqualRanks(nodes))
}

func (c *cycle) bindByExtender(pod *v1.Pod, node string) (bool, error) {
	return scheduler.RecorderBindByExtender(c.scheduler, c.logger, c.profile, pod, node)
}
