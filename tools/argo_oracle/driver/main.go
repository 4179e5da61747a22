// Print what Argo CD's repo server generates for the Application on stdin, from the checkout that is named.
package main

import (
	"context"
	"encoding/json"
	"log"
	"os"
	"path/filepath"

	"github.com/argoproj/argo-cd/v3/pkg/apis/application/v1alpha1"
	"github.com/argoproj/argo-cd/v3/reposerver/apiclient"
	"github.com/argoproj/argo-cd/v3/reposerver/repository"
	"github.com/argoproj/argo-cd/v3/util/argo"
	"github.com/argoproj/argo-cd/v3/util/git"
	"k8s.io/apimachinery/pkg/api/resource"
)

func main() {
	var application v1alpha1.Application
	if err := json.NewDecoder(os.Stdin).Decode(&application); err != nil {
		log.Fatal(err)
	}
	spec := argo.NormalizeApplicationSpec(&application.Spec)
	request := &apiclient.ManifestRequest{
		Repo:              &v1alpha1.Repository{Repo: spec.Source.RepoURL},
		AppName:           application.Name,
		Namespace:         spec.Destination.Namespace,
		ProjectName:       spec.Project,
		ApplicationSource: spec.Source,
	}
	root := os.Args[1]
	response, err := repository.GenerateManifests(context.Background(), filepath.Join(root, spec.Source.Path), root,
		"aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa", request, false, git.NoopCredsStore{}, resource.MustParse("0"), nil)
	outcome := map[string]any{"manifests": response.GetManifests()}
	if err != nil {
		outcome["error"] = err.Error()
	}
	if err := json.NewEncoder(os.Stdout).Encode(outcome); err != nil {
		log.Fatal(err)
	}
}
