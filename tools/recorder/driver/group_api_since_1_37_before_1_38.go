// The parts of the group API that are alpha in Kubernetes 1.37.

package main

import (
	schedulingv1alpha3 "k8s.io/api/scheduling/v1alpha3"
)

type compositePodGroup = schedulingv1alpha3.CompositePodGroup

func hasGroupPreemptionPolicy() bool { return gateEnabled("PodGroupPreemptionPolicy") }
