// Results of a cycle that schedules a single PodGroup.

package scheduler

import (
	fwk "k8s.io/kube-scheduler/framework"
	"k8s.io/kubernetes/pkg/scheduler/framework"
)

func recorderID(group *framework.QueuedPodGroupInfo) RecorderGroupID {
	return RecorderGroupID{Key: group.Namespace + "/" + group.Name}
}

func (t *RecorderTrace) onError(group *framework.QueuedPodGroupInfo, err error) {
	if err != nil {
		t.onResult(group, podGroupAlgorithmResult{status: fwk.AsStatus(err)})
	}
}

func (t *RecorderTrace) onResult(group *framework.QueuedPodGroupInfo, result podGroupAlgorithmResult) {
	traced := RecorderGroup{
		ID:      recorderID(group),
		Outcome: recorderOutcome(result.status, result.waitingOnPreemption),
		Message: result.status.Message(),
		Pods:    recorderPodKeys(group.QueuedPodInfos),
	}
	if result.status.IsSuccess() || result.waitingOnPreemption {
		traced.Placement = t.bestPlacements[traced.ID]
		for _, placement := range t.Placements[traced.ID] {
			if traced.Placement == "" && placement.Feasible { // a single feasible placement is not scored
				traced.Placement = placement.Name
			}
		}
	}
	t.Groups = append(t.Groups, traced)
}
