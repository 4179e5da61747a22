// The API server of a timeline: an object store that queues watch events.

package main

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"sync"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"
	clienttesting "k8s.io/client-go/testing"
)

type objectID struct{ kind, key string }

func idOf(object runtime.Object) objectID { return objectID{typeName(object), keyOf(object)} }

// watchEvent has no before for a creation, and no after for a deletion.
type watchEvent struct {
	kind          string
	before, after runtime.Object
}

type apiServer struct {
	world   World
	clock   *simulatedClock
	log     *eventLog
	classes priorityClasses

	mutex           sync.Mutex // taken by apply, onRequest, nextWatchEvent and finishNextExit
	objects         map[objectID]runtime.Object
	resourceVersion int
	watchEvents     []*watchEvent
	exits           []podExit
	failingBindings sets.Set[string]
	nameUses        map[string]int // by pod key; keeps the UIDs of recreated pods distinct
	replacements    map[string]int // by the original pod's key
}

func newAPIServer(objects []runtime.Object, world World, simulated *simulatedClock, log *eventLog) *apiServer {
	s := &apiServer{
		world:           world,
		clock:           simulated,
		log:             log,
		classes:         admitCluster(objects),
		objects:         map[objectID]runtime.Object{},
		resourceVersion: 100,
		failingBindings: sets.New(world.BindError...),
		nameUses:        map[string]int{},
		replacements:    map[string]int{},
	}
	// Pods come last, so that the other initial objects do not requeue them.
	slices.SortStableFunc(objects, compareKeys)
	for _, object := range objects {
		if kindOf(object) != "Pod" {
			s.store(object)
		}
	}
	for _, pod := range ofType[*v1.Pod](objects) {
		s.createPod(pod)
		if deadline := pod.DeletionTimestamp; deadline != nil && deadline.After(timelineStart) {
			s.scheduleExit(pod, deadline.Sub(timelineStart).Seconds())
		}
	}
	return s
}

func (s *apiServer) store(object runtime.Object) {
	s.resourceVersion++
	metadataOf(object).SetResourceVersion(strconv.Itoa(s.resourceVersion))
	id := idOf(object)
	before := s.objects[id]
	s.objects[id] = object
	if isFinishedPod(before) {
		before = nil
	}
	if !isFinishedPod(object) {
		s.watchEvents = append(s.watchEvents, &watchEvent{kind: id.kind, before: before, after: object})
	} else if before != nil {
		// To the scheduler's watch, a pod that finishes is deleted.
		s.watchEvents = append(s.watchEvents, &watchEvent{kind: id.kind, before: object})
	}
}

func (s *apiServer) remove(id objectID) {
	if object := s.objects[id]; object != nil && !isFinishedPod(object) {
		s.watchEvents = append(s.watchEvents, &watchEvent{kind: id.kind, before: object})
	}
	delete(s.objects, id)
}

func (s *apiServer) nextWatchEvent() *watchEvent {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if len(s.watchEvents) == 0 {
		return nil
	}
	event := s.watchEvents[0]
	s.watchEvents = s.watchEvents[1:]
	return event
}

// apply makes a scenario's change. It ignores missing objects, because a pod may have been preempted by then.
func (s *apiServer) apply(change Change) error {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	switch {
	case len(change.Create) > 0:
		return s.create(change.Create)
	case len(change.Update) > 0:
		return s.update(change.Update)
	case change.Patch != nil:
		if object := s.objects[objectID{change.Patch.Kind, change.Patch.key()}]; object != nil {
			document := must(runtime.DefaultUnstructuredConverter.ToUnstructured(object))
			return s.update(must(json.Marshal(mergeJSON(document, change.Patch.Merge))))
		}
	case change.Delete != nil:
		id := objectID{change.Delete.Kind, change.Delete.key()}
		if pod, ok := s.objects[id].(*v1.Pod); ok {
			s.deletePod(pod, change.Grace)
		} else {
			s.remove(id)
		}
	}
	return nil
}

func (s *apiServer) create(raw []byte) error {
	object, err := decodeStored(raw)
	if err != nil {
		return err
	}
	if s.objects[idOf(object)] != nil {
		return fmt.Errorf("%s exists", keyOf(object))
	}
	pod, isPod := object.(*v1.Pod)
	if !isPod {
		s.store(object)
		return nil
	}
	admitPod(s.classes, pod)
	if pod.CreationTimestamp.IsZero() {
		pod.CreationTimestamp = *s.clock.timestampIn(0)
	}
	s.createPod(pod)
	return nil
}

func (s *apiServer) update(raw []byte) error {
	object, err := decodeStored(raw)
	if err != nil {
		return err
	}
	if before := s.objects[idOf(object)]; before != nil {
		metadataOf(object).SetUID(metadataOf(before).GetUID())
		s.store(object)
	}
	return nil
}

// mergeJSON applies a JSON merge patch (RFC 7386).
func mergeJSON(document, patch any) any {
	changes, ok := patch.(map[string]any)
	if !ok {
		return patch
	}
	merged, ok := document.(map[string]any)
	if !ok {
		merged = map[string]any{}
	}
	for key, value := range changes {
		if value == nil {
			delete(merged, key)
		} else {
			merged[key] = mergeJSON(merged[key], value)
		}
	}
	return merged
}

// onRequest serves the scheduler's API calls.
func (s *apiServer) onRequest(action clienttesting.Action) (bool, runtime.Object, error) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if action.GetResource().Resource == "pods" {
		response, err := s.onPodRequest(action)
		return true, response, err
	}
	switch request := action.(type) {
	case clienttesting.CreateActionImpl:
		return true, request.Object.DeepCopyObject(), nil
	case clienttesting.UpdateActionImpl:
		object := request.Object.DeepCopyObject()
		before := s.objects[idOf(object)]
		if before == nil {
			return true, nil, notFound(action, keyOf(object))
		}
		object.GetObjectKind().SetGroupVersionKind(before.GetObjectKind().GroupVersionKind())
		s.store(object)
		return true, object.DeepCopyObject(), nil
	}
	return true, nil, unexpectedRequest(action)
}

func notFound(action clienttesting.Action, name string) error {
	return apierrors.NewNotFound(schema.GroupResource{Resource: action.GetResource().Resource}, name)
}

func unexpectedRequest(action clienttesting.Action) error {
	return fmt.Errorf("unexpected %s %s", action.GetVerb(), action.GetResource().Resource)
}
