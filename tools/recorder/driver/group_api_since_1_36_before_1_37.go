// PodGroups in scheduling.k8s.io/v1alpha2.

package main

import (
	schedulingv1alpha2 "k8s.io/api/scheduling/v1alpha2"
	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/client-go/tools/cache"
)

type podGroup = schedulingv1alpha2.PodGroup

const groupConditionType = schedulingv1alpha2.PodGroupScheduled

func (c *cluster) groupStore() cache.Indexer {
	return c.factory.Scheduling().V1alpha2().PodGroups().Informer().GetIndexer()
}

func (c *cluster) updateGroup(_, after *podGroup) { utilruntime.Must(c.groupStore().Update(after)) }

func defaultGroup(classes priorityClasses, object runtime.Object) {
	group, ok := object.(*podGroup)
	if !ok {
		return
	}
	spec := &group.Spec
	if gateEnabled("WorkloadAwarePreemption") {
		setDefault(&spec.DisruptionMode, schedulingv1alpha2.DisruptionModePod)
		admitGroupPriority(classes, &spec.PriorityClassName, &spec.Priority)
	} else {
		spec.DisruptionMode = nil
		spec.PriorityClassName = ""
		spec.Priority = nil
	}
}
