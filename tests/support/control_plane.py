"""Run etcd, kube-apiserver, kube-controller-manager and kube-scheduler on 127.0.0.1."""

import contextlib
import json
import re
import secrets
import socket
import subprocess
import time
from pathlib import Path

import requests
import trustme

HOST = "127.0.0.1"
TIMEOUT_SECONDS = 180
"""Only a failing test waits this long."""

_COMPONENTS = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
_CONTROLLERS = (
    "daemonset", "deployment", "disruption", "ephemeral-volume", "garbage-collector", "job", "namespace",
    "node-lifecycle", "persistentvolume-binder", "persistentvolume-protection", "persistentvolumeclaim-protection",
    "pod-garbage-collector", "replicaset", "resourcequota", "serviceaccount", "statefulset", "taint-eviction",
    "horizontal-pod-autoscaler", "resourceclaim", "clusterrole-aggregation",
)  # fmt: skip
_AUDIT_POLICY = {
    "apiVersion": "audit.k8s.io/v1",
    "kind": "Policy",
    "rules": [
        {"level": "Metadata", "resources": [{"group": "", "resources": ["secrets"]}]},
        {"level": "None", "verbs": ["get", "list", "watch"]},
        {"level": "Metadata", "omitStages": ["ResponseComplete"]},
    ],
}
"""Log every write, and every access to a Secret, before it is handled."""
_QUEUE_METRICS = {
    "kube-controller-manager": (
        r'^workqueue_depth\{name="(?:daemonset|deployment|disruption|job|replicaset|resourcequota_\w+|statefulset)"'
        r"\} (\S+)$"
    ),
    "kube-scheduler": r'^scheduler_pending_pods\{queue="(?:active|backoff)"\} (\S+)$',
}


