package main

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/fluxcd/pkg/kustomize"
	"github.com/fluxcd/pkg/sourceignore"
	"github.com/fluxcd/pkg/ssa/utils"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

type commonMetadata struct{ Labels, Annotations map[string]string }

// artifact copies the files that source-controller would serve to a temporary directory.
func (c *cluster) artifact(sourceName string) string {
	domain := strings.Split(c.checkout, "/")
	patterns := must(sourceignore.LoadIgnorePatterns(c.checkout, domain))
	if source, exists := c.objects[key("GitRepository", "flux-system", sourceName)]; exists {
		text, _, _ := unstructured.NestedString(source.Object, "spec", "ignore")
		patterns = append(patterns, sourceignore.ReadPatterns(strings.NewReader(text), domain)...)
	} else if sourceName != "flux-system" {
		check(fmt.Errorf("GitRepository %s not found", sourceName))
	}
	matcher := sourceignore.NewDefaultMatcher(nil, domain)
	if len(patterns) > 0 {
		matcher = sourceignore.NewMatcher(append(sourceignore.VCSPatterns(domain), patterns...))
	}
	root := must(os.MkdirTemp("", "artifact"))
	check(filepath.WalkDir(c.checkout, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || matcher.Match(strings.Split(path, "/"), entry.IsDir()) {
			return err
		}
		target := root + strings.TrimPrefix(path, c.checkout)
		if entry.IsDir() {
			return os.MkdirAll(target, 0o700)
		}
		check(os.MkdirAll(filepath.Dir(target), 0o700))
		return os.WriteFile(target, must(os.ReadFile(path)), 0o600)
	}))
	return root
}

func (c *cluster) build(resource *object) []*object {
	var spec struct {
		Path           string
		SourceRef      struct{ Name string }
		PostBuild      *struct{ SubstituteStrategy string }
		CommonMetadata commonMetadata
	}
	convert(resource.Object["spec"], &spec)
	root := c.artifact(spec.SourceRef.Name)
	defer os.RemoveAll(root)
	directory := filepath.Join(root, spec.Path)
	must(os.Stat(directory))
	must(kustomize.NewGenerator(root, *resource).WriteFile(directory))
	built := must(kustomize.SecureBuild(root, directory, false))
	if spec.PostBuild != nil {
		always := kustomize.SubstituteWithAlways(spec.PostBuild.SubstituteStrategy == "Always")
		strict := kustomize.SubstituteWithStrict(true)
		for _, manifest := range built.Resources() {
			if must(kustomize.SubstituteVariables(context.Background(), c, *resource, manifest, strict, always)) != nil {
				must(built.Replace(manifest))
			}
		}
	}
	objects := must(utils.ReadObjects(bytes.NewReader(must(built.AsYaml()))))
	utils.SetCommonMetadata(objects, spec.CommonMetadata.Labels, spec.CommonMetadata.Annotations)
	return objects
}
