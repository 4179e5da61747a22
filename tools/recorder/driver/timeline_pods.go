// The pod lifecycle in a timeline: binding, graceful deletion and replacement.

package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/utils/ptr"
)

// podExit is the time at which the kubelet removes a terminating pod.
type podExit struct {
	at  float64
	key string
	uid types.UID
}

func (s *apiServer) pod(key string) *v1.Pod {
	pod, _ := s.objects[objectID{"Pod", key}].(*v1.Pod)
	return pod
}

func (s *apiServer) createPod(pod *v1.Pod) {
	key := keyOf(pod)
	s.nameUses[key]++
	if s.nameUses[key] > 1 {
		pod.UID = types.UID(fmt.Sprintf("%s#%d", key, s.nameUses[key]))
	}
	s.store(pod)
}

func (s *apiServer) onPodRequest(action clienttesting.Action) (runtime.Object, error) {
	var name string
	switch request := action.(type) {
	case clienttesting.CreateAction:
		name = metadataOf(request.GetObject()).GetName()
	case interface{ GetName() string }:
		name = request.GetName()
	}
	pod := s.pod(action.GetNamespace() + "/" + name)
	if pod == nil {
		return nil, notFound(action, name)
	}
	switch request := action.(type) {
	case clienttesting.CreateAction:
		if binding, ok := request.GetObject().(*v1.Binding); ok {
			return binding, s.bindPod(pod, binding.Target.Name)
		}
	case clienttesting.PatchAction:
		return s.patchPod(pod, request.GetPatch()), nil
	case clienttesting.DeleteAction:
		s.deletePod(pod, nil)
		return nil, nil
	}
	return nil, unexpectedRequest(action)
}

func (s *apiServer) bindPod(pod *v1.Pod, node string) error {
	if s.failingBindings.Has(keyOf(pod)) {
		s.failingBindings.Delete(keyOf(pod))
		return errors.New("etcdserver: request timed out")
	}
	if pod.Spec.NodeName != "" || pod.DeletionTimestamp != nil {
		return apierrors.NewConflict(v1.Resource("pods/binding"), pod.Name, fmt.Errorf("pod %s is already assigned", pod.Name))
	}
	bound := pod.DeepCopy()
	bound.Spec.NodeName = node
	if bindingClearsNomination {
		bound.Status.NominatedNodeName = ""
	}
	s.store(bound)

	// The kubelet starts the pod at once.
	running := bound.DeepCopy()
	running.Status.Phase = v1.PodRunning
	running.Status.StartTime = s.clock.timestampIn(0)
	running.Status.Conditions = append(
		slices.DeleteFunc(running.Status.Conditions, func(condition v1.PodCondition) bool { return condition.Type == v1.PodScheduled }),
		v1.PodCondition{Type: v1.PodScheduled, Status: v1.ConditionTrue},
		v1.PodCondition{Type: v1.PodReady, Status: v1.ConditionTrue},
	)
	s.store(running)
	return nil
}

func applyStrategicPatch[T any](object *T, patch []byte) *T {
	patched := new(T)
	document := must(strategicpatch.StrategicMergePatch(must(json.Marshal(object)), patch, patched))
	utilruntime.Must(json.Unmarshal(document, patched))
	return patched
}

func (s *apiServer) patchPod(pod *v1.Pod, patch []byte) *v1.Pod {
	patched := applyStrategicPatch(pod, patch)
	if node := patched.Status.NominatedNodeName; node != pod.Status.NominatedNodeName {
		s.log.add(&Event{Event: "Nominated", Pod: keyOf(pod), Node: &node, rank: rankNominated})
	}
	if evaluatedGeneration(patched) != evaluatedGeneration(pod) {
		// The scheduler emits no Event for this outcome.
		s.log.add(&Event{Event: "ResizeFits", Pod: keyOf(pod), Node: &patched.Spec.NodeName})
		s.log.openAttempts.Add(-1)
	}
	if !reflect.DeepEqual(patched, pod) {
		s.store(patched)
	}
	return patched
}

