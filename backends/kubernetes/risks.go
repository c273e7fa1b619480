package kubernetes

import (
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// stableResources are the resources whose annotations neither Kubernetes nor kubectl rewinds, and whose
// objects neither replaces. Nothing in an object shows what its controller does, so any other resource
// counts as a risk: `kubectl rollout undo` restores the old annotations of a Deployment, Pods and
// Nodes are replaced, and Jobs and Events expire.
var stableResources = []string{
	"configmaps", "leases.coordination.k8s.io", "namespaces", "persistentvolumeclaims", "secrets", "serviceaccounts", "services",
}

// annotationLastApplied holds the manifest that `kubectl apply` last applied.
const annotationLastApplied = "kubectl.kubernetes.io/last-applied-configuration"

// risks returns the reasons why o, the configured object, could lose its locks.
func (c AnnotationConfig) risks(o *object) (risks []string) {
	const remedy = "keep the locks in Leases with Open, or in a ConfigMap of their own"
	if resource := c.Resource.GroupResource().String(); !slices.Contains(stableResources, resource) {
		risks = append(risks, fmt.Sprintf("a controller or kubectl may replace %s or rewind their annotations, "+
			"as `kubectl rollout undo` does to a Deployment; %s", resource, remedy))
	}
	if owner := metav1.GetControllerOf(&o.Metadata); owner != nil {
		risks = append(risks, fmt.Sprintf("the controller of %s %q manages the object, and may overwrite or replace it; %s", owner.Kind, owner.Name, remedy))
	}
	if strings.Contains(o.Metadata.Annotations[annotationLastApplied], prefixRecord) {
		risks = append(risks, "the object's manifest has a copy of a lock, which each `kubectl apply` restores; "+
			"remove the lockproof.dev annotations from the manifest, and run `kubectl apply set-last-applied` on it")
	}
	return risks
}