class ControlPlane:
    """A context manager. Keys, data and logs are written to `directory`. `flags` overrides flags by component."""

    environment = (("GOGC", "400"),)

    def __init__(self, binaries: Path, directory: Path, flags: dict[str, tuple[str, ...]] | None = None) -> None:
        self.binaries = binaries
        self.directory = directory
        self._flags = flags or {}
        self.kubeconfig = directory / "kubeconfig"
        self.scheduler_config = directory / "scheduler.json"
        self._processes: dict[str, subprocess.Popen] = {}
        self._ports = free_ports([*_COMPONENTS, "etcd-peer"])
        self._http = requests.Session()
        self._http.trust_env = False  # never through a proxy

    def __enter__(self):
        with contextlib.ExitStack() as on_failure:
            on_failure.push(self)
            self._write_credentials()
            self._start_components()
            on_failure.pop_all()
        return self

    def __exit__(self, *_):
        self._http.close()
        for process in reversed(self._processes.values()):
            process.kill()
            process.wait()

    def program(self, name: str) -> Path:
        """Return the binary of a component."""
        return self.binaries / name

    def stop(self, component: str) -> None:
        """Kill a component for good."""
        process = self._processes.pop(component)
        process.kill()
        process.wait()

    def request(
        self, method, path, body=None, *, allow=(), component="kube-apiserver", patch_type="merge"
    ) -> requests.Response:
        """Send a request. An error status that is not in `allow` raises."""
        syntax = "yaml" if patch_type == "apply" else "json"
        headers = {"Content-Type": f"application/{patch_type}-patch+{syntax}"} if method == "PATCH" else {}
        url = f"https://{HOST}:{self._ports[component]}{path}"
        response = self._http.request(method, url, json=body, headers=headers, timeout=TIMEOUT_SECONDS)
        if not response.ok and response.status_code not in allow:
            raise requests.HTTPError(f"{method} {path}: {response.status_code} {response.text}")
        return response

    def items(self, path) -> list[dict]:
        return self.request("GET", path).json()["items"]

    def watch(self, path):
        """Return an iterator over the lines of a watch."""
        url = f"https://{HOST}:{self._ports['kube-apiserver']}{path}?watch=true&resourceVersion=0"
        return self._http.get(url, stream=True).iter_lines(chunk_size=None)

    def queues_are_empty(self) -> bool:
        """Check that neither a workload controller nor the scheduler has queued work."""
        for component, pattern in _QUEUE_METRICS.items():
            depths = re.findall(pattern, self.request("GET", "/metrics", component=component).text, re.MULTILINE)
            if not depths or any(map(float, depths)):
                return False
        return True

    def wait(self, description, condition):
        """Poll until `condition` returns a true value, and return that value."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while not (value := condition()):
            for name, process in self._processes.items():
                if process.poll() is not None:
                    raise RuntimeError(f"{name} exited:\n{(self.directory / f'{name}.log').read_text()[-2000:]}")
            if time.monotonic() > deadline:
                raise TimeoutError(f"timed out waiting for {description}; logs are in {self.directory}")
            time.sleep(0.1)
        return value

    def _write_credentials(self):
        authority = trustme.CA()
        token = secrets.token_hex(16)
        certificate = authority.issue_cert(HOST)
        self._http.verify = str(self.directory / "ca.crt")
        self._http.headers["Authorization"] = f"Bearer {token}"
        authority.cert_pem.write_to_path(self._http.verify)
        certificate.cert_chain_pems[0].write_to_path(self.directory / "tls.crt")
        certificate.private_key_pem.write_to_path(self.directory / "tls.key")
        (self.directory / "tokens.csv").write_text(f"{token},admin,admin,system:masters\n")
        server = f"https://{HOST}:{self._ports['kube-apiserver']}"
        kubeconfig = {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "e2e",
            "clusters": [{"name": "e2e", "cluster": {"server": server, "certificate-authority": self._http.verify}}],
            "users": [{"name": "admin", "user": {"token": token}}],
            "contexts": [{"name": "e2e", "context": {"cluster": "e2e", "user": "admin"}}],
        }
        self.kubeconfig.write_text(json.dumps(kubeconfig))

    def _start_components(self):
        etcd, peer = (f"http://{HOST}:{self._ports[name]}" for name in ("etcd", "etcd-peer"))
        self._start(
            "etcd",
            f"--listen-client-urls={etcd}",
            f"--advertise-client-urls={etcd}",
            f"--listen-peer-urls={peer}",
            f"--initial-advertise-peer-urls={peer}",
            f"--initial-cluster=default={peer}",
            "--unsafe-no-fsync",
        )
        (self.directory / "audit-policy.json").write_text(json.dumps(_AUDIT_POLICY))
        self._start_server(
            "kube-apiserver",
            "--audit-policy-file=audit-policy.json",
            "--audit-log-path=audit.log",
            f"--etcd-servers={etcd}",
            f"--advertise-address={HOST}",
            "--endpoint-reconciler-type=none",
            "--token-auth-file=tokens.csv",
            "--authorization-mode=RBAC",
            "--enable-admission-plugins=ExtendedResourceToleration",
            "--allow-privileged",  # as in most clusters, so that Pod Security admission decides
            "--service-cluster-ip-range=10.0.0.0/24",
            "--service-account-issuer=e2e",
            "--service-account-key-file=tls.key",
            "--service-account-signing-key-file=tls.key",
            "--default-unreachable-toleration-seconds=1",
        )
        self._wait_until_healthy("kube-apiserver", "/readyz")
        client = [f"--{use}kubeconfig={self.kubeconfig}" for use in ("", "authentication-", "authorization-")]
        client += ["--authentication-skip-lookup", "--leader-elect=false", "--kube-api-qps=200"]
        self._start_server(
            "kube-controller-manager",
            *client,
            "--controllers=" + ",".join(f"{name}-controller" for name in _CONTROLLERS),
            "--flex-volume-plugin-dir=volume-plugins",
            "--node-monitor-grace-period=1000h",  # the stand-in kubelet sends no heartbeats
            "--node-monitor-period=200ms",
            "--node-eviction-rate=100",
            "--pvclaimbinder-sync-period=1s",
            "--resource-quota-sync-period=2s",
        )
        self._write_scheduler_config()
        self._start_server("kube-scheduler", *client, f"--config={self.scheduler_config}")
        self._wait_until_healthy("kube-controller-manager", "/healthz")
        self._wait_until_healthy("kube-scheduler", "/readyz")

    def _write_scheduler_config(self):
        """Configure the default profile, and a `batch` profile that is confined to the batch pool."""
        terms = [{"matchExpressions": [{"key": "pool", "operator": "In", "values": ["batch"]}]}]
        affinity = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}
        plugin = {"name": "NodeAffinity", "args": {"addedAffinity": affinity}}
        config = {
            "apiVersion": "kubescheduler.config.k8s.io/v1",
            "kind": "KubeSchedulerConfiguration",
            "clientConnection": {"kubeconfig": str(self.kubeconfig), "qps": 200},
            "profiles": [
                {"schedulerName": "default-scheduler"},
                {"schedulerName": "batch", "pluginConfig": [plugin]},
            ],
        }
        self.scheduler_config.write_text(json.dumps(config))

    def _start_server(self, name, *flags):
        address = (f"--bind-address={HOST}", f"--secure-port={self._ports[name]}")
        self._start(name, *address, "--tls-cert-file=tls.crt", "--tls-private-key-file=tls.key", *flags)

    def _start(self, name, *flags):
        flags = {flag.partition("=")[0]: flag for flag in (*flags, *self._flags.get(name, ()))}.values()
        # Nothing is inherited, which keeps proxies and the settings of other clusters out.
        with (self.directory / f"{name}.log").open("wb") as log:
            self._processes[name] = subprocess.Popen(
                [self.program(name), *flags], cwd=self.directory, env=dict(self.environment), stdout=log, stderr=log
            )

    def _wait_until_healthy(self, component, path):
        def is_healthy():
            try:
                return self.request("GET", path, component=component).ok
            except requests.RequestException:
                return False

        self.wait(component, is_healthy)


def free_ports(names):
    with contextlib.ExitStack() as sockets:
        return {name: sockets.enter_context(socket.create_server((HOST, 0))).getsockname()[1] for name in names}
