"""Containers, with their resources and ports."""

from msgspec import field

from kschedctl.objects.meta import Int32, KubeObject, ResourceList


class ContainerPort(KubeObject, frozen=True):
    """A port of a container."""

    name: str = ""
    container_port: Int32 = 0
    host_port: Int32 = 0
    host_ip: str = field(default="", name="hostIP")
    protocol: str = ""


class ContainerResourceClaim(KubeObject, frozen=True):
    """A reference from a container to an entry of `spec.resourceClaims`."""

    name: str = ""
    request: str = ""


class ResourceRequirements(KubeObject, frozen=True):
    """Requests and limits."""

    requests: ResourceList = {}
    limits: ResourceList = {}
    claims: tuple[ContainerResourceClaim, ...] = ()


class ContainerRestartRule(KubeObject, frozen=True):
    """One entry of `restartPolicyRules`."""

    action: str = ""

    unread_fields = "exitCodes"


class VolumeMount(KubeObject, frozen=True):
    """The scheduling-relevant fields of a volume mount."""

    bind_mount_options: tuple[str, ...] = ()

    unread_fields = "mountPath mountPropagation name readOnly recursiveReadOnly subPath subPathExpr"


class Container(KubeObject, frozen=True):
    """A container or an init container."""

    name: str = ""
    image: str = ""
    resources: ResourceRequirements = ResourceRequirements()
    ports: tuple[ContainerPort, ...] = ()
    restart_policy: str | None = None
    restart_policy_rules: tuple[ContainerRestartRule, ...] = ()
    volume_mounts: tuple[VolumeMount, ...] = ()

    unread_fields = (
        "args command env envFrom imagePullPolicy lifecycle livenessProbe readinessProbe resizePolicy "
        "securityContext startupProbe stdin stdinOnce terminationMessagePath terminationMessagePolicy "
        "tty volumeDevices workingDir hostCgroupNamespace"
    )

    @property
    def is_sidecar(self) -> bool:
        """Whether an init container keeps running: `restartPolicy: Always`."""
        return self.restart_policy == "Always"
