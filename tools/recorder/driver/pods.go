// Scenarios that list pods to schedule, either independently or in sequence.

package main

import (
	"errors"
	"slices"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/kubernetes/pkg/scheduler"
)

func runPods(scenario *Scenario, extenders *extenderServer) (*Expected, error) {
	config, err := configure(scenario, gatesOffForCycles)
	if err != nil {
		return nil, err
	}
	objects, err := decodeAll[runtime.Object](scenario.Objects, decodeStored)
	if err != nil {
		return nil, err
	}
	pods, err := decodeAll[*v1.Pod](scenario.Pods, decodeStored)
	if err != nil {
		return nil, err
	}
	objects = slices.DeleteFunc(objects, isFinishedPod)
	classes := admitCluster(objects)
	runGroups := prepareGroups(config, objects, pods)
	c, err := startCluster(objects, config)
	if err != nil {
		return nil, err
	}
	defer c.stop()
	c.extenders = extenders

	expected := &Expected{}
	var pending []pendingPod
	for _, pod := range pods {
		result := c.createPod(classes, pod)
		expected.Results = append(expected.Results, result)
		if result.Outcome == "" {
			pending = append(pending, pendingPod{pod, result})
		}
	}
	if runGroups != nil {
		return expected, runGroups(c, pending, expected)
	}
	c.scheduleInOrder(scenario, pending)
	return expected, nil
}

type pendingPod struct {
	pod    *v1.Pod
	result *Result
}

type groupRunner func(*cluster, []pendingPod, *Expected) error

// createPod admits a pod. The result has an outcome only if the pod never reaches the queue.
func (c *cluster) createPod(classes priorityClasses, pod *v1.Pod) *Result {
	result := &Result{Pod: keyOf(pod)}
	if fieldErrors := validatePod(pod); len(fieldErrors) > 0 {
		result.Outcome = "Invalid"
		result.Error = fieldErrors.ToAggregate().Error()
		for _, fieldError := range fieldErrors {
			result.FieldErrors = append(result.FieldErrors, fieldError.Error())
		}
	} else if c.profileOf(pod) == nil {
		result.Outcome = "NoProfile"
	}
	admitPod(classes, pod)
	return result
}

func (c *cluster) scheduleInOrder(scenario *Scenario, pending []pendingPod) {
	if scenario.Simulate || scenario.Native {
		// Nominations count from the start, not only from a pod's own cycle.
		for _, entry := range pending {
			c.storePod(entry.pod)
			c.enqueue(entry.pod)
		}
	}
	for _, entry := range pending {
		switch message := c.gateMessage(entry.pod); {
		case message != "":
			entry.result.setGated(message)
		case scenario.Native:
			c.scheduleNatively(entry.pod, entry.result)
		case scenario.Simulate:
			c.scheduleAndBind(entry.pod, entry.result)
		default:
			c.evaluateAlone(entry.pod, entry.result)
		}
	}
}

// gateMessage returns the first rejection by a PreEnqueue plugin, or "".
func (c *cluster) gateMessage(pod *v1.Pod) string {
	for _, plugin := range c.profileOf(pod).PreEnqueuePlugins() {
		if status := plugin.PreEnqueue(c.ctx, pod); !status.IsSuccess() {
			return status.Message()
		}
	}
	return ""
}

func (c *cluster) evaluateAlone(pod *v1.Pod, result *Result) {
	c.storePod(pod)
	defer c.dropPod(pod)
	// PostFilter may deallocate ResourceClaims, which must not affect the next pod.
	c.discardClaimWrites.Store(true)
	defer c.discardClaimWrites.Store(false)
	c.newCycle(pod, result).evaluate()
}

// scheduleNatively uses the scheduler's own sampling, node order and tie-break.
func (c *cluster) scheduleNatively(pod *v1.Pod, result *Result) {
	attempt := c.newCycle(pod, result)
	decision, err := attempt.schedulePod()
	switch {
	case asFitError(err) != nil || errors.Is(err, scheduler.ErrNoNodesAvailable):
		result.setUnschedulable(err.Error())
	case err != nil:
		result.setError(err)
	default:
		result.setScheduled(decision.SuggestedHost)
		result.Evaluated = decision.EvaluatedNodes
		result.FeasibleCount = decision.FeasibleNodes
		attempt.bind()
		c.dequeue(pod)
	}
}

func (c *cluster) scheduleAndBind(pod *v1.Pod, result *Result) {
	attempt := c.newCycle(pod, result)
	c.syncClaimsAfter(attempt.evaluate)
	switch {
	case result.Outcome == "Scheduled":
		if attempt.bind() {
			c.dequeue(pod)
		}
	case result.Outcome == "Error":
		c.dequeue(pod)
	case result.Preemption != nil && result.Preemption.Nominated != "":
		c.preemptAndRetry(pod, result)
	case attempt.keepsNomination():
		c.requeue(pod, pod.Status.NominatedNodeName)
	default:
		c.requeue(pod, "")
	}
}

func (c *cluster) nominate(pod *v1.Pod, node string) *v1.Pod {
	nominated := pod.DeepCopy()
	nominated.Status.NominatedNodeName = node
	c.storePod(nominated)
	return nominated
}

func (c *cluster) requeue(pod *v1.Pod, nominatedNode string) {
	c.dequeue(pod)
	c.enqueue(c.nominate(pod, nominatedNode))
}

// preemptAndRetry removes the victims at once and runs a second cycle. The result keeps the first cycle's details.
func (c *cluster) preemptAndRetry(pod *v1.Pod, result *Result) {
	node := result.Preemption.Nominated
	result.Victims = result.Preemption.Candidates[node].Pods
	for _, key := range result.Victims {
		if victim := c.storedPod(key); victim != nil { // an extender may name a victim twice
			utilruntime.Must(c.scheduler.Cache.RemovePod(c.logger, victim))
			c.dropPod(victim)
		}
	}
	for _, info := range c.nominatedPods(node) {
		if rival := info.GetPod(); *rival.Spec.Priority < *pod.Spec.Priority {
			c.requeue(rival, "")
		}
	}
	retry := c.newCycle(c.nominate(pod, node), &Result{})
	c.syncClaimsAfter(retry.evaluate)
	c.dequeue(pod)
	if retry.result.Outcome != "Scheduled" {
		c.enqueue(retry.pod)
	} else if retry.bind() {
		result.Selected = retry.result.Selected
	}
}
