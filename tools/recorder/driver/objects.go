// Decoding, defaults and identities of API objects.

package main

import (
	"cmp"
	"encoding/json"
	"fmt"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	"k8s.io/apimachinery/pkg/types"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/tools/cache"
	appsdefaults "k8s.io/kubernetes/pkg/apis/apps/v1"
	coredefaults "k8s.io/kubernetes/pkg/apis/core/v1"
	resourcedefaults "k8s.io/kubernetes/pkg/apis/resource/v1"
	schedulingdefaults "k8s.io/kubernetes/pkg/apis/scheduling/v1"
	storagedefaults "k8s.io/kubernetes/pkg/apis/storage/v1"
)

var (
	strictDecoder = serializer.NewCodecFactory(scheme.Scheme, serializer.EnableStrict).UniversalDeserializer()
	storageCodec  = protobuf.NewSerializer(scheme.Scheme, scheme.Scheme)
	defaulter     = newDefaulter()

	namespacedKinds = sets.New(
		"CompositePodGroup", "ConfigMap", "CronJob", "CSIStorageCapacity", "DaemonSet", "Deployment", "Job",
		"LimitRange", "PersistentVolumeClaim", "Pod", "PodDisruptionBudget", "PodGroup", "ReplicaSet",
		"ReplicationController", "ResourceClaim", "ResourceClaimTemplate", "ResourceQuota", "Secret", "Service",
		"ServiceAccount", "StatefulSet", "Workload",
	)
)

func newDefaulter() *runtime.Scheme {
	defaults := runtime.NewScheme()
	builder := runtime.NewSchemeBuilder(
		appsdefaults.RegisterDefaults,
		coredefaults.RegisterDefaults,
		resourcedefaults.RegisterDefaults,
		schedulingdefaults.RegisterDefaults,
		storagedefaults.RegisterDefaults,
	)
	utilruntime.Must(builder.AddToScheme(defaults))
	return defaults
}

func metadataOf(object runtime.Object) metav1.Object { return must(meta.Accessor(object)) }

func kindOf(object runtime.Object) string { return object.GetObjectKind().GroupVersionKind().Kind }

func keyOf(object runtime.Object) string { return cache.MetaObjectToName(metadataOf(object)).String() }

func compareKeys[T runtime.Object](a, b T) int { return cmp.Compare(keyOf(a), keyOf(b)) }

func (r ObjectReference) key() string {
	if namespacedKinds.Has(r.Kind) {
		return cmp.Or(r.Namespace, metav1.NamespaceDefault) + "/" + r.Name
	}
	return r.Name
}

// isFinishedPod reports whether the field selector of the scheduler's pod informer excludes an object.
func isFinishedPod(object runtime.Object) bool {
	pod, ok := object.(*v1.Pod)
	return ok && (pod.Status.Phase == v1.PodSucceeded || pod.Status.Phase == v1.PodFailed)
}

// decodeObject applies defaults and fills in the metadata that an API server would.
func decodeObject(raw []byte) (runtime.Object, error) {
	object, _, err := strictDecoder.Decode(raw, nil, nil)
	if err != nil {
		return nil, err
	}
	defaulter.Default(object)
	metadata := metadataOf(object)
	if namespacedKinds.Has(kindOf(object)) && metadata.GetNamespace() == "" {
		metadata.SetNamespace(metav1.NamespaceDefault)
	}
	if metadata.GetUID() == "" {
		metadata.SetUID(types.UID(keyOf(object)))
	}
	metadata.SetResourceVersion("1")
	return object, nil
}

// decodeStored also passes the object through etcd's encoding, which turns empty maps and lists into nil.
func decodeStored(raw []byte) (runtime.Object, error) {
	object, err := decodeObject(raw)
	if err != nil {
		return nil, err
	}
	encoded, err := runtime.Encode(storageCodec, object)
	if err != nil {
		return nil, err
	}
	kind := object.GetObjectKind().GroupVersionKind()
	stored, _, err := storageCodec.Decode(encoded, &kind, nil)
	if err != nil {
		return nil, err
	}
	stored.GetObjectKind().SetGroupVersionKind(kind)
	defaulter.Default(stored)
	return stored, nil
}

func decodeAll[T runtime.Object](items []json.RawMessage, decode func([]byte) (runtime.Object, error)) ([]T, error) {
	var objects []T
	for _, raw := range items {
		object, err := decode(raw)
		if err != nil {
			return nil, err
		}
		typed, ok := object.(T)
		if !ok {
			return nil, fmt.Errorf("%s is a %s, expected %T", keyOf(object), kindOf(object), typed)
		}
		objects = append(objects, typed)
	}
	return objects, nil
}

func ofType[T runtime.Object](objects []runtime.Object) []T {
	var matching []T
	for _, object := range objects {
		if typed, ok := object.(T); ok {
			matching = append(matching, typed)
		}
	}
	return matching
}
