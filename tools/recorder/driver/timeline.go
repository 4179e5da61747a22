// Scenarios with a timeline: the real queue and scheduling loop under a simulated clock.
//
// One goroutine drives everything. It runs a cycle, waits for binding and preemption to finish,
// and only then delivers their API writes as informer events. This makes runs repeatable.

package main

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"
	dto "github.com/prometheus/client_model/go"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/klog/v2"
	"k8s.io/kubernetes/pkg/scheduler"
	"k8s.io/kubernetes/pkg/scheduler/backend/queue"
	"k8s.io/kubernetes/pkg/scheduler/metrics"
	"k8s.io/utils/clock"
)

const (
	maxCyclesPerInstant       = 3000
	defaultEndSeconds         = 3600
	unschedulableFlushSeconds = 30
)

var timelineStart = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

type simulatedClock struct {
	clock.RealClock
	seconds      float64      // the scenario's time; changes only while the scheduler is idle
	microseconds atomic.Int64 // the scheduler's time, which also includes ticks
}

func (c *simulatedClock) Now() time.Time {
	return timelineStart.Add(time.Duration(c.microseconds.Load()) * time.Microsecond)
}

func (c *simulatedClock) Since(start time.Time) time.Duration { return c.Now().Sub(start) }

// tick gives consecutive actions distinct timestamps, by which the queue orders pods.
func (c *simulatedClock) tick() { c.microseconds.Add(1) }

func (c *simulatedClock) advanceTo(seconds float64) {
	c.seconds = seconds
	c.microseconds.Store(max(c.microseconds.Load(), int64(math.Round(seconds*1e6))))
}

// timestampIn returns a time from now in whole seconds, as API objects store it.
func (c *simulatedClock) timestampIn(seconds int64) *metav1.Time {
	return &metav1.Time{Time: timelineStart.Add(time.Duration(int64(c.seconds)+seconds) * time.Second)}
}

type timeline struct {
	ctx       context.Context
	clock     *simulatedClock
	log       *eventLog
	api       *apiServer
	informers map[string]*manualInformer
	scheduler *scheduler.Scheduler
	queue     *queue.PriorityQueue
	changes   []Change // not yet applied, in time order
	until     float64
}

func runTimeline(scenario *Scenario) (*Expected, error) {
	config, err := configure(scenario, gatesOffForTimelines)
	if err != nil {
		return nil, err
	}
	objects, err := decodeAll[runtime.Object](scenario.Objects, decodeStored)
	if err != nil {
		return nil, err
	}
	t := &timeline{clock: &simulatedClock{}, changes: slices.Clone(scenario.Timeline), until: scenario.Until}
	slices.SortStableFunc(t.changes, func(a, b Change) int { return cmp.Compare(a.At, b.At) })
	t.log = newEventLog(t.clock)
	t.api = newAPIServer(objects, scenario.World, t.clock, t.log)

	logger := logr.New(t.log)
	klog.SetLoggerWithOptions(logger, klog.ContextualLogger(true))
	defer klog.SetLogger(logr.Discard())
	ctx, cancel := context.WithCancel(klog.NewContext(context.Background(), logger))
	defer cancel()
	t.ctx = ctx

	client := fake.NewSimpleClientset()
	client.PrependReactor("*", "*", t.api.onRequest)
	factory := informers.NewSharedInformerFactory(client, 0)
	t.informers = installManualInformers(factory)
	t.scheduler, err = newScheduler(ctx, client, factory, config, t.log, scheduler.WithClock(t.clock))
	if err != nil {
		return nil, err
	}
	t.queue = t.scheduler.SchedulingQueue.(*queue.PriorityQueue)
	if err := t.run(); err != nil {
		return nil, err
	}
	return &Expected{Timeline: t.log.events, Pods: t.podStates()}, nil
}

func (t *timeline) run() error {
	t.deliverWatchEvents(true)
	t.log.endStep()
	if t.changes[0].At > 0 { // changes at time 0 precede the first cycle
		if err := t.scheduleUntilIdle(); err != nil {
			return err
		}
	}
	for next := t.nextInstant(); next <= cmp.Or(t.until, defaultEndSeconds); next = t.nextInstant() {
		if err := t.advanceTo(next); err != nil {
			return err
		}
		if err := t.scheduleUntilIdle(); err != nil {
			return err
		}
	}
	return nil
}

