// Scenarios with pod groups: the real queue and scheduling loop, with API writes applied between cycles.

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	clienttesting "k8s.io/client-go/testing"
	fwk "k8s.io/kube-scheduler/framework"
	"k8s.io/kubernetes/pkg/scheduler"
	"k8s.io/kubernetes/pkg/scheduler/framework"
	"k8s.io/kubernetes/pkg/scheduler/framework/preemption"
)

const (
	maxGroupCycles        = 400
	endlessBackoffSeconds = 360_000
)

// groupKeyOf returns the key of a pod's PodGroup, or "".
func groupKeyOf(pod *v1.Pod) string {
	if group := pod.Spec.SchedulingGroup; group != nil && group.PodGroupName != nil {
		return pod.Namespace + "/" + *group.PodGroupName
	}
	return ""
}

func involvesGroup[T runtime.Object](object T) bool {
	if pod, ok := any(object).(*v1.Pod); ok {
		return groupKeyOf(pod) != ""
	}
	return slices.Contains([]string{"PodGroup", "CompositePodGroup", "Workload"}, kindOf(object))
}

// prepareGroups returns nil for a scenario without groups. Otherwise it turns off retries after a backoff.
func prepareGroups(config *configuration, objects []runtime.Object, pods []*v1.Pod) groupRunner {
	hasGroups := slices.ContainsFunc(objects, involvesGroup) || slices.ContainsFunc(pods, involvesGroup)
	if !hasGroups || !gateEnabled("GenericWorkload") {
		return nil
	}
	config.PodInitialBackoffSeconds = endlessBackoffSeconds
	config.PodMaxBackoffSeconds = endlessBackoffSeconds
	utilruntime.Must(setGates(map[string]bool{"SchedulerPopFromBackoffQ": false}))
	return runGroups
}

type groupRun struct {
	*cluster
	pending         []pendingPod
	expected        *Expected
	retried         sets.Set[string]
	resourceVersion int

	mutex   sync.Mutex // guards current while a cycle runs
	current *groupCycle
}

// groupCycle collects the effects of one cycle, by pod or group key.
type groupCycle struct {
	number     int
	trace      *scheduler.RecorderTrace
	bindings   map[string]string
	failures   map[string]podFailure
	podPatches map[string][]byte
	conditions map[string]*GroupCondition
	victims    sets.Set[string]
}

type podFailure struct {
	message       string
	isError       bool
	fitError      *framework.FitError
	nominatedNode string
}

// The queue exposes the number of active groups only in its summary.
var emptyActiveQueue = regexp.MustCompile(`activeQ:0\b`)

func (g *groupRun) isIdle() bool {
	_, summary := g.scheduler.SchedulingQueue.PendingPods()
	return emptyActiveQueue.MatchString(summary)
}

func runGroups(c *cluster, pending []pendingPod, expected *Expected) error {
	g := &groupRun{cluster: c, pending: pending, expected: expected, retried: sets.New[string](), resourceVersion: 1000}
	g.startCycle(0)
	g.client.PrependReactor("*", "pods", g.onPodRequest)
	g.client.PrependReactor("patch", "podgroups", g.onGroupPatch)
	g.observeFailures()
	for _, entry := range pending {
		g.storePod(entry.pod)
		scheduler.RecorderAddPod(g.scheduler, entry.pod)
	}
	for number := 1; !g.isIdle(); number++ {
		if number > maxGroupCycles {
			return fmt.Errorf("the queue is not idle after %d cycles", maxGroupCycles)
		}
		g.startCycle(number)
		var err error
		g.syncClaimsAfter(func() { err = g.scheduleOne() })
		if err != nil {
			return err
		}
		g.reportCycle()
		g.applyPodWrites()
		g.applyConditions()
		g.removeVictims()
	}
	g.reportGated()
	return nil
}

func (g *groupRun) startCycle(number int) {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	g.current = &groupCycle{
		number:     number,
		trace:      scheduler.RecorderStartTrace(),
		bindings:   map[string]string{},
		failures:   map[string]podFailure{},
		podPatches: map[string][]byte{},
		conditions: map[string]*GroupCondition{},
		victims:    sets.New[string](),
	}
	preemption.RecorderVictims = nil
}

func (g *groupRun) scheduleOne() error {
	var hasReturned atomic.Bool
	go func() {
		g.scheduler.ScheduleOne(g.ctx)
		hasReturned.Store(true)
	}()
	if err := waitFor("a group cycle", func() bool { return hasReturned.Load() && g.areAssumedPodsBound() }); err != nil {
		return err
	}
	// A binding goroutine still updates the queue after its API call.
	if err := waitFor("bindings", func() bool { return runningBindings() == 0 }); err != nil {
		return err
	}
	// Victims that are already terminating get no delete request.
	for _, victim := range preemption.RecorderVictims {
		g.current.victims.Insert(keyOf(victim))
	}
	return nil
}

func (g *groupRun) areAssumedPodsBound() bool {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	unbound := g.scheduler.Cache.Dump().AssumedPods
	for key := range g.current.bindings {
		unbound.Delete(string(g.storedPod(key).UID))
	}
	return len(unbound) == 0
}

