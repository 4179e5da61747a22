// Informers without goroutines, whose events the timeline delivers one at a time.

package main

import (
	"context"
	"reflect"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	resourcev1 "k8s.io/api/resource/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/client-go/informers"
	clientset "k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
)

// manualInformer keeps a real indexer and calls its handlers in the order of registration.
type manualInformer struct {
	cache.SharedIndexInformer
	handlers []cache.ResourceEventHandler
}

type registration = cache.ResourceEventHandlerRegistration

type syncedRegistration struct{ registration }

func (syncedRegistration) HasSynced() bool { return true }

var watchedTypes = []runtime.Object{
	&v1.Pod{}, &v1.Node{}, &v1.Namespace{}, &v1.Service{}, &v1.ReplicationController{},
	&v1.PersistentVolume{}, &v1.PersistentVolumeClaim{},
	&appsv1.ReplicaSet{}, &appsv1.StatefulSet{}, &policyv1.PodDisruptionBudget{},
	&storagev1.StorageClass{}, &storagev1.CSINode{}, &storagev1.CSIDriver{},
	&storagev1.CSIStorageCapacity{}, &storagev1.VolumeAttachment{},
	&resourcev1.ResourceClaim{}, &resourcev1.ResourceSlice{}, &resourcev1.DeviceClass{},
}

// typeName returns the kind of an object whose TypeMeta may be empty.
func typeName(object runtime.Object) string { return reflect.TypeOf(object).Elem().Name() }

// installManualInformers must run before the scheduler asks the factory for informers. It returns them by kind.
func installManualInformers(factory informers.SharedInformerFactory) map[string]*manualInformer {
	byKind := map[string]*manualInformer{}
	for _, apiType := range slices.Concat(watchedTypes, taintRuleTypes) {
		watchedType := asWatched(apiType)
		indexers := cache.Indexers{cache.NamespaceIndex: cache.MetaNamespaceIndexFunc}
		informer := &manualInformer{SharedIndexInformer: cache.NewSharedIndexInformer(&cache.ListWatch{}, watchedType, 0, indexers)}
		factory.InformerFor(watchedType, func(clientset.Interface, time.Duration) cache.SharedIndexInformer { return informer })
		byKind[typeName(apiType)] = informer
	}
	return byKind
}

func (m *manualInformer) deliver(before, after runtime.Object, isInitialList bool) {
	if after == nil {
		utilruntime.Must(m.GetIndexer().Delete(before))
	} else {
		utilruntime.Must(m.GetIndexer().Update(after))
	}
	for _, handler := range m.handlers {
		switch {
		case after == nil:
			handler.OnDelete(before)
		case before == nil:
			handler.OnAdd(after, isInitialList)
		default:
			handler.OnUpdate(before, after)
		}
	}
}

func (m *manualInformer) AddEventHandler(handler cache.ResourceEventHandler) (registration, error) {
	m.handlers = append(m.handlers, handler)
	return syncedRegistration{}, nil
}

func (m *manualInformer) AddEventHandlerWithResyncPeriod(handler cache.ResourceEventHandler, _ time.Duration) (registration, error) {
	return m.AddEventHandler(handler)
}

func (m *manualInformer) AddEventHandlerWithOptions(handler cache.ResourceEventHandler, _ cache.HandlerOptions) (registration, error) {
	return m.AddEventHandler(handler)
}

func (*manualInformer) RemoveEventHandler(registration) error { return nil }
func (*manualInformer) HasSynced() bool                       { return true }
func (*manualInformer) Run(<-chan struct{})                   {}
func (*manualInformer) RunWithContext(context.Context)        {}