// evaluatedGeneration returns the generation whose deferred resize the scheduler accepted, or -1.
func evaluatedGeneration(pod *v1.Pod) int64 {
	for _, condition := range pod.Status.Conditions {
		if condition.Type == "SchedulerEvaluationCompleted" && condition.Status == v1.ConditionTrue {
			return condition.ObservedGeneration
		}
	}
	return -1
}

func (s *apiServer) deletePod(pod *v1.Pod, requestedGrace *int64) {
	grace := ptr.Deref(cmp.Or(requestedGrace, pod.Spec.TerminationGracePeriodSeconds), v1.DefaultTerminationGracePeriodSeconds)
	isFirstRequest := pod.DeletionTimestamp == nil
	if pod.Spec.NodeName == "" || isFinishedPod(pod) || grace <= 0 {
		s.removePod(pod)
	} else if isFirstRequest || grace < ptr.Deref(pod.DeletionGracePeriodSeconds, math.MaxInt64) {
		terminating := pod.DeepCopy()
		terminating.DeletionTimestamp = s.clock.timestampIn(grace)
		terminating.DeletionGracePeriodSeconds = &grace
		s.store(terminating)
		s.scheduleExit(pod, s.clock.seconds+min(float64(grace), ptr.Deref(s.world.ExitAfter, math.Inf(1))))
	}
	isReplacedAtOnce := !slices.Contains([]string{"", "StatefulSet", "DaemonSet", "Node"}, controllerKind(pod))
	if s.world.Replace && isFirstRequest && isReplacedAtOnce {
		s.replacePod(pod, s.nextReplacementName(pod))
	}
}

func controllerKind(pod *v1.Pod) string {
	return ptr.Deref(metav1.GetControllerOf(pod), metav1.OwnerReference{}).Kind
}

func (s *apiServer) scheduleExit(pod *v1.Pod, at float64) {
	s.exits = append(s.exits, podExit{at, keyOf(pod), pod.UID})
	slices.SortStableFunc(s.exits, func(a, b podExit) int { return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.key, b.key)) })
}

// finishNextExit handles one exit and reports whether any was due.
func (s *apiServer) finishNextExit() bool {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if len(s.exits) == 0 || s.exits[0].at > s.clock.seconds {
		return false
	}
	exit := s.exits[0]
	s.exits = s.exits[1:]
	if pod := s.pod(exit.key); pod != nil && pod.UID == exit.uid {
		s.log.add(&Event{Event: "Gone", Pod: exit.key})
		s.removePod(pod)
	}
	return true
}

func (s *apiServer) removePod(pod *v1.Pod) {
	s.remove(idOf(pod))
	s.log.forgetPod(keyOf(pod))
	if s.world.Replace && controllerKind(pod) == "StatefulSet" {
		s.replacePod(pod, pod.Name)
	}
}

// nextReplacementName returns web-r1 for web, and web-r2 for web-r1.
func (s *apiServer) nextReplacementName(pod *v1.Pod) string {
	original := pod.Name
	if end := strings.LastIndex(original, "-r"); end > 0 && s.replacements[pod.Namespace+"/"+original[:end]] > 0 {
		original = original[:end]
	}
	key := pod.Namespace + "/" + original
	s.replacements[key]++
	return fmt.Sprintf("%s-r%d", original, s.replacements[key])
}

func (s *apiServer) replacePod(pod *v1.Pod, name string) {
	replacement := pod.DeepCopy()
	replacement.Name = name
	replacement.UID = types.UID(keyOf(replacement))
	replacement.CreationTimestamp = *s.clock.timestampIn(0)
	replacement.DeletionTimestamp = nil
	replacement.DeletionGracePeriodSeconds = nil
	replacement.Finalizers = nil
	replacement.Spec.NodeName = ""
	replacement.Status = v1.PodStatus{Phase: v1.PodPending}
	s.createPod(replacement)
}
