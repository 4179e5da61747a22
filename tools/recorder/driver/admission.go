// The changes and checks that an API server applies to a new pod.

package main

import (
	"cmp"

	v1 "k8s.io/api/core/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"
	podutil "k8s.io/kubernetes/pkg/api/pod"
	"k8s.io/kubernetes/pkg/apis/core"
	coredefaults "k8s.io/kubernetes/pkg/apis/core/v1"
	corevalidation "k8s.io/kubernetes/pkg/apis/core/validation"
	"k8s.io/utils/ptr"
)

// priorityClasses maps names to PriorityClasses. The empty name maps to the global default.
type priorityClasses map[string]*schedulingv1.PriorityClass

// admitCluster admits a cluster's pods and groups in place and returns its PriorityClasses.
func admitCluster(objects []runtime.Object) priorityClasses {
	classes := priorityClasses{}
	for _, class := range ofType[*schedulingv1.PriorityClass](objects) {
		classes[class.Name] = class
		if class.GlobalDefault && (classes[""] == nil || class.Value < classes[""].Value) {
			classes[""] = class
		}
	}
	classes["system-cluster-critical"] = &schedulingv1.PriorityClass{Value: 2_000_000_000}
	classes["system-node-critical"] = &schedulingv1.PriorityClass{Value: 2_000_001_000}
	for _, object := range objects {
		if pod, ok := object.(*v1.Pod); ok {
			admitPod(classes, pod)
		} else {
			admitGroup(classes, object)
		}
	}
	return classes
}

// resolve treats a missing class as priority 0, because a pod can outlive its class.
func (classes priorityClasses) resolve(name string) (int32, v1.PreemptionPolicy) {
	if class := classes[name]; class != nil {
		return class.Value, ptr.Deref(class.PreemptionPolicy, v1.PreemptLowerPriority)
	}
	return 0, v1.PreemptLowerPriority
}

func setDefault[T any](target **T, value T) {
	if *target == nil {
		*target = &value
	}
}

func admitPod(classes priorityClasses, pod *v1.Pod) {
	defaultPodResources(pod)
	mergeLabelKeys(pod)
	priority, policy := classes.resolve(pod.Spec.PriorityClassName)
	if pod.Spec.Priority != nil && pod.Spec.PriorityClassName == "" {
		policy = v1.PreemptLowerPriority // the pod predates the global default
	}
	setDefault(&pod.Spec.Priority, priority)
	setDefault(&pod.Spec.PreemptionPolicy, policy)
	addDefaultToleration(pod, v1.TaintNodeNotReady)
	addDefaultToleration(pod, v1.TaintNodeUnreachable)
}

func addDefaultToleration(pod *v1.Pod, key string) {
	const effect = v1.TaintEffectNoExecute
	for _, toleration := range pod.Spec.Tolerations {
		if cmp.Or(toleration.Key, key) == key && cmp.Or(toleration.Effect, effect) == effect {
			return
		}
	}
	pod.Spec.Tolerations = append(pod.Spec.Tolerations, v1.Toleration{
		Key: key, Operator: v1.TolerationOpExists, Effect: effect, TolerationSeconds: ptr.To[int64](300),
	})
}

// mergeLabelKeys adds matchLabelKeys and mismatchLabelKeys to their selectors.
func mergeLabelKeys(pod *v1.Pod) {
	merge := func(selector *metav1.LabelSelector, operator metav1.LabelSelectorOperator, keys []string) {
		for _, key := range keys {
			if value, ok := pod.Labels[key]; ok && selector != nil {
				requirement := metav1.LabelSelectorRequirement{Key: key, Operator: operator, Values: []string{value}}
				selector.MatchExpressions = append(selector.MatchExpressions, requirement)
			}
		}
	}
	for _, term := range podAffinityTerms(pod) {
		merge(term.LabelSelector, metav1.LabelSelectorOpIn, term.MatchLabelKeys)
		merge(term.LabelSelector, metav1.LabelSelectorOpNotIn, term.MismatchLabelKeys)
	}
	if gateEnabled("MatchLabelKeysInPodTopologySpread") && gateEnabled("MatchLabelKeysInPodTopologySpreadSelectorMerge") {
		for _, constraint := range pod.Spec.TopologySpreadConstraints {
			merge(constraint.LabelSelector, metav1.LabelSelectorOpIn, constraint.MatchLabelKeys)
		}
	}
}

func podAffinityTerms(pod *v1.Pod) []v1.PodAffinityTerm {
	var terms []v1.PodAffinityTerm
	affinity := ptr.Deref(pod.Spec.Affinity, v1.Affinity{})
	for _, rules := range []*v1.PodAffinity{affinity.PodAffinity, (*v1.PodAffinity)(affinity.PodAntiAffinity)} {
		if rules == nil {
			continue
		}
		terms = append(terms, rules.RequiredDuringSchedulingIgnoredDuringExecution...)
		for _, weighted := range rules.PreferredDuringSchedulingIgnoredDuringExecution {
			terms = append(terms, weighted.PodAffinityTerm)
		}
	}
	return terms
}

func toInternalPod(pod *v1.Pod) *core.Pod {
	internal := &core.Pod{}
	utilruntime.Must(coredefaults.Convert_v1_Pod_To_core_Pod(pod.DeepCopy(), internal, nil))
	return internal
}

func defaultPodResources(pod *v1.Pod) {
	if pod.Spec.Resources == nil {
		return
	}
	internal := toInternalPod(pod)
	defaultResourcesOnCreate(internal)
	defaulted := &v1.Pod{}
	utilruntime.Must(coredefaults.Convert_core_Pod_To_v1_Pod(internal, defaulted, nil))
	pod.Spec.Resources = defaulted.Spec.Resources
}

// validatePod returns the errors of a create request for a pod that has not been admitted yet.
func validatePod(pod *v1.Pod) field.ErrorList {
	pod = pod.DeepCopy()
	mergeLabelKeys(pod)
	internal := toInternalPod(pod)
	internal.Status = core.PodStatus{Phase: core.PodPending}
	internal.ResourceVersion = ""
	podutil.DropDisabledPodFields(internal, nil)
	defaultResourcesOnCreate(internal)
	options := podValidationOptions(&internal.Spec, nil, &internal.ObjectMeta, nil)
	options.ResourceIsPod = true
	return corevalidation.ValidatePodCreate(internal, options)
}
