package main

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"

	"github.com/fluxcd/pkg/apis/meta"
	"github.com/fluxcd/pkg/chartutil"
	"github.com/fluxcd/pkg/kustomize"
	"github.com/fluxcd/pkg/ssa/utils"
	"github.com/go-logr/logr"
	"helm.sh/helm/v4/pkg/chart/common"
	valuesutil "helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/engine"
	"sigs.k8s.io/kustomize/kyaml/filesys"
)

type chartSpec struct {
	Chart                    string
	SourceRef                struct{ Name string }
	ValuesFiles              []string
	IgnoreMissingValuesFiles bool
}

type releaseSpec struct {
	Chart              struct{ Spec chartSpec }
	Values             map[string]any
	ValuesFrom         []meta.ValuesReference
	Install, Upgrade   struct{ DisableHooks bool }
	PostRenderers      []struct{ Kustomize map[string]any }
	PostRenderStrategy string
	CommonMetadata     commonMetadata
}

func (c *cluster) release(resource *object) []*object {
	var spec releaseSpec
	convert(resource.Object["spec"], &spec)
	isUpgrade := c.releases[resource.GetName()]
	action := spec.Install
	if isUpgrade {
		action = spec.Upgrade
	}
	var objects, hooks []*object
	for _, manifest := range c.template(resource, spec, isUpgrade) {
		isHook := manifest.GetAnnotations()["helm.sh/hook"] != ""
		switch {
		case isHook && action.DisableHooks:
		case isHook && spec.PostRenderStrategy == "nohooks":
			hooks = append(hooks, manifest)
		default:
			objects = append(objects, manifest)
		}
	}
	for _, renderer := range spec.PostRenderers {
		objects = postRender(objects, renderer.Kustomize)
	}
	utils.SetCommonMetadata(objects, spec.CommonMetadata.Labels, spec.CommonMetadata.Annotations)
	objects = append(objects, hooks...)
	for _, manifest := range objects {
		if manifest.GetNamespace() == "" {
			manifest.SetNamespace(resource.GetNamespace())
		}
	}
	c.releases[resource.GetName()] = true
	return objects
}

func (c *cluster) template(resource *object, spec releaseSpec, isUpgrade bool) (objects []*object) {
	root := c.artifact(spec.Chart.Spec.SourceRef.Name)
	defer os.RemoveAll(root)
	chart := must(loader.Load(filepath.Join(root, spec.Chart.Spec.Chart)))
	if len(spec.Chart.Spec.ValuesFiles) > 0 {
		chart.Values = map[string]any{}
	}
	for _, name := range spec.Chart.Spec.ValuesFiles {
		content, err := os.ReadFile(filepath.Join(root, name))
		if !os.IsNotExist(err) || !spec.Chart.Spec.IgnoreMissingValuesFiles {
			chart.Values = chartutil.MergeMaps(chart.Values, must(common.ReadValues(must(content, err))))
		}
	}
	namespace := resource.GetNamespace()
	values := must(chartutil.ChartValuesFromReferences(
		context.Background(), logr.Discard(), c, namespace, spec.Values, spec.ValuesFrom...))
	options := common.ReleaseOptions{
		Name: resource.GetName(), Namespace: namespace, IsUpgrade: isUpgrade, IsInstall: !isUpgrade}
	for _, text := range must(engine.Render(chart, must(valuesutil.ToRenderValues(chart, values, options, nil)))) {
		objects = append(objects, must(utils.ReadObjects(strings.NewReader(text)))...)
	}
	return objects
}

func postRender(objects []*object, kustomization map[string]any) []*object {
	files := filesys.MakeFsInMemory()
	kustomization["resources"] = []string{"all.yaml"}
	check(files.WriteFile("all.yaml", []byte(must(utils.ObjectsToYAML(objects)))))
	check(files.WriteFile("kustomization.yaml", must(json.Marshal(kustomization))))
	text := must(must(kustomize.Build(files, ".")).AsYaml())
	return must(utils.ReadObjects(strings.NewReader(string(text))))
}
