// The trace of a group cycle. This file is built into upstream's package and called from ../patches.toml.
//
// The hooks only observe, except that they replace the random order and tie-break of placements by name order.

package scheduler

import (
	"cmp"
	"slices"
	"sync"

	fwk "k8s.io/kube-scheduler/framework"
	"k8s.io/kubernetes/pkg/scheduler/framework"
)

// RecorderGroupID identifies a group. Kind is empty for a PodGroup.
type RecorderGroupID struct{ Kind, Key string }

// RecorderGroup is the result for one group.
type RecorderGroup struct {
	ID        RecorderGroupID
	Root      string
	Outcome   string
	Message   string
	Placement string
	Pods      []string
}

// RecorderPlacement is the result for one topology domain.
type RecorderPlacement struct {
	Name     string
	Feasible bool
	Message  string
	Scores   map[string]int64
	Total    *int64
}

// RecorderTrace is what one cycle did.
type RecorderTrace struct {
	Groups            []RecorderGroup
	Placements        map[RecorderGroupID][]*RecorderPlacement
	PreemptionMessage string
	EventMessages     sync.Map // untruncated FailedScheduling messages by pod key

	bestPlacements map[RecorderGroupID]string
	isPreempting   bool // preemption reruns the algorithm, and those trials are not recorded
}

var recorderTrace *RecorderTrace

func init() { RecorderStartTrace() }

// RecorderStartTrace returns the trace that the next cycle fills in.
func RecorderStartTrace() *RecorderTrace {
	recorderTrace = &RecorderTrace{
		Placements:     map[RecorderGroupID][]*RecorderPlacement{},
		bestPlacements: map[RecorderGroupID]string{},
	}
	return recorderTrace
}

func recorderSortPlacements(placements []*fwk.Placement) {
	slices.SortStableFunc(placements, func(a, b *fwk.Placement) int { return cmp.Compare(a.Name, b.Name) })
}

// recorderTieBreak is highest for the first placement by name.
func recorderTieBreak(scores []fwk.PlacementPluginScores, index int) int {
	laterNames := 0
	for _, other := range scores {
		if other.Placement.Name > scores[index].Placement.Name {
			laterNames++
		}
	}
	return laterNames
}

func recorderPodKeys(pods []*framework.QueuedPodInfo) []string {
	var keys []string
	for _, info := range pods {
		keys = append(keys, info.Pod.Namespace+"/"+info.Pod.Name)
	}
	return keys
}

func recorderOutcome(status *fwk.Status, isWaiting bool) string {
	switch {
	case status.IsSuccess():
		return "Scheduled"
	case !status.IsRejected():
		return "Error"
	case isWaiting:
		return "WaitingForPreemption"
	default:
		return "Unschedulable"
	}
}

func (t *RecorderTrace) onPreemptionEnd(status *fwk.Status) {
	t.isPreempting = false
	t.PreemptionMessage = status.Message()
}

func (t *RecorderTrace) onPlacement(id RecorderGroupID, name string, status *fwk.Status, isWaiting bool) {
	if !t.isPreempting {
		placement := &RecorderPlacement{Name: name, Feasible: status.IsSuccess() || isWaiting, Message: status.Message()}
		t.Placements[id] = append(t.Placements[id], placement)
	}
}

func (t *RecorderTrace) onScores(id RecorderGroupID, scores fwk.PlacementPluginScores) {
	for _, placement := range t.Placements[id] {
		if !t.isPreempting && placement.Name == scores.Placement.Name {
			placement.Total = &scores.TotalScore
			placement.Scores = map[string]int64{}
			for _, plugin := range scores.Scores {
				placement.Scores[plugin.Name] = plugin.Score
			}
		}
	}
}

func (t *RecorderTrace) onBestPlacement(id RecorderGroupID, placement *fwk.Placement) {
	if !t.isPreempting && placement != nil {
		t.bestPlacements[id] = placement.Name
	}
}