// nextInstant returns infinity if nothing is due. Retries alone prolong only a timeline with an end time.
func (t *timeline) nextInstant() float64 {
	next := math.Inf(1)
	if len(t.changes) > 0 {
		next = t.changes[0].At
	}
	for _, exit := range t.api.exits {
		next = min(next, exit.at)
	}
	if t.queue.RecorderBackoffCount() > 0 && (t.until > 0 || !math.IsInf(next, 1)) {
		next = min(next, math.Floor(t.clock.seconds)+1)
	}
	if len(t.queue.UnschedulablePods()) > 0 && t.until > 0 {
		next = min(next, (math.Floor(t.clock.seconds/unschedulableFlushSeconds)+1)*unschedulableFlushSeconds)
	}
	return next
}

// advanceTo runs the queue's timers, then pod exits, then the scenario's changes.
func (t *timeline) advanceTo(seconds float64) error {
	t.clock.advanceTo(seconds)
	if seconds == math.Floor(seconds) {
		queue.RecorderFlushBackoff(t.queue, klog.FromContext(t.ctx))
	}
	if math.Mod(seconds, unschedulableFlushSeconds) == 0 {
		queue.RecorderFlushUnschedulable(t.queue, klog.FromContext(t.ctx))
	}
	t.log.endStep()
	for t.api.finishNextExit() {
		t.endStep()
	}
	for len(t.changes) > 0 && t.changes[0].At <= seconds {
		if err := t.api.apply(t.changes[0]); err != nil {
			return fmt.Errorf("timeline at %v: %w", t.changes[0].At, err)
		}
		t.changes = t.changes[1:]
		t.endStep()
	}
	return nil
}

func (t *timeline) scheduleUntilIdle() error {
	for cycles := 0; t.queue.RecorderCanPop(); cycles++ {
		if cycles > maxCyclesPerInstant {
			return fmt.Errorf("the queue is not idle after %d cycles", maxCyclesPerInstant)
		}
		t.clock.tick()
		t.log.openAttempts.Store(0)
		t.scheduler.ScheduleOne(t.ctx)
		if err := waitFor("binding and preemption", t.isCycleFinished); err != nil {
			return err
		}
		t.endStep()
	}
	return nil
}

func (t *timeline) isCycleFinished() bool {
	if t.log.openAttempts.Load() > 0 || runningBindings() > 0 {
		return false
	}
	for _, profile := range t.scheduler.Profiles {
		if plugin := preemptionPlugin(profile); plugin != nil && isPreempting(plugin) {
			return false
		}
	}
	return true
}

func runningBindings() float64 {
	metric := &dto.Metric{}
	utilruntime.Must(metrics.Goroutines.WithLabelValues(metrics.Binding).Write(metric))
	return metric.GetGauge().GetValue()
}

func (t *timeline) endStep() {
	t.deliverWatchEvents(false)
	t.log.endStep()
}

func (t *timeline) deliverWatchEvents(isInitialList bool) {
	for event := t.api.nextWatchEvent(); event != nil; event = t.api.nextWatchEvent() {
		if informer := t.informers[event.kind]; informer != nil {
			t.clock.tick()
			informer.deliver(asWatched(event.before), asWatched(event.after), isInitialList)
		}
	}
}

func (t *timeline) podStates() map[string]PodState {
	queueByPod := map[string]string{}
	for _, pod := range t.queue.PodsInActiveQ() {
		queueByPod[keyOf(pod)] = "Active"
	}
	for _, pod := range t.queue.PodsInBackoffQ() {
		queueByPod[keyOf(pod)] = "Backoff"
	}
	for _, pod := range t.queue.UnschedulablePods() {
		queueByPod[keyOf(pod)] = "Unschedulable"
	}
	states := map[string]PodState{}
	for id, object := range t.api.objects {
		if pod, ok := object.(*v1.Pod); ok && !isFinishedPod(pod) {
			states[id.key] = PodState{
				Node:        pod.Spec.NodeName,
				Nominated:   pod.Status.NominatedNodeName,
				Queue:       queueByPod[id.key],
				Terminating: pod.DeletionTimestamp != nil,
			}
		}
	}
	return states
}
