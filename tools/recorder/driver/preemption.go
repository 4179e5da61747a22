// PostFilter, with every preemption candidate instead of a random sample.

package main

import (
	"fmt"
	"slices"

	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/sets"
	policylisters "k8s.io/client-go/listers/policy/v1"
	fwk "k8s.io/kube-scheduler/framework"
	"k8s.io/kubernetes/pkg/scheduler/framework"
	"k8s.io/kubernetes/pkg/scheduler/framework/plugins/defaultpreemption"
	"k8s.io/kubernetes/pkg/scheduler/framework/preemption"
	frameworkruntime "k8s.io/kubernetes/pkg/scheduler/framework/runtime"
)

const (
	// SelectCandidate breaks ties by map order, so it is repeated to collect the nodes that it can choose.
	candidateDraws = 400
	// The PostFilter message if DynamicResources fails before DefaultPreemption runs.
	stateNotFound = "not found"
)

// preemptionPlugin returns nil if the profile has none.
func preemptionPlugin(profile framework.Framework) *defaultpreemption.DefaultPreemption {
	plugin, _ := frameworkruntime.RecorderPlugin(profile, defaultpreemption.Name).(*defaultpreemption.DefaultPreemption)
	return plugin
}

// sortedPDBLister replaces the map order of an informer.
type sortedPDBLister struct {
	policylisters.PodDisruptionBudgetLister
}

func (l sortedPDBLister) List(selector labels.Selector) ([]*policyv1.PodDisruptionBudget, error) {
	pdbs, err := l.PodDisruptionBudgetLister.List(selector)
	slices.SortFunc(pdbs, compareKeys)
	return pdbs, err
}

func (c *cycle) evaluator() *preemption.Evaluator { return preemptionPlugin(c.profile).Evaluator }

func (c *cycle) postFilter() {
	if hasPlugin(c.profile.ListPlugins().PostFilter, defaultpreemption.Name) {
		c.diagnosis.PostFilterMsg = c.recordPreemption()
	} else if c.profile.HasPostFilterPlugins() {
		c.diagnosis.PostFilterMsg = c.runPostFilterPlugins().Message()
	}
	fitError := framework.FitError{Pod: c.pod, NumAllNodes: len(c.nodes()), Diagnosis: c.diagnosis}
	c.result.setUnschedulable(fitError.Error())
}

func (c *cycle) runPostFilterPlugins() (status *fwk.Status) {
	c.extenders.recordCalls(func() {
		_, status = c.profile.RunPostFilterPlugins(c.ctx, c.state, c.pod, c.diagnosis.NodeToStatus)
	})
	return status
}

// recordPreemption fills in the result's preemption and returns the PostFilter part of the event.
func (c *cycle) recordPreemption() string {
	details := &Preemption{}
	c.result.Preemption = details
	nominatedStatus := c.diagnosis.NodeToStatus.Get(c.pod.Status.NominatedNodeName)
	details.Eligible, _ = c.evaluator().PodEligibleToPreemptOthers(c.ctx, c.pod, nominatedStatus)

	// Errors are ignored here, because the real PostFilter below reports them.
	var candidates []preemptionCandidate
	if details.Eligible {
		var rejected *framework.NodeToStatus
		candidates, rejected, _ = c.dryRunOnAllNodes()
		details.Failed = statusByNode(rejected)
	}
	if c.extenders != nil && len(candidates) > 0 {
		candidates, _ = preemption.RecorderCallExtenders(c.evaluator(), c.logger, c.pod, candidates)
	}

	status := c.runPostFilterPlugins()
	if !status.IsSuccess() || len(candidates) == 0 {
		details.Message = status.Message()
		if status.Code() == fwk.Error && details.Message == stateNotFound {
			details.Failed = nil
		}
		return details.Message
	}
	c.chooseCandidate(details, candidates)
	if status.Message() == "" {
		return ""
	}
	// Since 1.37 the message names the chosen node, which is random among tied candidates.
	return fmt.Sprintf("preemption: found a potential placement for pod on node %v, preempting %d victims",
		details.Nominated, len(details.Candidates[details.Nominated].Pods))
}

func (c *cycle) dryRunOnAllNodes() ([]preemptionCandidate, *framework.NodeToStatus, error) {
	nodes, err := c.diagnosis.NodeToStatus.NodesForStatusCode(c.scheduler.RecorderSnapshot(), fwk.Unschedulable)
	if len(nodes) == 0 {
		return nil, nil, err
	}
	pdbs := must(c.evaluator().PdbLister.List(labels.Everything()))
	return c.evaluator().DryRunPreemption(c.ctx, c.state, c.pod, nodes, pdbs, 0, int32(len(nodes)))
}

func (c *cycle) chooseCandidate(details *Preemption, candidates []preemptionCandidate) {
	details.Candidates = map[string]Victims{}
	for _, candidate := range candidates {
		details.Candidates[candidate.Name()] = newVictims(candidate.Victims())
	}
	chosen := sets.New[string]()
	for range candidateDraws {
		chosen.Insert(c.evaluator().SelectCandidate(c.ctx, candidates).Name())
	}
	details.Chosen = sets.List(chosen)
	details.Nominated = details.Chosen[0]
}

// keepsNomination reports whether PostFilter ended without a result, which leaves an earlier nomination in place.
func (c *cycle) keepsNomination() bool {
	if details := c.result.Preemption; details != nil {
		return !details.Eligible || details.Message == stateNotFound
	}
	return len(c.nodes()) > 0 && c.profile.HasPostFilterPlugins()
}
