// The rules in a scenario's extenderReplies, and the responses that they produce.

package main

import (
	"cmp"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	extenderv1 "k8s.io/kube-scheduler/extender/v1"
	"k8s.io/utils/ptr"
)

// ExtenderReply scripts one verb of one extender. The zero value accepts everything.
type ExtenderReply struct {
	URL     string
	Verb    string
	Pods    *Matcher
	Nodes   []NodeRule
	Order   string   // "reverse" reverses the filtered nodes
	Form    string   // "nodes", "names" or "none"; defaults to the request's form
	Extra   []string // nodes or victims to add to the response
	Error   string
	Status  int
	DelayMs int
	Body    *string
}

// NodeRule scripts the response for the nodes that it matches.
type NodeRule struct {
	Match        *Matcher
	Fail         string
	Unresolvable string
	Drop         bool // omit the node without a reason
	Keep         bool // return the node even if it is also reported as failed
	Score        int64
	Victims      string // "all", "first", "last" or "none"
	PDB          *int64
}

// Matcher selects pods or nodes. A nil Matcher selects all.
type Matcher struct {
	Names  []string
	Prefix string
	Labels map[string]string
	Not    *Matcher
}

func (m *Matcher) matches(name string, objectLabels labels.Set) bool {
	if m == nil {
		return true
	}
	return (len(m.Names) == 0 || slices.Contains(m.Names, name)) &&
		strings.HasPrefix(name, m.Prefix) &&
		labels.SelectorFromValidatedSet(m.Labels).Matches(objectLabels) &&
		(m.Not == nil || !m.Not.matches(name, objectLabels))
}

func (r ExtenderReply) ruleFor(request *extenderRequest, node string) NodeRule {
	for _, rule := range r.Nodes {
		if rule.Match.matches(node, request.nodeLabels[node]) {
			return rule
		}
	}
	return NodeRule{}
}

func (r ExtenderReply) response(request *extenderRequest) any {
	switch request.Verb {
	case "filter":
		return r.filter(request)
	case "prioritize":
		return r.prioritize(request)
	case "preempt":
		return r.preempt(request)
	default:
		return extenderv1.ExtenderBindingResult{Error: r.Error}
	}
}

func (r ExtenderReply) filter(request *extenderRequest) extenderv1.ExtenderFilterResult {
	result := extenderv1.ExtenderFilterResult{
		Error:                      r.Error,
		FailedNodes:                extenderv1.FailedNodesMap{},
		FailedAndUnresolvableNodes: extenderv1.FailedNodesMap{},
	}
	passed := []string{}
	for _, node := range request.Nodes {
		rule := r.ruleFor(request, node)
		if rule.Fail != "" {
			result.FailedNodes[node] = rule.Fail
		}
		if rule.Unresolvable != "" {
			result.FailedAndUnresolvableNodes[node] = rule.Unresolvable
		}
		if rule.Keep || (rule.Fail == "" && rule.Unresolvable == "" && !rule.Drop) {
			passed = append(passed, node)
		}
	}
	passed = append(passed, r.Extra...)
	if r.Order == "reverse" {
		slices.Reverse(passed)
	}
	switch cmp.Or(r.Form, request.Form) {
	case "names":
		result.NodeNames = &passed
	case "nodes":
		result.Nodes = &v1.NodeList{}
		for _, name := range passed {
			node := request.nodeObjects[name]
			node.Name = name // the request may not have had this node
			result.Nodes.Items = append(result.Nodes.Items, node)
		}
	}
	return result
}

func (r ExtenderReply) prioritize(request *extenderRequest) extenderv1.HostPriorityList {
	scores := extenderv1.HostPriorityList{}
	for _, node := range request.Nodes {
		if rule := r.ruleFor(request, node); !rule.Drop {
			scores = append(scores, extenderv1.HostPriority{Host: node, Score: rule.Score})
		}
	}
	for _, node := range r.Extra {
		scores = append(scores, extenderv1.HostPriority{Host: node, Score: extenderv1.MaxExtenderPriority})
	}
	return scores
}

func (r ExtenderReply) preempt(request *extenderRequest) extenderv1.ExtenderPreemptionResult {
	byNode := map[string]*extenderv1.MetaVictims{}
	for node, proposed := range request.Victims {
		rule := r.ruleFor(request, node)
		if rule.Drop {
			continue
		}
		victims := &extenderv1.MetaVictims{NumPDBViolations: ptr.Deref(rule.PDB, proposed.PDBViolations)}
		for _, uid := range slices.Concat(rule.selectVictims(proposed.Pods), r.Extra) {
			victims.Pods = append(victims.Pods, &extenderv1.MetaPod{UID: uid})
		}
		byNode[node] = victims
	}
	return extenderv1.ExtenderPreemptionResult{NodeNameToMetaVictims: byNode}
}

func (r NodeRule) selectVictims(pods []string) []string {
	switch {
	case r.Victims == "none" || len(pods) == 0:
		return nil
	case r.Victims == "first":
		return pods[:1]
	case r.Victims == "last":
		return pods[len(pods)-1:]
	default:
		return pods
	}
}
