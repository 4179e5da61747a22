// PodGroups in scheduling.k8s.io/v1beta1, and CompositePodGroups.

package main

import (
	"encoding/json"

	v1 "k8s.io/api/core/v1"
	schedulingv1beta1 "k8s.io/api/scheduling/v1beta1"
	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/client-go/tools/cache"
	"k8s.io/kubernetes/pkg/scheduler"
)

type podGroup = schedulingv1beta1.PodGroup

const groupConditionType = schedulingv1beta1.PodGroupInitiallyScheduled

func (c *cluster) groupStore() cache.Indexer {
	return c.factory.Scheduling().V1beta1().PodGroups().Informer().GetIndexer()
}

func (c *cluster) updateGroup(before, after *podGroup) {
	utilruntime.Must(c.groupStore().Update(after))
	scheduler.RecorderUpdatePodGroup(c.scheduler, before, after)
}

func defaultGroup(classes priorityClasses, object runtime.Object) {
	switch group := object.(type) {
	case *podGroup:
		spec := &group.Spec
		defaultGroupPolicy(&spec.PreemptionPolicy, admitGroupPriority(classes, &spec.PriorityClassName, &spec.Priority))
		defaultDisruptionMode(&spec.DisruptionMode)
		if !gateEnabled("CompositePodGroup") {
			spec.ParentCompositePodGroupName = nil
		}
	case *compositePodGroup:
		spec := &group.Spec
		defaultGroupPolicy(&spec.PreemptionPolicy, admitGroupPriority(classes, &spec.PriorityClassName, &spec.Priority))
		defaultDisruptionMode(&spec.DisruptionMode)
	}
}

func defaultGroupPolicy[T ~string](policy **T, classPolicy v1.PreemptionPolicy) {
	if hasGroupPreemptionPolicy() {
		setDefault(policy, T(classPolicy))
	} else {
		*policy = nil
	}
}

// defaultDisruptionMode uses JSON, because each kind and API version has its own Go type for this value.
func defaultDisruptionMode[T any](mode **T) {
	if *mode == nil {
		utilruntime.Must(json.Unmarshal([]byte(`{"single":{}}`), mode))
	}
}
