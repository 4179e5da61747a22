"""One reading of the cluster, and whether the control plane has anything left to do in it."""

from collections import Counter

from tests.accuracy.untidy.clock import epoch_seconds, has_really_passed
from tests.support import manifests as m
from tests.support.node_agents import condition, is_ready, is_terminating


class View:
    def __init__(self, objects) -> None:
        self.objects = objects
        self.pods = self.of_kind("Pod")
        self.live_nodes = {name(node): node for node in self.of_kind("Node") if is_ready(node)}
        self._by_uid = {uid(item): item for item in objects}

    @property
    def version(self):
        return {uid(item): item["metadata"]["resourceVersion"] for item in self.objects}

    def of_kind(self, *kinds):
        return [item for item in self.objects if item["kind"] in kinds]

    def children(self, owner):
        return [item for item in self.objects if uid(owner) in _owner_uids(item)]

    def free_cpu(self):
        """Return the unrequested millicores of each node that works."""
        free = {key: allocatable_cpu(node) for key, node in self.live_nodes.items()}
        for pod in self.pods:
            if pod["spec"].get("nodeName") in free and not is_finished(pod):
                free[pod["spec"]["nodeName"]] -= requested_cpu(pod["spec"])
        return free

    def lacking_pods(self) -> Counter:
        """Count the pods of each app that are unscheduled, or that its controllers cannot create."""
        counts = Counter(app(pod) for pod in self._unscheduled_pods())
        for controller in self._short_controllers():
            counts[app(controller["spec"]["template"])] += self._missing_count(controller)
        return counts

    def controllers_in_backoff(self):
        """Return the controllers that lack a pod which the quota would admit."""
        return [item for item in self._short_controllers() if self._quota_admits(item)]

    def unfinished_work(self) -> str:
        """Name something that the control plane has yet to do, or return an empty string."""
        most_free = max(self.free_cpu().values(), default=0)
        for pod in self._unscheduled_pods():
            if requested_cpu(pod["spec"]) <= most_free or condition(pod, "PodScheduled").get("status") != "False":
                return f"scheduling {name(pod)}"
        for item in self.controllers_in_backoff():
            return f"creating a pod of {name(item)}"
        for item in self.objects:
            if self._is_garbage(item) or not self._is_current(item):
                return f"syncing {item['kind']} {name(item)}"
        return ""

    def _unscheduled_pods(self):
        return [pod for pod in self.pods if is_active(pod) and "nodeName" not in pod["spec"]]

    def _short_controllers(self):
        return [item for item in self.of_kind("ReplicaSet", "StatefulSet", "Job") if self._missing_count(item) > 0]

    def _missing_count(self, controller):
        pods = self.children(controller)
        if is_terminating(controller):
            return 0
        if controller["kind"] == "StatefulSet":  # a replica keeps its name while it terminates
            return controller["spec"]["replicas"] - len(pods)
        if controller["kind"] == "Job":
            has_pod = any(is_active(pod) or pod["status"]["phase"] == "Succeeded" for pod in pods)
            return 0 if has_pod or condition(controller, "Complete") else 1
        return controller["spec"]["replicas"] - sum(map(is_active, pods))

    def _quota_admits(self, controller):
        spec = controller["spec"]["template"]["spec"]
        return all(
            self._quota_usage(entry) + _charge(entry, spec) <= _amount(entry, limit)
            for quota in self.of_kind("ResourceQuota")
            for entry, limit in quota["spec"]["hard"].items()
            if controller["metadata"]["namespace"] == m.NAMESPACE
        )

    def _quota_usage(self, entry):
        pods = [pod for pod in self.pods if pod["metadata"]["namespace"] == m.NAMESPACE]
        if entry != "count/pods":
            pods = [pod for pod in pods if not (is_finished(pod) or is_overdue(pod))]
        return sum(_charge(entry, pod["spec"]) for pod in pods)

    def _is_garbage(self, item):
        """Check whether the garbage collector has yet to act on an object."""
        finalizers = item["metadata"].get("finalizers", ())
        if is_terminating(item):
            return "orphan" in finalizers or ("foregroundDeletion" in finalizers and not self.children(item))
        owners = [self._by_uid.get(owner) for owner in _owner_uids(item)]
        return any(not owner or "foregroundDeletion" in owner["metadata"].get("finalizers", ()) for owner in owners)

    def _is_current(self, item):
        """Check that an object's controller has seen the cluster as it is now, and has acted on it."""
        status = item.get("status", {})
        match item["kind"]:
            case "Node":
                return is_ready(item) or len(item["spec"].get("taints", ())) == 2  # NoSchedule and NoExecute
            case "ResourceQuota":
                used = status.get("used", {})
                return bool(used) and all(_amount(entry, used[entry]) == self._quota_usage(entry) for entry in used)
            case "DaemonSet":
                has_all_pods = len(self.children(item)) == len(self.of_kind("Node"))
                return has_all_pods and status["currentNumberScheduled"] == len(self.live_nodes)
            case "Job":
                is_done = any(pod["status"]["phase"] == "Succeeded" for pod in self.children(item))
                active_count = sum(map(is_active, self.children(item)))
                return bool(condition(item, "Complete")) if is_done else status.get("active", 0) == active_count
            case "Deployment" | "ReplicaSet" | "StatefulSet" if not is_terminating(item):
                is_seen = status.get("observedGeneration") == item["metadata"]["generation"]
                return is_seen and self._has_current_counts(item)
        return True

    def _has_current_counts(self, item):
        children = self.children(item)
        status = item["status"]
        if item["kind"] == "Deployment":
            return bool(children) and all(
                status.get(count, 0) == sum(child["status"].get(count, 0) for child in children)
                for count in ("replicas", "readyReplicas", "availableReplicas")
            )
        pods = [pod for pod in children if item["kind"] == "StatefulSet" or is_active(pod)]
        may_shrink = item["kind"] == "ReplicaSet" or all(is_ready(pod) and is_active(pod) for pod in pods)
        if may_shrink and len(pods) > item["spec"]["replicas"]:
            return False
        return (status.get("replicas", 0), status.get("readyReplicas", 0)) == (len(pods), sum(map(is_ready, pods)))


def name(item):
    return item["metadata"]["name"]


def uid(item):
    return item["metadata"]["uid"]


def app(pod):
    return pod["metadata"]["labels"]["app"]


def allocatable_cpu(node):
    return _millicores(node["status"]["allocatable"]["cpu"])


def is_finished(pod):
    return pod["status"]["phase"] in ("Succeeded", "Failed")


def is_active(pod):
    return not (is_finished(pod) or is_terminating(pod))


def is_overdue(pod):
    """Check whether quotas have stopped counting a pod that does not terminate, as in upstream's `QuotaV1Pod`."""
    metadata = pod["metadata"]
    return is_terminating(pod) and has_really_passed(
        epoch_seconds(metadata["deletionTimestamp"]) + metadata["deletionGracePeriodSeconds"]
    )


def _owner_uids(item):
    return [owner["uid"] for owner in item["metadata"].get("ownerReferences", ())]


def _millicores(quantity):
    return int(quantity[:-1]) if quantity.endswith("m") else int(quantity) * 1000


def requested_cpu(spec):
    return _millicores(spec["containers"][0]["resources"]["requests"]["cpu"])


def _amount(entry, quantity):
    return _millicores(quantity) if entry == "requests.cpu" else int(quantity)


def _charge(entry, spec):
    return requested_cpu(spec) if entry == "requests.cpu" else 1