func (g *groupRun) observeFailures() {
	handleFailure := g.scheduler.FailureHandler
	g.scheduler.FailureHandler = func(
		ctx context.Context, profile framework.Framework, info *framework.QueuedPodInfo,
		status *fwk.Status, nomination *fwk.NominatingInfo, start time.Time,
	) {
		key := keyOf(info.Pod)
		failure := podFailure{message: status.Message(), isError: !status.IsRejected(), fitError: asFitError(status.AsError())}
		if nomination != nil {
			failure.nominatedNode = nomination.NominatedNodeName
		}
		handleFailure(ctx, profile, info, status, nomination, start)

		g.mutex.Lock()
		defer g.mutex.Unlock()
		if message, ok := g.current.trace.EventMessages.Load(key); ok {
			failure.message = message.(string)
		}
		g.current.failures[key] = failure
	}
}

func (g *groupRun) onPodRequest(action clienttesting.Action) (bool, runtime.Object, error) {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	prefix := action.GetNamespace() + "/"
	switch request := action.(type) {
	case clienttesting.CreateAction:
		if binding, ok := request.GetObject().(*v1.Binding); ok {
			g.current.bindings[prefix+binding.Name] = binding.Target.Name
			return true, binding, nil
		}
	case clienttesting.DeleteAction:
		g.current.victims.Insert(prefix + request.GetName())
	case clienttesting.PatchAction:
		g.current.podPatches[prefix+request.GetName()] = request.GetPatch()
	}
	return false, nil, nil
}

func (g *groupRun) storedGroup(key string) *podGroup {
	object, _, _ := g.groupStore().GetByKey(key)
	return object.(*podGroup)
}

func (g *groupRun) onGroupPatch(action clienttesting.Action) (bool, runtime.Object, error) {
	request := action.(clienttesting.PatchAction)
	var changes podGroup
	utilruntime.Must(json.Unmarshal(request.GetPatch(), &changes))
	if meta.FindStatusCondition(changes.Status.Conditions, groupConditionType) != nil {
		key := action.GetNamespace() + "/" + request.GetName()
		patched := applyStrategicPatch(g.storedGroup(key), request.GetPatch())
		condition := meta.FindStatusCondition(patched.Status.Conditions, groupConditionType)
		g.mutex.Lock()
		defer g.mutex.Unlock()
		g.current.conditions[key] = &GroupCondition{condition.Type, string(condition.Status), condition.Reason, condition.Message}
	}
	return true, &podGroup{}, nil
}

func (g *groupRun) nextResourceVersion() string {
	g.resourceVersion++
	return strconv.Itoa(g.resourceVersion)
}

// applyPodWrites delivers the cycle's bindings and nominations, as the pod informer would.
func (g *groupRun) applyPodWrites() {
	for _, entry := range g.pending {
		key := keyOf(entry.pod)
		before := g.storedPod(key)
		if before == nil {
			continue
		}
		after := before.DeepCopy()
		if node, ok := g.current.bindings[key]; ok {
			after.Spec.NodeName = node
			after.Status.NominatedNodeName = ""
		} else if node, ok := patchedNomination(g.current.podPatches[key]); ok {
			after.Status.NominatedNodeName = node
		} else {
			continue
		}
		after.ResourceVersion = g.nextResourceVersion()
		g.storePod(after)
		scheduler.RecorderUpdatePod(g.scheduler, before, after)
	}
}

func patchedNomination(patch []byte) (node string, isPatched bool) {
	var changes struct{ Status map[string]any }
	if patch != nil {
		utilruntime.Must(json.Unmarshal(patch, &changes))
	}
	value, isPatched := changes.Status["nominatedNodeName"]
	node, _ = value.(string) // null clears the nomination
	return node, isPatched
}

func (g *groupRun) applyConditions() {
	for key, condition := range g.current.conditions {
		before := g.storedGroup(key)
		after := before.DeepCopy()
		after.ResourceVersion = g.nextResourceVersion()
		meta.SetStatusCondition(&after.Status.Conditions, metav1.Condition{
			Type:    condition.Type,
			Status:  metav1.ConditionStatus(condition.Status),
			Reason:  condition.Reason,
			Message: condition.Message,
		})
		g.updateGroup(before, after)
	}
}

// removeVictims deletes the victims at once and gives each preemptor one more cycle.
func (g *groupRun) removeVictims() {
	if len(g.current.victims) == 0 {
		return
	}
	for _, key := range sets.List(g.current.victims) {
		if victim := g.storedPod(key); victim != nil {
			g.dropPod(victim)
			scheduler.RecorderDeletePod(g.scheduler, victim)
		}
	}
	preemptors := map[string]*v1.Pod{}
	for key := range g.current.failures {
		if !g.retried.Has(key) {
			g.retried.Insert(key)
			preemptors[key] = g.storedPod(key)
		}
	}
	g.scheduler.SchedulingQueue.Activate(g.logger, preemptors)
}
