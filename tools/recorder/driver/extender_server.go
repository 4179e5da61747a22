// A local HTTP server that stands in for a scenario's extenders and records their calls.

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	extenderv1 "k8s.io/kube-scheduler/extender/v1"
)

type extenderEndpoint struct {
	URLPrefix      string
	FilterVerb     string
	PrioritizeVerb string
	PreemptVerb    string
	BindVerb       string
}

type extenderServer struct {
	endpoints  []extenderEndpoint
	replies    []ExtenderReply
	nodeLabels labelsByName
	podLabels  labelsByName

	mutex       sync.Mutex
	isRecording bool
	calls       []*ExtenderCall
}

type labelsByName map[string]map[string]string

func collectLabels(items []json.RawMessage, kind string) labelsByName {
	byName := labelsByName{}
	for _, raw := range items {
		var object metav1.PartialObjectMetadata
		if json.Unmarshal(raw, &object) == nil && object.Kind == kind {
			byName[object.Name] = object.Labels
		}
	}
	return byName
}

func runWithExtenders(scenario *Scenario) (*Expected, error) {
	extenders := &extenderServer{
		replies:    scenario.ExtenderReplies,
		nodeLabels: collectLabels(scenario.Objects, "Node"),
		podLabels:  collectLabels(scenario.Pods, "Pod"),
	}
	var config map[string]any
	if err := json.Unmarshal(scenario.Config, &config); err != nil {
		return nil, err
	}
	entries, _ := config["extenders"].([]any)
	if err := json.Unmarshal(must(json.Marshal(entries)), &extenders.endpoints); err != nil {
		return nil, err
	}
	server := httptest.NewServer(extenders)
	defer server.Close()

	// Error messages contain URLs, so the output gets the scenario's own back.
	var replacements []string
	for i, endpoint := range slices.Backward(extenders.endpoints) { // /x10 must be replaced before /x1
		localURL := fmt.Sprintf("%s/x%d", server.URL, i)
		originalURL := strings.TrimRight(endpoint.URLPrefix, "/")
		entries[i].(map[string]any)["urlPrefix"] = localURL + endpoint.URLPrefix[len(originalURL):]
		replacements = append(replacements, localURL, originalURL)
	}
	restorer := strings.NewReplacer(append(replacements, server.Listener.Addr().String(), "HOST")...)
	redirected := *scenario
	redirected.Config = must(json.Marshal(config))
	expected, err := runPods(&redirected, extenders)
	if err != nil {
		return nil, errors.New(restorer.Replace(err.Error()))
	}
	expected.ExtenderCalls = extenders.calls
	restored := &Expected{}
	return restored, json.Unmarshal([]byte(restorer.Replace(string(must(json.Marshal(expected))))), restored)
}

// recordCalls runs an action and records its calls. A nil server only runs the action.
func (s *extenderServer) recordCalls(action func()) {
	if s == nil {
		action()
		return
	}
	s.mutex.Lock()
	s.isRecording = true
	earlierCount := len(s.calls)
	s.mutex.Unlock()

	action()

	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.isRecording = false
	// The prioritize calls come last in a cycle and run concurrently.
	calls := s.calls[earlierCount:]
	if first := slices.IndexFunc(calls, func(call *ExtenderCall) bool { return call.Verb == "prioritize" }); first >= 0 {
		slices.SortStableFunc(calls[first:], func(a, b *ExtenderCall) int { return a.extenderIndex - b.extenderIndex })
	}
}

func (s *extenderServer) ServeHTTP(writer http.ResponseWriter, httpRequest *http.Request) {
	request, err := s.parseRequest(httpRequest)
	if err != nil {
		http.Error(writer, err.Error(), http.StatusNotFound)
		return
	}
	s.mutex.Lock()
	if s.isRecording {
		s.calls = append(s.calls, &request.ExtenderCall)
	}
	s.mutex.Unlock()

	reply := s.replyTo(request)
	time.Sleep(time.Duration(reply.DelayMs) * time.Millisecond)
	// Writes fail if the scheduler has timed out, which is the purpose of a delay.
	switch {
	case reply.Status != 0:
		writer.WriteHeader(reply.Status)
	case reply.Body != nil:
		_, _ = io.WriteString(writer, *reply.Body)
	default:
		writer.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(writer).Encode(reply.response(request))
	}
}

func (s *extenderServer) replyTo(request *extenderRequest) ExtenderReply {
	_, podName, _ := strings.Cut(request.Pod, "/")
	for _, reply := range s.replies {
		if reply.URL == request.URL && reply.Verb == request.Verb && reply.Pods.matches(podName, request.podLabels) {
			return reply
		}
	}
	return ExtenderReply{}
}

type extenderRequest struct {
	ExtenderCall
	podLabels   map[string]string
	nodeLabels  labelsByName
	nodeObjects map[string]v1.Node
}

func (s *extenderServer) parseRequest(httpRequest *http.Request) (*extenderRequest, error) {
	request := &extenderRequest{nodeLabels: s.nodeLabels, nodeObjects: map[string]v1.Node{}}
	var path string
	if _, err := fmt.Sscanf(httpRequest.URL.Path, "/x%d/%s", &request.extenderIndex, &path); err != nil {
		return nil, err
	}
	endpoint := s.endpoints[request.extenderIndex]
	request.URL = endpoint.URLPrefix
	switch path {
	case endpoint.FilterVerb:
		request.Verb = "filter"
		request.readNodes(decodeBody[extenderv1.ExtenderArgs](httpRequest))
	case endpoint.PrioritizeVerb:
		request.Verb = "prioritize"
		request.readNodes(decodeBody[extenderv1.ExtenderArgs](httpRequest))
	case endpoint.PreemptVerb:
		request.Verb = "preempt"
		request.readVictims(decodeBody[extenderv1.ExtenderPreemptionArgs](httpRequest))
	case endpoint.BindVerb:
		args := decodeBody[extenderv1.ExtenderBindingArgs](httpRequest)
		request.Verb = "bind"
		request.Pod = args.PodNamespace + "/" + args.PodName
		request.Node = args.Node
		request.podLabels = s.podLabels[args.PodName]
	default:
		return nil, fmt.Errorf("unknown verb %q", path)
	}
	return request, nil
}

func decodeBody[T any](request *http.Request) (args T) {
	utilruntime.Must(json.NewDecoder(request.Body).Decode(&args))
	return args
}

func (r *extenderRequest) readNodes(args extenderv1.ExtenderArgs) {
	r.Pod = keyOf(args.Pod)
	r.podLabels = args.Pod.Labels
	if args.NodeNames != nil {
		r.Form = "names"
		r.Nodes = *args.NodeNames
	} else if args.Nodes != nil {
		r.Form = "nodes"
		for _, node := range args.Nodes.Items {
			r.Nodes = append(r.Nodes, node.Name)
			r.nodeObjects[node.Name] = node
		}
	}
}

func (r *extenderRequest) readVictims(args extenderv1.ExtenderPreemptionArgs) {
	r.Pod = keyOf(args.Pod)
	r.podLabels = args.Pod.Labels
	r.Victims = map[string]Victims{}
	if args.NodeNameToMetaVictims == nil {
		r.Form = "pods"
		for node, victims := range args.NodeNameToVictims {
			r.Victims[node] = newVictims(victims)
		}
		return
	}
	r.Form = "meta"
	for node, metaVictims := range args.NodeNameToMetaVictims {
		victims := Victims{PDBViolations: metaVictims.NumPDBViolations}
		for _, pod := range metaVictims.Pods {
			victims.Pods = append(victims.Pods, pod.UID)
		}
		r.Victims[node] = victims
	}
}
