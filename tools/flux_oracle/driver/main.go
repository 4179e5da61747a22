// Print what Flux would apply for each checkout that is named, as one line of JSON each.
// The checkouts are successive revisions of one repository, whose bootstrap path is ./root.
//
// Flux's and Helm's modules do the work. The controllers' own packages are internal, so this program
// calls those modules in their order.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/controller-runtime/pkg/client"

	corev1 "k8s.io/api/core/v1"
)

type object = unstructured.Unstructured

// cluster holds the objects of one revision, and serves its ConfigMaps and Secrets to Flux.
type cluster struct {
	client.Client
	checkout string
	objects  map[string]*object
	releases map[string]bool
}

type outcome struct {
	Objects []*object `json:"objects"`
	Errors  []string  `json:"errors"`
}

func key(kind, namespace, name string) string { return kind + "/" + namespace + "/" + name }

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(refusal{err})
	}
}

// refusal ends the reconciliation of one resource.
type refusal struct{ error }

func convert(from, to any) { check(json.Unmarshal(must(json.Marshal(from)), to)) }

func (c *cluster) Get(_ context.Context, name client.ObjectKey, into client.Object, _ ...client.GetOption) error {
	kind := "ConfigMap"
	if _, isSecret := into.(*corev1.Secret); isSecret {
		kind = "Secret"
	}
	stored, exists := c.objects[key(kind, name.Namespace, name.Name)]
	if !exists {
		return apierrors.NewNotFound(schema.GroupResource{Resource: kind}, name.Name)
	}
	convert(stored, into)
	return nil
}

func (c *cluster) reconcile(resource *object) (objects []*object, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = cause.(refusal)
		}
	}()
	switch resource.GetKind() {
	case "Kustomization":
		objects = c.build(resource)
	case "HelmRelease":
		objects = c.release(resource)
	}
	return objects, nil
}

func (c *cluster) sync() outcome {
	bootstrap := &object{}
	check(bootstrap.UnmarshalJSON([]byte(`{"apiVersion": "kustomize.toolkit.fluxcd.io/v1", "kind": "Kustomization",
		"metadata": {"name": "flux-system", "namespace": "flux-system"},
		"spec": {"path": "root", "sourceRef": {"name": "flux-system"}}}`)))
	result := outcome{Objects: []*object{}, Errors: []string{}}
	for queue := []*object{bootstrap}; len(queue) > 0; queue = queue[1:] {
		objects, err := c.reconcile(queue[0])
		if err != nil {
			result.Errors = append(result.Errors, fmt.Sprintf("%s/%s: %s", queue[0].GetKind(), queue[0].GetName(), err))
		}
		for _, applied := range objects {
			c.objects[key(applied.GetKind(), applied.GetNamespace(), applied.GetName())] = applied
		}
		result.Objects = append(result.Objects, objects...)
		queue = append(queue, objects...)
	}
	return result
}

func main() {
	releases := map[string]bool{}
	for _, checkout := range os.Args[1:] {
		revision := cluster{checkout: checkout, objects: map[string]*object{}, releases: releases}
		check(json.NewEncoder(os.Stdout).Encode(revision.sync()))
	}
}
