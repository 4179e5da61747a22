// The golden case format. See kschedctl/conformance/golden/README.md.

package main

import (
	"encoding/json"

	extenderv1 "k8s.io/kube-scheduler/extender/v1"
	fwk "k8s.io/kube-scheduler/framework"
	"k8s.io/kubernetes/pkg/scheduler/framework"
)

// Scenario is the input of a case.
type Scenario struct {
	Name            string
	Config          json.RawMessage
	FeatureGates    map[string]bool
	Objects         []json.RawMessage
	Pods            []json.RawMessage
	Simulate        bool
	Native          bool
	Timeline        []Change
	World           World
	Until           float64
	ExtenderReplies []ExtenderReply
}

// Change is an API request at a point of a timeline.
type Change struct {
	At     float64
	Create json.RawMessage
	Update json.RawMessage
	Patch  *MergePatch
	Delete *ObjectReference
	Grace  *int64
}

// ObjectReference names the target of a Change.
type ObjectReference struct {
	Kind      string
	Namespace string
	Name      string
}

// MergePatch is a JSON merge patch for one object.
type MergePatch struct {
	ObjectReference
	Merge any
}

// World describes how controllers, kubelets and the API server behave during a timeline.
type World struct {
	Replace   bool     // controllers replace deleted pods
	ExitAfter *float64 // seconds until a deleted pod exits, if less than its grace period
	BindError []string // pods whose first binding fails
}

// Expected is the output of a case.
type Expected struct {
	Name          string              `json:"name"`
	Results       []*Result           `json:"results,omitempty"`
	Groups        []*Group            `json:"groups,omitempty"`
	Order         []string            `json:"order,omitempty"`
	Error         string              `json:"error,omitempty"`
	Timeline      []*Event            `json:"timeline,omitempty"`
	Pods          map[string]PodState `json:"pods,omitempty"`
	ExtenderCalls []*ExtenderCall     `json:"extenderCalls,omitempty"`
}

// Result is the decision for one pod.
type Result struct {
	Pod           string                      `json:"pod"`
	Outcome       string                      `json:"outcome"`
	Gated         string                      `json:"gated,omitempty"`
	Error         string                      `json:"error,omitempty"`
	FieldErrors   []string                    `json:"fieldErrors,omitempty"`
	PreFilter     *Status                     `json:"preFilter,omitempty"`
	Failed        map[string]*Status          `json:"failed,omitempty"`
	Absent        *Status                     `json:"absent,omitempty"`
	Feasible      []string                    `json:"feasible,omitempty"`
	Scores        map[string]map[string]int64 `json:"scores,omitempty"`
	Totals        map[string]int64            `json:"totals,omitempty"`
	Ties          []string                    `json:"ties,omitempty"`
	Selected      string                      `json:"selected,omitempty"`
	Event         string                      `json:"event,omitempty"`
	Preemption    *Preemption                 `json:"preemption,omitempty"`
	Victims       []string                    `json:"victims,omitempty"`
	Nominated     string                      `json:"nominated,omitempty"`
	Evaluated     int                         `json:"evaluated,omitempty"`
	FeasibleCount int                         `json:"feasibleCount,omitempty"`
}

func (r *Result) setScheduled(node string) {
	r.Outcome = "Scheduled"
	r.Selected = node
}

func (r *Result) setUnschedulable(event string) {
	r.Outcome = "Unschedulable"
	r.Event = event
}

func (r *Result) setGated(message string) {
	r.Outcome = "Gated"
	r.Gated = message
}

func (r *Result) setError(err error) {
	r.Outcome = "Error"
	r.Error = err.Error()
}

// Status is a plugin's rejection of a pod or node.
type Status struct {
	Code    string   `json:"code"`
	Plugin  string   `json:"plugin"`
	Reasons []string `json:"reasons"`
}

func newStatus(status *fwk.Status) *Status {
	return &Status{Code: status.Code().String(), Plugin: status.Plugin(), Reasons: append([]string{}, status.Reasons()...)}
}

