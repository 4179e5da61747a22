// Feature gates, the KubeSchedulerConfiguration, and the construction of a scheduler.

package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"
	utilfeature "k8s.io/apiserver/pkg/util/feature"
	"k8s.io/client-go/informers"
	clientset "k8s.io/client-go/kubernetes"
	"k8s.io/component-base/featuregate"
	"k8s.io/kubernetes/pkg/scheduler"
	schedulerconfig "k8s.io/kubernetes/pkg/scheduler/apis/config"
	configscheme "k8s.io/kubernetes/pkg/scheduler/apis/config/scheme"
	configvalidation "k8s.io/kubernetes/pkg/scheduler/apis/config/validation"
	"k8s.io/utils/ptr"
)

const configVersion = "kubescheduler.config.k8s.io/v1"

type configuration = schedulerconfig.KubeSchedulerConfiguration

var (
	// A single cycle must finish its work before it returns, and must not reuse the previous pod's scores.
	gatesOffForCycles    = []string{"SchedulerAsyncAPICalls", "SchedulerAsyncPreemption", "OpportunisticBatching"}
	gatesOffForTimelines = []string{"SchedulerAsyncAPICalls"}

	knownGates = utilfeature.DefaultMutableFeatureGate.GetAll()
	// Gates are global, so each scenario must undo the settings of earlier ones.
	changedGates = sets.New[string]()
)

func isKnownGate(name string) bool {
	_, isKnown := knownGates[featuregate.Feature(name)]
	return isKnown
}

func gateEnabled(name string) bool {
	return isKnownGate(name) && utilfeature.DefaultFeatureGate.Enabled(featuregate.Feature(name))
}

// resetGates applies the version's defaults, then the disabled gates, then the overrides.
func resetGates(disabled []string, overrides map[string]bool) error {
	values := map[string]bool{}
	for name := range changedGates {
		values[name] = knownGates[featuregate.Feature(name)].Default
	}
	for _, name := range disabled {
		if isKnownGate(name) {
			values[name] = false
		}
	}
	maps.Copy(values, overrides)
	return setGates(values)
}

func setGates(values map[string]bool) error {
	// SetFromMap remembers even the values that it rejects, so try a copy first.
	if err := utilfeature.DefaultMutableFeatureGate.DeepCopy().SetFromMap(values); err != nil {
		return err
	}
	for name := range values {
		changedGates.Insert(name)
	}
	return utilfeature.DefaultMutableFeatureGate.SetFromMap(values)
}

func decodeConfig(raw []byte) (*configuration, error) {
	if len(raw) == 0 {
		raw = fmt.Appendf(nil, `{"apiVersion":%q,"kind":"KubeSchedulerConfiguration"}`, configVersion)
	}
	object, _, err := configscheme.Codecs.UniversalDecoder().Decode(raw, nil, nil)
	if err != nil {
		return nil, err
	}
	config, ok := object.(*configuration)
	if !ok {
		return nil, fmt.Errorf("not a KubeSchedulerConfiguration: %T", object)
	}
	config.APIVersion = configVersion
	return config, nil
}

// configure sets a scenario's feature gates and returns its configuration.
func configure(scenario *Scenario, disabledGates []string) (*configuration, error) {
	if err := resetGates(disabledGates, scenario.FeatureGates); err != nil {
		return nil, err
	}
	config, err := decodeConfig(scenario.Config)
	if err != nil {
		return nil, err
	}
	if err := configvalidation.ValidateKubeSchedulerConfiguration(config); err != nil {
		return nil, err
	}
	if err := requireScriptedExtenders(scenario, config); err != nil {
		return nil, err
	}
	config.Parallelism = 1 // several workers would finish nodes in varying order
	if !scenario.Native {
		config.PercentageOfNodesToScore = ptr.To[int32](100)
		for i := range config.Profiles {
			config.Profiles[i].PercentageOfNodesToScore = nil
		}
	}
	return config, nil
}

// requireScriptedExtenders keeps the scheduler from sending requests to the URLs in a scenario.
func requireScriptedExtenders(scenario *Scenario, config *configuration) error {
	isScripted := len(scenario.ExtenderReplies) > 0 && len(scenario.Timeline) == 0
	for _, extender := range config.Extenders {
		if !isScripted && cmp.Or(extender.FilterVerb, extender.PrioritizeVerb, extender.PreemptVerb, extender.BindVerb) != "" {
			return recorderError("extender %s requires extenderReplies and no timeline", extender.URLPrefix)
		}
	}
	return nil
}

func newScheduler(
	ctx context.Context, client clientset.Interface, factory informers.SharedInformerFactory,
	config *configuration, recorder eventRecorder, options ...scheduler.Option,
) (*scheduler.Scheduler, error) {
	options = append(options,
		scheduler.WithComponentConfigVersion(configVersion),
		scheduler.WithProfiles(config.Profiles...),
		scheduler.WithPercentageOfNodesToScore(config.PercentageOfNodesToScore),
		scheduler.WithParallelism(config.Parallelism),
		scheduler.WithExtenders(config.Extenders...),
		scheduler.WithPodInitialBackoffSeconds(config.PodInitialBackoffSeconds),
		scheduler.WithPodMaxBackoffSeconds(config.PodMaxBackoffSeconds),
	)
	sched, err := scheduler.New(ctx, client, factory, nil, func(string) eventRecorder { return recorder }, options...)
	if err != nil {
		return nil, fmt.Errorf("scheduler.New: %w", err)
	}
	for _, profile := range sched.Profiles {
		if plugin := preemptionPlugin(profile); plugin != nil {
			plugin.Evaluator.PdbLister = sortedPDBLister{plugin.Evaluator.PdbLister}
			sortGroupPDBs(plugin)
		}
	}
	return sched, nil
}

func hasPlugin(plugins schedulerconfig.PluginSet, name string) bool {
	return slices.ContainsFunc(plugins.Enabled, func(plugin schedulerconfig.Plugin) bool { return plugin.Name == name })
}
