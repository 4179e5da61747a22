// Results of a cycle that schedules a tree of groups.

package scheduler

import (
	"cmp"
	"slices"

	fwk "k8s.io/kube-scheduler/framework"
	"k8s.io/kubernetes/pkg/scheduler/framework"
)

func recorderID(group *framework.PodGroupInfo) RecorderGroupID {
	id := RecorderGroupID{Key: group.GetNamespace() + "/" + group.GetName()}
	if group.GetType() == fwk.CompositePodGroupKeyType {
		id.Kind = "CompositePodGroup"
	}
	return id
}

// recorderSortChildren replaces the map order of a composite group's children.
func recorderSortChildren(group *framework.PodGroupInfo) {
	children := recorderChildren(group)
	slices.SortStableFunc(children, func(a, b *framework.PodGroupInfo) int {
		return cmp.Or(cmp.Compare(b.GetType(), a.GetType()), cmp.Compare(a.GetName(), b.GetName()))
	})
	for _, child := range children {
		recorderSortChildren(child)
	}
}

// recorderTree lists the root, then the other composite groups by name, then the PodGroups by name.
func recorderTree(root *framework.PodGroupInfo) []*framework.PodGroupInfo {
	groups := []*framework.PodGroupInfo{root}
	for i := 0; i < len(groups); i++ {
		groups = append(groups, recorderChildren(groups[i])...)
	}
	slices.SortStableFunc(groups[1:], func(a, b *framework.PodGroupInfo) int {
		return cmp.Or(cmp.Compare(recorderID(b).Kind, recorderID(a).Kind), cmp.Compare(a.GetName(), b.GetName()))
	})
	return groups
}

func (t *RecorderTrace) addGroup(root *framework.QueuedPodGroupInfo, group *framework.PodGroupInfo, outcome, message string) {
	traced := RecorderGroup{ID: recorderID(group), Outcome: outcome, Message: message}
	if group != root.PodGroupInfo {
		traced.Root = recorderID(root.PodGroupInfo).Key
	} else if outcome == "Scheduled" {
		traced.Placement = t.bestPlacements[traced.ID]
	}
	if traced.ID.Kind == "" {
		traced.Pods = recorderPodKeys(recorderPods(root, recorderKey(group)))
	}
	t.Groups = append(t.Groups, traced)
}

func (t *RecorderTrace) onError(root *framework.QueuedPodGroupInfo, err error) {
	for _, group := range recorderTree(root.PodGroupInfo) {
		t.addGroup(root, group, "Error", err.Error())
	}
}

func (t *RecorderTrace) onResults(root *framework.QueuedPodGroupInfo, results map[fwk.EntityKey]*recorderResult) {
	for _, group := range recorderTree(root.PodGroupInfo) {
		if result := results[recorderKey(group)]; result != nil {
			t.addGroup(root, group, recorderOutcome(result.status, result.waitingOnPreemption), result.status.Message())
		} else {
			t.addGroup(root, group, "Error", "no result")
		}
	}
}
