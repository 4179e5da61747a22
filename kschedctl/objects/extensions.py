"""Extensions of the API server: admission webhooks and CRDs. URLs, certificates and schemas are not read."""

from kschedctl.objects.meta import KubeObject, LabelSelector, OpaqueField, TopLevel


class WebhookRule(KubeObject, frozen=True):
    """The requests that a webhook intercepts."""

    api_groups: tuple[str, ...] = ()
    api_versions: tuple[str, ...] = ()
    operations: tuple[str, ...] = ()
    resources: tuple[str, ...] = ()
    scope: str = ""


class WebhookMatchCondition(KubeObject, frozen=True):
    """A CEL condition that narrows a webhook's requests. Only its presence is read."""

    unread_fields = "expression name"


class WebhookService(KubeObject, frozen=True):
    """The Service that serves a webhook."""

    namespace: str = ""
    name: str = ""

    unread_fields = "path port"


class WebhookClientConfig(KubeObject, frozen=True):
    """How the API server reaches a webhook."""

    service: WebhookService | None = None

    unread_fields = "caBundle url"


class Webhook(KubeObject, frozen=True):
    """One admission webhook. An absent selector matches everything."""

    name: str = ""
    rules: tuple[WebhookRule, ...] = ()
    failure_policy: str = ""
    side_effects: str = ""
    namespace_selector: LabelSelector | None = None
    object_selector: LabelSelector | None = None
    match_conditions: tuple[WebhookMatchCondition, ...] = ()
    client_config: WebhookClientConfig = WebhookClientConfig()

    unread_fields = "admissionReviewVersions matchPolicy reinvocationPolicy timeoutSeconds"


class ValidatingWebhookConfiguration(TopLevel, frozen=True):
    """admissionregistration.k8s.io/v1 ValidatingWebhookConfiguration."""

    webhooks: tuple[Webhook, ...] = ()


class MutatingWebhookConfiguration(TopLevel, frozen=True):
    """admissionregistration.k8s.io/v1 MutatingWebhookConfiguration."""

    webhooks: tuple[Webhook, ...] = ()


class CustomResourceNames(KubeObject, frozen=True):
    """`spec.names` of a CRD."""

    kind: str = ""
    plural: str = ""


class CustomResourceSubresources(KubeObject, frozen=True):
    """The subresources of one version of a CRD."""

    scale: OpaqueField | None = None


class CustomResourceVersion(KubeObject, frozen=True):
    """One version of a CRD."""

    name: str = ""
    subresources: CustomResourceSubresources | None = None


class CustomResourceDefinitionSpec(KubeObject, frozen=True):
    """`spec` of a CRD."""

    group: str = ""
    names: CustomResourceNames = CustomResourceNames()
    versions: tuple[CustomResourceVersion, ...] = ()


class CustomResourceDefinition(TopLevel, frozen=True):
    """apiextensions.k8s.io/v1 CustomResourceDefinition, or the same facts from API discovery."""

    spec: CustomResourceDefinitionSpec = CustomResourceDefinitionSpec()

    @property
    def has_scale(self) -> bool:
        """Whether any version has a scale subresource."""
        return any(version.subresources and version.subresources.scale for version in self.spec.versions)