func statusByNode(statuses *framework.NodeToStatus) map[string]*Status {
	byNode := map[string]*Status{}
	if statuses != nil {
		statuses.ForEachExplicitNode(func(node string, status *fwk.Status) { byNode[node] = newStatus(status) })
	}
	return byNode
}

// Preemption is the result of DefaultPreemption on all nodes.
type Preemption struct {
	Eligible   bool               `json:"eligible"`
	Message    string             `json:"message,omitempty"`
	Candidates map[string]Victims `json:"candidates,omitempty"`
	Failed     map[string]*Status `json:"failed,omitempty"`
	Chosen     []string           `json:"chosen,omitempty"`
	Nominated  string             `json:"nominated,omitempty"`
}

// Victims lists the pods to preempt on one node.
type Victims struct {
	Pods          []string `json:"pods"`
	PDBViolations int64    `json:"pdbViolations"`
}

func newVictims(upstream *extenderv1.Victims) Victims {
	victims := Victims{PDBViolations: upstream.NumPDBViolations}
	for _, pod := range upstream.Pods {
		victims.Pods = append(victims.Pods, keyOf(pod))
	}
	return victims
}

// Group is the result of one scheduling cycle for one PodGroup or CompositePodGroup.
type Group struct {
	Group      string             `json:"group"`
	Kind       string             `json:"kind,omitempty"`
	Root       string             `json:"root,omitempty"`
	Cycle      int                `json:"cycle"`
	Outcome    string             `json:"outcome"`
	Message    string             `json:"message,omitempty"`
	Condition  *GroupCondition    `json:"condition,omitempty"`
	Placement  string             `json:"placement,omitempty"`
	Placements []Placement        `json:"placements,omitempty"`
	Order      []string           `json:"order,omitempty"`
	Pods       map[string]*string `json:"pods,omitempty"`
	Preemption string             `json:"preemption,omitempty"`
	Victims    []string           `json:"victims,omitempty"`
	Nominated  map[string]string  `json:"nominated,omitempty"`
}

// GroupCondition is the condition that the scheduler writes to a PodGroup.
type GroupCondition struct {
	Type    string `json:"type"`
	Status  string `json:"status"`
	Reason  string `json:"reason"`
	Message string `json:"message"`
}

// Placement is one candidate domain for a group with a topology constraint.
type Placement struct {
	Name     string           `json:"name"`
	Feasible bool             `json:"feasible"`
	Message  string           `json:"message,omitempty"`
	Scores   map[string]int64 `json:"scores,omitempty"`
	Total    *int64           `json:"total,omitempty"`
}

// Event is an entry in the event log of a timeline.
type Event struct {
	At      float64  `json:"at"`
	Event   string   `json:"event"`
	Pod     string   `json:"pod,omitempty"`
	Node    *string  `json:"node,omitempty"`
	Message string   `json:"message,omitempty"`
	Plugins []string `json:"plugins,omitempty"`
	Queue   string   `json:"queue,omitempty"`
	By      string   `json:"by,omitempty"`
	Batch   *Batch   `json:"batch,omitempty"`
	rank    eventRank
}

// Batch is what OpportunisticBatching did in a cycle.
type Batch struct {
	Hint   string   `json:"hint,omitempty"`   // the suggested node
	Used   bool     `json:"used,omitempty"`   // whether that node was selected
	Stored int      `json:"stored,omitempty"` // nodes kept for the next pod
	Flush  []string `json:"flush,omitempty"`  // why stored nodes were discarded
}

// PodState is a pod's state at the end of a timeline.
type PodState struct {
	Node        string `json:"node,omitempty"`
	Nominated   string `json:"nominated,omitempty"`
	Queue       string `json:"queue,omitempty"`
	Terminating bool   `json:"terminating,omitempty"`
}

// ExtenderCall is a request that the scheduler sent to an extender.
type ExtenderCall struct {
	URL           string             `json:"url"`
	Verb          string             `json:"verb"`
	Pod           string             `json:"pod"`
	Form          string             `json:"form,omitempty"`
	Nodes         []string           `json:"nodes,omitempty"`
	Victims       map[string]Victims `json:"victims,omitempty"`
	Node          string             `json:"node,omitempty"`
	extenderIndex int
}
