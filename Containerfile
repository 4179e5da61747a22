# Any glibc image with Python 3.11 to 3.14, its venv module and CA certificates, and either git or apt-get.
ARG BASE_IMAGE=docker.io/library/python:3.13-slim

FROM ${BASE_IMAGE} AS build
WORKDIR /src
ENV PIP_NO_CACHE_DIR=1 PIP_DISABLE_PIP_VERSION_CHECK=1
COPY requirements.lock packaging/extras.lock ./
RUN python3 -m venv /opt/kschedctl \
    && /opt/kschedctl/bin/pip install --quiet --require-hashes --only-binary :all: -r requirements.lock -r extras.lock
COPY pyproject.toml setup.py README.md LICENSE NOTICE ./
COPY kschedctl kschedctl
COPY commands commands
# With --no-index, a dependency that the lock files lack fails the build.
RUN /opt/kschedctl/bin/pip install --quiet --no-index --no-build-isolation '.[mcp,prometheus,sweep]' \
    && /opt/kschedctl/bin/pip uninstall --quiet --yes pip setuptools

FROM ${BASE_IMAGE}
LABEL org.opencontainers.image.title="kschedctl" \
      org.opencontainers.image.description="What-if analyzer for the Kubernetes scheduler" \
      org.opencontainers.image.licenses="Apache-2.0"
# `render` always needs git. Users mount helm and kustomize, which are single files, in their deploy tool's versions.
RUN command -v git || (apt-get update -qq && apt-get install -qq --no-install-recommends git && rm -rf /var/lib/apt/lists/*)
# The Python images ship without bytecode, and a non-root user cannot cache it.
RUN python3 -m compileall -q -x '/tests?/' "$(python3 -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')"
COPY --from=build /opt/kschedctl /opt/kschedctl
ENV PATH=/opt/kschedctl/bin:/usr/local/bin:/usr/bin:/bin
# The user has no home directory, and Helm cannot download a chart without a cache.
ENV HELM_CACHE_HOME=/tmp/helm
WORKDIR /data
# Numeric, so that the kubelet can verify runAsNonRoot.
USER 65532:65532
ENTRYPOINT ["kschedctl"]
CMD ["--help"]
