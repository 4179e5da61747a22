"""A control plane with the real metrics-server, which scrapes a stand-in kubelet. All of it is on 127.0.0.1."""

import ssl
import threading
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import trustme

from tests.support import manifests as m
from tests.support.control_plane import HOST, ControlPlane, free_ports

API_SERVICE = "/apis/apiregistration.k8s.io/v1/apiservices/v1beta1.metrics.k8s.io"
POD_METRICS = "/apis/metrics.k8s.io/v1beta1/pods"
_AGGREGATION_FLAGS = (
    "--proxy-client-cert-file=proxy.pem",
    "--proxy-client-key-file=proxy.pem",
    "--requestheader-client-ca-file=proxy-ca.crt",
    "--requestheader-username-headers=X-Remote-User",
    "--requestheader-group-headers=X-Remote-Group",
    "--requestheader-extra-headers-prefix=X-Remote-Extra-",
)


class MetricsPlane(ControlPlane):
    """A context manager. The containers of each running pod use what `usage` has for its `app` label."""

    def __init__(self, binaries, directory, program):
        super().__init__(binaries, directory, {"kube-apiserver": _AGGREGATION_FLAGS})
        self.usage: dict[str, tuple[int, int]] = {}
        """Millicores and Mi."""
        self._program = program
        self._kubelets = []
        self._ports |= free_ports(["metrics-server"])
        authority = trustme.CA()
        authority.cert_pem.write_to_path(directory / "proxy-ca.crt")
        certificate = authority.issue_cert("proxy", common_name="proxy")
        certificate.private_key_and_cert_chain_pem.write_to_path(directory / "proxy.pem")

    def __exit__(self, *details):
        for kubelet in self._kubelets:
            kubelet.shutdown()
            kubelet.server_close()
        super().__exit__(*details)

    def program(self, name):
        return self._program if name == "metrics-server" else super().program(name)

    def send_signal(self, component, number):
        self._processes[component].send_signal(number)

    def add_kubelet(self, node):
        """Serve the metrics of a node's pods, and publish the address in its status."""
        plane = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self):
                self.send_response(200)
                self.end_headers()
                self.wfile.write("".join(plane._metric_lines(node)).encode())

            def log_message(self, *_):
                pass

        server = ThreadingHTTPServer((HOST, 0), Handler)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.directory / "tls.crt", self.directory / "tls.key")
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self._kubelets.append(server)
        status = {
            "addresses": [{"type": "InternalIP", "address": HOST}],
            "daemonEndpoints": {"kubeletEndpoint": {"Port": server.server_address[1]}},
        }
        self.request("PATCH", f"/api/v1/nodes/{node}/status", {"status": status})

    def _metric_lines(self, node):
        """Yield the lines of a kubelet's /metrics/resource."""
        now = round(datetime.now(UTC).timestamp(), 3)  # noqa: TID251 - a sample must follow its pod
        milliseconds = round(now * 1000)
        for pod in self.items(f"/api/v1/pods?fieldSelector=spec.nodeName={node},status.phase=Running"):
            metadata = pod["metadata"]
            cpu, memory = self.usage[metadata["labels"]["app"]]
            start = datetime.fromisoformat(pod["status"]["startTime"]).timestamp()
            for container in pod["spec"]["containers"]:
                labels = (
                    f'container="{container["name"]}",namespace="{metadata["namespace"]}",pod="{metadata["name"]}"'
                )
                values = {
                    "cpu_usage_seconds_total": (now - start) * cpu / 1000,
                    "memory_working_set_bytes": memory * 2**20,
                    "start_time_seconds": start,
                }
                yield from (f"container_{name}{{{labels}}} {value} {milliseconds}\n" for name, value in values.items())
        yield f"node_cpu_usage_seconds_total {now % 10**6} {milliseconds}\n"
        yield f"node_memory_working_set_bytes {2**30} {milliseconds}\n"

    def start_metrics_server(self):
        """Start it and register its API. An ExternalName Service reaches it without kube-proxy."""
        self._start_server(
            "metrics-server",
            "--metric-resolution=10s",
            "--kubelet-request-timeout=5s",
            "--kubelet-certificate-authority=ca.crt",
            "--kubelet-use-node-status-port",
            "--kubelet-preferred-address-types=InternalIP",
            *(f"--{use}kubeconfig={self.kubeconfig}" for use in ("", "authentication-", "authorization-")),
        )
        reference = {"name": "metrics-server", "namespace": "kube-system"}
        service = m.manifest("v1", "Service", **reference, spec={"type": "ExternalName", "externalName": HOST})
        self.request("POST", "/api/v1/namespaces/kube-system/services", service)
        spec = {
            "group": "metrics.k8s.io",
            "version": "v1beta1",
            "groupPriorityMinimum": 100,
            "versionPriority": 100,
            "insecureSkipTLSVerify": True,
            "service": reference | {"port": self._ports["metrics-server"]},
        }
        collection, _, name = API_SERVICE.rpartition("/")
        self.request("POST", collection, m.manifest("apiregistration.k8s.io/v1", "APIService", name, spec=spec))

    def metrics_reply(self):
        """Return the status of a list of PodMetrics, and the number of its items."""
        response = self.request("GET", POD_METRICS, allow=(404, 503))
        return response.status_code, len(response.json()["items"]) if response.ok else 0
