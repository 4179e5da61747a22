// The -time mode: the scheduling algorithm with its default parallelism, without a queue or binding.

package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	fwk "k8s.io/kube-scheduler/framework"
	"k8s.io/kubernetes/pkg/scheduler/framework"
	"k8s.io/utils/ptr"
)

type timingOptions struct {
	clusterFile string
	podsFile    string
	percent     int
	maxPods     int
	preempt     bool
	evict       bool
}

func readList[T runtime.Object](path string) ([]T, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var list struct{ Items []json.RawMessage }
	if err := json.Unmarshal(content, &list); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if len(list.Items) == 0 {
		return nil, fmt.Errorf("%s: expected a List with items", path)
	}
	objects, err := decodeAll[T](list.Items, decodeObject)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return objects, nil
}

func runTiming(options timingOptions) error {
	if options.clusterFile == "" || options.podsFile == "" {
		return errors.New("-time requires -cluster and -podsfile")
	}
	start := time.Now()
	utilruntime.Must(resetGates(gatesOffForCycles, nil))
	objects, err := readList[runtime.Object](options.clusterFile)
	if err != nil {
		return err
	}
	classes := admitCluster(objects)
	config := must(decodeConfig(nil))
	config.PercentageOfNodesToScore = ptr.To(int32(options.percent))
	c, err := startCluster(objects, config)
	if err != nil {
		return err
	}
	c.updateSnapshot()
	loadSeconds := time.Since(start).Seconds()
	size := fmt.Sprintf("nodes %d running %d", len(c.nodes()), len(ofType[*v1.Pod](objects)))

	pods, err := c.loadPendingPods(options, classes)
	if err != nil {
		return err
	}
	if options.preempt {
		phases, err := c.timePreemption(pods[0])
		if err == nil {
			fmt.Printf("%s load %.2fs %s total %.2fs\n", size, loadSeconds, phases, time.Since(start).Seconds())
		}
		return err
	}
	scheduled, preempted, seconds := c.timeScheduling(pods, options.evict)
	fmt.Printf("%s pods %d scheduled %d unschedulable %d preempted %d percent %d load %.2fs loop %.3fs = %.1f pods/s\n",
		size, len(pods), scheduled, len(pods)-scheduled, preempted, options.percent, loadSeconds, seconds,
		float64(len(pods))/seconds)
	return nil
}

func (c *cluster) loadPendingPods(options timingOptions, classes priorityClasses) ([]*v1.Pod, error) {
	pods, err := readList[*v1.Pod](options.podsFile)
	if err != nil {
		return nil, err
	}
	if options.maxPods > 0 {
		pods = pods[:min(len(pods), options.maxPods)]
	}
	for _, pod := range pods {
		pod.Spec.SchedulerName = v1.DefaultSchedulerName // the only profile
		admitPod(classes, pod)
		c.storePod(pod)
	}
	return pods, nil
}

func (c *cluster) timeScheduling(pods []*v1.Pod, evict bool) (scheduled, preempted int, seconds float64) {
	start := time.Now()
	for _, pod := range pods {
		attempt := c.newCycle(pod, nil)
		decision, err := attempt.schedulePod()
		if fitError := asFitError(err); evict && fitError != nil {
			if chosen := attempt.evictVictims(fitError.Diagnosis.NodeToStatus); chosen != nil {
				preempted += len(chosen.Victims().Pods)
				attempt = c.newCycle(c.nominate(pod, chosen.Name()), nil)
				decision, err = attempt.schedulePod()
			}
		}
		if err == nil {
			_, status := attempt.reserve(decision.SuggestedHost)
			utilruntime.Must(status.AsError())
			scheduled++
		}
	}
	return scheduled, preempted, time.Since(start).Seconds()
}

// evictVictims chooses from the scheduler's usual sample of candidates, and removes that node's victims at once.
// It returns nil if preemption does not help.
func (c *cycle) evictVictims(statuses *framework.NodeToStatus) preemptionCandidate {
	nodes := must(statuses.NodesForStatusCode(c.scheduler.RecorderSnapshot(), fwk.Unschedulable))
	if len(nodes) == 0 {
		return nil
	}
	// Sorting the PDBs would be charged to the scheduler.
	pdbs := must(c.profile.SharedInformerFactory().Policy().V1().PodDisruptionBudgets().Lister().List(labels.Everything()))
	offset, count := c.evaluator().GetOffsetAndNumCandidates(int32(len(nodes)))
	candidates, _, err := c.evaluator().DryRunPreemption(c.ctx, c.state, c.pod, nodes, pdbs, offset, count)
	utilruntime.Must(err)
	if len(candidates) == 0 {
		return nil
	}
	chosen := c.evaluator().SelectCandidate(c.ctx, candidates)
	for _, victim := range chosen.Victims().Pods {
		utilruntime.Must(c.scheduler.Cache.RemovePod(c.logger, victim))
		c.dropPod(victim)
	}
	return chosen
}

func (c *cluster) timePreemption(pod *v1.Pod) (string, error) {
	attempt := c.newCycle(pod, nil)
	filterStart := time.Now()
	_, err := attempt.schedulePod()
	if asFitError(err) == nil {
		return "", cmp.Or(err, fmt.Errorf("%s fits without preemption", keyOf(pod)))
	}
	attempt.diagnosis = asFitError(err).Diagnosis
	dryRunStart := time.Now()
	candidates, _, err := attempt.dryRunOnAllNodes()
	if err != nil || len(candidates) == 0 {
		return "", cmp.Or(err, fmt.Errorf("preemption does not help %s", keyOf(pod)))
	}
	choiceStart := time.Now()
	chosen := attempt.evaluator().SelectCandidate(c.ctx, candidates)
	return fmt.Sprintf("filter %.3fs dry-run %.3fs choice %.3fs candidates %d chosen %s victims %d",
		dryRunStart.Sub(filterStart).Seconds(), choiceStart.Sub(dryRunStart).Seconds(), time.Since(choiceStart).Seconds(),
		len(candidates), chosen.Name(), len(chosen.Victims().Pods)), nil
}
