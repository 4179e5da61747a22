// The event log of a timeline, built from the scheduler's Events and log messages.

package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/go-logr/logr"
	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/events"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"
)

// eventRank orders the events of one step, which several goroutines report.
type eventRank int

const (
	rankOutcome eventRank = iota
	rankPreempted
	rankNominated
	rankCreated
	rankGated
	rankRequeued
)

// eventLog is both the scheduler's event recorder and its log sink.
type eventLog struct {
	clock        *simulatedClock
	openAttempts atomic.Int64 // scheduling attempts without an outcome yet

	mutex    sync.Mutex
	events   []*Event
	step     []*Event
	failures map[string]Event  // by pod: the queue and plugins of its upcoming FailedScheduling event
	gatedBy  map[string]string // by pod: the plugin that was last reported
	batch    *Batch
}

func newEventLog(simulated *simulatedClock) *eventLog {
	return &eventLog{clock: simulated, failures: map[string]Event{}, gatedBy: map[string]string{}}
}

func (l *eventLog) add(event *Event) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.step = append(l.step, event)
}

func (l *eventLog) forgetPod(key string) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	delete(l.gatedBy, key)
}

func (l *eventLog) endStep() {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	slices.SortStableFunc(l.step, func(a, b *Event) int {
		hasRandomOrder := a.rank == rankNominated || a.rank == rankGated || a.rank == rankRequeued
		if a.rank == b.rank && hasRandomOrder {
			return cmp.Compare(a.Pod, b.Pod)
		}
		return cmp.Compare(a.rank, b.rank)
	})
	for _, event := range l.step {
		event.At = l.clock.seconds
	}
	l.events = append(l.events, l.step...)
	l.step = nil
}

func (l *eventLog) WithLogger(klog.Logger) events.EventRecorderLogger { return l }

func (l *eventLog) Eventf(regarding, related runtime.Object, _, reason, _, message string, args ...any) {
	pod, ok := regarding.(*v1.Pod)
	if !ok {
		return
	}
	if len(args) > 0 {
		message = fmt.Sprintf(message, args...)
	}
	l.mutex.Lock()
	defer l.mutex.Unlock()
	event := &Event{Event: reason, Pod: keyOf(pod)}
	switch reason {
	case "Scheduled":
		event.Node = ptr.To(pod.Spec.NodeName)
		l.endAttempt(event)
	case "FailedScheduling":
		event.Message = message
		event.Queue = l.failures[event.Pod].Queue
		event.Plugins = l.failures[event.Pod].Plugins
		delete(l.failures, event.Pod)
		l.endAttempt(event)
	case "Preempted":
		_, node, _ := strings.Cut(message, " on node ")
		event.Node = &node
		event.rank = rankPreempted
		if preemptor, err := meta.Accessor(related); err == nil {
			event.By = cache.MetaObjectToName(preemptor).String()
		}
		l.step = append(l.step, event)
	}
}

func (l *eventLog) endAttempt(outcome *Event) {
	if l.batch != nil && !l.batch.hadNothingToStore() {
		outcome.Batch = l.batch
	}
	l.step = append(l.step, outcome)
	l.openAttempts.Add(-1)
}

func (b *Batch) hadNothingToStore() bool {
	return b.Hint == "" && b.Stored == 0 && len(b.Flush) == 1 &&
		(b.Flush[0] == "empty_list" || b.Flush[0] == "pod_not_batchable")
}

func (l *eventLog) Init(logr.RuntimeInfo)          {}
func (l *eventLog) Enabled(level int) bool         { return level <= 5 }
func (l *eventLog) Error(error, string, ...any)    {}
func (l *eventLog) WithValues(...any) logr.LogSink { return l }
func (l *eventLog) WithName(string) logr.LogSink   { return l }

// logValues holds the alternating keys and values of a log message.
type logValues []any

func (values logValues) get(key string) any {
	for i := 0; i+1 < len(values); i += 2 {
		if values[i] == key {
			return values[i+1]
		}
	}
	return nil
}

func (values logValues) text(key string) string {
	if value := values.get(key); value != nil {
		return fmt.Sprint(value)
	}
	return ""
}

func (values logValues) pod() string { return cmp.Or(values.text("pod"), values.text("entity")) }

func (l *eventLog) Info(_ int, message string, values ...any) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	switch {
	case message == "Attempting to schedule pod":
		l.openAttempts.Add(1)
		l.batch = nil
	case message == "Status after running PreEnqueue plugin":
		l.onGated(values)
	case strings.HasPrefix(message, "OpportunisticBatch "):
		l.onBatch(message, values)
	case strings.HasPrefix(message, "Pod moved to an internal scheduling queue"),
		strings.HasPrefix(message, "Entity moved to an internal scheduling queue"):
		l.onQueued(message, values)
	}
}

func (l *eventLog) onGated(values logValues) {
	pod := values.pod()
	if plugin := values.text("plugin"); l.gatedBy[pod] != plugin {
		l.gatedBy[pod] = plugin
		l.step = append(l.step, &Event{Event: "Gated", Pod: pod, Plugins: []string{plugin}, rank: rankGated})
	}
}

func (l *eventLog) onBatch(message string, values logValues) {
	batch := cmp.Or(l.batch, &Batch{})
	switch {
	case strings.Contains(message, "provided node hint"):
		batch.Hint = values.text("hint")
	case strings.Contains(message, "because hint was provided"):
		batch.Used = true
	case strings.Contains(message, "found unusable state"):
		batch.Flush = append(batch.Flush, values.text("reason"))
	case strings.Contains(message, "set batch information"):
		batch.Stored, _ = values.get("nodes").(int)
	default:
		return
	}
	l.batch = batch
}

func (l *eventLog) onQueued(message string, values logValues) {
	event := &Event{Event: "Queued", Pod: values.pod(), Queue: values.text("queue"), By: values.text("event"), rank: rankRequeued}
	if event.By == "ScheduleAttemptFailure" {
		if plugins, ok := values.get("unschedulable plugins").(sets.Set[string]); ok {
			l.failures[event.Pod] = Event{Queue: event.Queue, Plugins: sets.List(plugins)}
		}
		return
	}
	isDuplicate := strings.HasSuffix(message, "because the Pod is updated") || values.get("hint") != nil
	isGated := strings.Contains(message, "gated") || event.Queue == "Unschedulable"
	if isDuplicate || isGated {
		return
	}
	if (strings.HasPrefix(event.By, "Unsched") && strings.HasSuffix(event.By, "PodAdd")) || event.By == "AssignedPodResize" {
		event.rank = rankCreated
	}
	delete(l.gatedBy, event.Pod)
	l.step = append(l.step, event)
}
