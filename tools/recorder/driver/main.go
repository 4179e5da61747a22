// Command driver runs kube-scheduler's own code on scenarios and prints its decisions.
//
// It reads one scenario or golden case per line and writes one golden case per line.
// A file whose name contains since_1_NN or before_1_NN is built only for those Kubernetes versions.
// Upstream names that start with Recorder are added by ../patches.toml and ../trace.
package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"math"
	"os"
	"time"

	"github.com/go-logr/logr"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/klog/v2"
	"k8s.io/kubernetes/pkg/capabilities"
)

func main() {
	var timing timingOptions
	repeat := flag.Int("repeat", 1, "run each scenario this many times and report varying results on stderr")
	isTiming := flag.Bool("time", false, "time the scheduling of -podsfile on -cluster instead of reading scenarios")
	flag.StringVar(&timing.clusterFile, "cluster", "", "with -time: JSON List of the cluster's objects")
	flag.StringVar(&timing.podsFile, "podsfile", "", "with -time: JSON List of the pods to schedule")
	flag.IntVar(&timing.percent, "percent", 100, "with -time: percentageOfNodesToScore; 0 is the default sampling")
	flag.IntVar(&timing.maxPods, "n", 0, "with -time: schedule only this many pods")
	flag.BoolVar(&timing.preempt, "preempt", false, "with -time: dry-run preemption on all nodes for the first pod")
	flag.BoolVar(&timing.evict, "evict", false, "with -time: let each unschedulable pod preempt, and schedule it again")
	flag.Parse()

	klog.SetLogger(logr.Discard())
	utilruntime.ErrorHandlers = nil
	capabilities.Setup(true, 0) // privileged containers are valid

	var err error
	if *isTiming {
		err = runTiming(timing)
	} else {
		err = recordLines(os.Stdin, *repeat)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(2)
	}
}

func recordLines(input io.Reader, repeat int) error {
	scanner := bufio.NewScanner(input)
	scanner.Buffer(nil, math.MaxInt)
	for number := 1; scanner.Scan(); number++ {
		if line := bytes.TrimSpace(scanner.Bytes()); len(line) > 0 {
			if err := recordLine(line, repeat); err != nil {
				return fmt.Errorf("line %d: %w", number, err)
			}
		}
	}
	return scanner.Err()
}

func recordLine(line []byte, repeat int) error {
	var goldenCase struct{ Scenario json.RawMessage }
	if err := json.Unmarshal(line, &goldenCase); err != nil {
		return err
	}
	if goldenCase.Scenario != nil {
		line = goldenCase.Scenario
	}
	var scenario Scenario
	if err := json.Unmarshal(line, &scenario); err != nil {
		return err
	}
	first := record(&scenario)
	for range repeat - 1 {
		if repeated := record(&scenario); !bytes.Equal(first, repeated) {
			fmt.Fprintf(os.Stderr, "NONDETERMINISTIC %s\n %s\n %s\n", scenario.Name, first, repeated)
			break
		}
	}
	_, err := fmt.Printf("{\"scenario\":%s,\"expected\":%s}\n", line, first)
	return err
}

func record(scenario *Scenario) []byte {
	expected, err := runScenario(scenario)
	if err != nil {
		expected = &Expected{Error: err.Error()}
	}
	expected.Name = scenario.Name
	return must(json.Marshal(expected))
}

func runScenario(scenario *Scenario) (expected *Expected, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("panic: %v", cause)
		}
	}()
	switch {
	case len(scenario.Timeline) > 0:
		return runTimeline(scenario)
	case len(scenario.ExtenderReplies) > 0:
		return runWithExtenders(scenario)
	default:
		return runPods(scenario, nil)
	}
}

// recorderError marks a failure of the driver, so that it is not mistaken for a decision of the scheduler.
func recorderError(format string, args ...any) error {
	return fmt.Errorf("RECORDER: "+format, args...)
}

// must unwraps the result of a call that can fail only through a bug in the driver.
func must[T any](value T, err error) T {
	utilruntime.Must(err)
	return value
}

// waitFor polls much faster than client-go does, because most scenarios take only milliseconds.
func waitFor(subject string, isDone func() bool) error {
	deadline := time.Now().Add(time.Minute)
	for !isDone() {
		if time.Now().After(deadline) {
			return recorderError("timed out waiting for %s", subject)
		}
		time.Sleep(100 * time.Microsecond)
	}
	return nil
}
