// A scheduler with real informers on a fake API client.

package main

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/go-logr/logr"
	v1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/events"
	"k8s.io/klog/v2"
	fwk "k8s.io/kube-scheduler/framework"
	"k8s.io/kubernetes/pkg/scheduler"
	"k8s.io/kubernetes/pkg/scheduler/framework"
)

type cluster struct {
	ctx       context.Context
	stop      context.CancelFunc
	logger    klog.Logger
	client    *fake.Clientset
	factory   informers.SharedInformerFactory
	scheduler *scheduler.Scheduler
	pods      cache.Indexer   // the pod informer's store; writing to it sends no events
	extenders *extenderServer // nil without scripted extenders

	discardClaimWrites atomic.Bool
	claimVersion       atomic.Int64
	generatedNames     atomic.Int64
	openWatches        atomic.Int64
}

// startCluster returns when the scheduler has seen all objects.
func startCluster(objects []runtime.Object, config *configuration) (*cluster, error) {
	c := &cluster{logger: logr.Discard(), client: fake.NewSimpleClientset(objects...)}
	c.ctx, c.stop = context.WithCancel(klog.NewContext(context.Background(), c.logger))
	c.claimVersion.Store(1000)
	c.addReactors()
	c.factory = newInformerFactory(c.client)
	c.pods = c.factory.Core().V1().Pods().Informer().GetIndexer()
	// Request these informers even if no enabled plugin does.
	c.factory.Core().V1().Namespaces().Informer()
	c.factory.Policy().V1().PodDisruptionBudgets().Informer()

	var err error
	c.scheduler, err = newScheduler(c.ctx, c.client, c.factory, config, &events.FakeRecorder{})
	if err == nil {
		err = c.startInformers(objects)
	}
	if err != nil {
		c.stop()
		return nil, err
	}
	return c, nil
}

func closedChannel() <-chan struct{} {
	channel := make(chan struct{})
	close(channel)
	return channel
}

func (c *cluster) startInformers(objects []runtime.Object) error {
	c.factory.Start(c.ctx.Done())
	startedTypes := c.factory.WaitForCacheSync(closedChannel()) // lists the informers without waiting
	return waitFor("informers", func() bool {
		// The fake client loses writes between an informer's list and its watch.
		if int(c.openWatches.Load()) < len(startedTypes) {
			return false
		}
		for _, handler := range c.scheduler.RecorderHandlers() {
			if !handler.HasSynced() {
				return false
			}
		}
		for objectType := range startedTypes {
			if !c.factory.InformerFor(reflect.Zero(objectType).Interface().(runtime.Object), nil).HasSynced() {
				return false
			}
		}
		for _, profile := range c.scheduler.Profiles {
			if !devicesSynced(profile, objects) || !volumesSynced(profile, objects) {
				return false
			}
		}
		return true
	})
}

// devicesSynced checks the DRA caches, which lag behind their informers.
func devicesSynced(profile framework.Framework, objects []runtime.Object) bool {
	manager := profile.SharedDRAManager()
	if manager == nil {
		return true
	}
	claims, err := manager.ResourceClaims().List()
	if err != nil || len(claims) < len(ofType[*resourcev1.ResourceClaim](objects)) {
		return false
	}
	resourceSlices, err := manager.ResourceSlices().ListWithDeviceTaintRules()
	if err != nil || len(resourceSlices) < len(ofType[*resourcev1.ResourceSlice](objects)) {
		return false
	}
	return taintRulesSynced(profile, objects)
}

// syncClaimsAfter runs an action and waits until the scheduler has seen the ResourceClaims that it wrote.
func (c *cluster) syncClaimsAfter(action func()) {
	versionBefore := c.claimVersion.Load()
	action()
	if c.claimVersion.Load() != versionBefore {
		utilruntime.Must(waitFor("ResourceClaims", c.claimsSynced))
	}
}

