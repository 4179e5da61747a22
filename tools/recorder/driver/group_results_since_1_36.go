// Conversion of group cycles to the golden format.

package main

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/kubernetes/pkg/scheduler"
)

func (g *groupRun) reportCycle() {
	groups := g.current.groups()
	g.expected.Groups = append(g.expected.Groups, groups...)
	if len(groups) > 0 {
		g.expected.Order = append(g.expected.Order, "group "+groups[0].Group)
	} else {
		for _, key := range sets.List(sets.KeySet(g.current.bindings).Union(sets.KeySet(g.current.failures))) {
			g.expected.Order = append(g.expected.Order, "pod "+key)
		}
	}
	// A pod's last cycle replaces its earlier results, except for the victims.
	for _, entry := range g.pending {
		result := Result{Pod: entry.result.Pod, Victims: entry.result.Victims}
		if node, ok := g.current.bindings[result.Pod]; ok {
			result.setScheduled(node)
		} else if failure, ok := g.current.failures[result.Pod]; ok {
			failure.describe(&result)
			if len(groups) == 0 && len(g.current.victims) > 0 {
				result.Victims = sets.List(g.current.victims)
			}
		} else {
			continue
		}
		*entry.result = result
	}
}

// groups returns the root group first. Only the root has victims and placements.
func (c *groupCycle) groups() []*Group {
	var groups []*Group
	for _, traced := range c.trace.Groups {
		groups = append(groups, c.describeGroup(traced))
	}
	if len(groups) > 0 {
		root := groups[0]
		root.Victims = sets.List(c.victims)
		for _, placement := range c.trace.Placements[c.trace.Groups[0].ID] {
			if placement.Name != "" {
				root.Placements = append(root.Placements, Placement(*placement))
			}
		}
	}
	return groups
}

func (c *groupCycle) describeGroup(traced scheduler.RecorderGroup) *Group {
	group := &Group{
		Group:      traced.ID.Key,
		Kind:       traced.ID.Kind,
		Root:       traced.Root,
		Cycle:      c.number,
		Outcome:    traced.Outcome,
		Message:    traced.Message,
		Placement:  traced.Placement,
		Order:      traced.Pods,
		Preemption: c.trace.PreemptionMessage,
		Pods:       map[string]*string{},
		Nominated:  map[string]string{},
	}
	if group.Kind == "" {
		group.Condition = c.conditions[group.Group]
	}
	for _, key := range traced.Pods {
		group.Pods[key] = nil
		if node, ok := c.bindings[key]; ok {
			group.Pods[key] = &node
		}
		if node := c.failures[key].nominatedNode; node != "" {
			group.Nominated[key] = node
		}
	}
	return group
}

func (f podFailure) describe(result *Result) {
	if f.isError {
		result.setError(errors.New(f.message))
	} else {
		result.setUnschedulable(f.message)
	}
	result.Nominated = f.nominatedNode
	if f.fitError == nil || f.fitError.Diagnosis.NodeToStatus == nil {
		return
	}
	diagnosis := f.fitError.Diagnosis
	result.Failed = statusByNode(diagnosis.NodeToStatus)
	if absent := diagnosis.NodeToStatus.AbsentNodesStatus(); diagnosis.PreFilterMsg != "" {
		result.PreFilter = newStatus(absent)
	} else if strings.HasPrefix(absent.Message(), excludedNodesReason) {
		result.Absent = newStatus(absent)
	}
}

// reportGated describes the pods and groups that never had a cycle.
func (g *groupRun) reportGated() {
	var groupKeys []string
	messageByGroup := map[string]string{}
	for _, entry := range g.pending {
		if entry.result.Outcome != "" {
			continue
		}
		entry.result.setGated(g.gateMessage(entry.pod))
		if key := groupKeyOf(entry.pod); key != "" {
			groupKeys = append(groupKeys, key)
			messageByGroup[key] = cmp.Or(messageByGroup[key], entry.result.Gated)
		}
	}
	for _, key := range groupKeys {
		group := &Group{Group: key, Outcome: "Gated", Message: messageByGroup[key], Pods: map[string]*string{}}
		for _, entry := range g.pending {
			if groupKeyOf(entry.pod) != key {
				continue
			}
			group.Pods[keyOf(entry.pod)] = nil
			if entry.result.Outcome == "Gated" { // one gated pod holds back its whole group
				entry.result.Gated = cmp.Or(entry.result.Gated, group.Message)
			}
		}
		if !slices.ContainsFunc(g.expected.Groups, func(reported *Group) bool { return reported.Group == key }) {
			g.expected.Groups = append(g.expected.Groups, group)
		}
	}
}