func (c *cluster) claimsSynced() bool {
	stored := must(c.client.ResourceV1().ResourceClaims("").List(c.ctx, metav1.ListOptions{})).Items
	for _, profile := range c.scheduler.Profiles {
		tracker := profile.SharedDRAManager().ResourceClaims()
		if len(must(tracker.List())) != len(stored) {
			return false
		}
		for _, claim := range stored {
			cached, err := tracker.Get(claim.Namespace, claim.Name)
			if err != nil || cached.ResourceVersion != claim.ResourceVersion {
				return false
			}
		}
	}
	return true
}

func (c *cluster) addReactors() {
	c.client.PrependReactor("list", "*", c.onList)
	c.client.PrependWatchReactor("*", func(action clienttesting.Action) (bool, watch.Interface, error) {
		watcher, err := c.client.Tracker().Watch(action.GetResource(), action.GetNamespace())
		c.openWatches.Add(1)
		return true, watcher, err
	})
	// The driver applies pod changes itself, so that no informer event races with the next cycle.
	for _, verb := range []string{"delete", "patch", "update"} {
		c.client.PrependReactor(verb, "pods", func(clienttesting.Action) (bool, runtime.Object, error) {
			return true, &v1.Pod{}, nil
		})
	}
	c.client.PrependReactor("create", "resourceclaims", c.onCreateClaim)
	c.client.PrependReactor("update", "resourceclaims", c.onUpdateClaim)
	c.client.PrependReactor("delete", "resourceclaims", func(clienttesting.Action) (bool, runtime.Object, error) {
		return c.discardClaimWrites.Load(), nil, nil
	})
}

// onList sorts by key, as an API server does. This decides the node order and ties between victims.
func (c *cluster) onList(action clienttesting.Action) (bool, runtime.Object, error) {
	kind := action.(clienttesting.ListActionImpl).GetKind()
	list, err := c.client.Tracker().List(action.GetResource(), kind, action.GetNamespace())
	if err != nil {
		return true, nil, err
	}
	items := must(meta.ExtractList(list))
	slices.SortFunc(items, compareKeys)
	return true, list, meta.SetList(list, items)
}

func (c *cluster) onCreateClaim(action clienttesting.Action) (bool, runtime.Object, error) {
	claim := action.(clienttesting.CreateAction).GetObject().(*resourcev1.ResourceClaim).DeepCopy()
	if claim.Name == "" {
		claim.Name = fmt.Sprintf("%sg%04d", claim.GenerateName, c.generatedNames.Add(1))
	}
	claim.Namespace = cmp.Or(claim.Namespace, action.GetNamespace())
	claim.UID = types.UID(keyOf(claim))
	claim.ResourceVersion = fmt.Sprint(c.claimVersion.Add(1))
	if c.discardClaimWrites.Load() {
		return true, claim, nil
	}
	return true, claim, c.client.Tracker().Create(action.GetResource(), claim, claim.Namespace)
}

func (c *cluster) onUpdateClaim(action clienttesting.Action) (bool, runtime.Object, error) {
	claim := action.(clienttesting.UpdateAction).GetObject().(*resourcev1.ResourceClaim).DeepCopy()
	if c.discardClaimWrites.Load() {
		return true, claim, nil
	}
	claim.ResourceVersion = fmt.Sprint(c.claimVersion.Add(1))
	return true, claim, c.client.Tracker().Update(action.GetResource(), claim, claim.Namespace)
}

func (c *cluster) storePod(pod *v1.Pod) { utilruntime.Must(c.pods.Update(pod)) }

func (c *cluster) dropPod(pod *v1.Pod) { utilruntime.Must(c.pods.Delete(pod)) }

// storedPod returns nil if the pod does not exist.
func (c *cluster) storedPod(key string) *v1.Pod {
	object, _, _ := c.pods.GetByKey(key)
	pod, _ := object.(*v1.Pod)
	return pod
}

func (c *cluster) updateSnapshot() {
	utilruntime.Must(c.scheduler.Cache.UpdateSnapshot(c.logger, c.scheduler.RecorderSnapshot()))
}

func (c *cluster) nodes() []fwk.NodeInfo { return must(c.scheduler.RecorderSnapshot().List()) }

func (c *cluster) profileOf(pod *v1.Pod) framework.Framework {
	return c.scheduler.Profiles[pod.Spec.SchedulerName]
}
