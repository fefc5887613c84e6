# The image is the Debian package on a Debian base. From the top of the checkout:
#   make deb
#   docker build -f deploy/Dockerfile -t holdfast .
# docs/operating/containers.md explains the arguments.
ARG BASE=debian:12-slim
FROM ${BASE}

ARG PACKAGE=holdfast_*.deb
# yes: with Ceph's tools, which `fence.ceph` runs.
ARG CEPH=no
# `domain.keytab` needs the Kerberos library. Debian compiles the Python modules of `ceph` as it installs them.
RUN --mount=type=bind,target=/context set -eu; \
    case $CEPH in yes) ceph=ceph-common ;; no) ceph= ;; *) echo "CEPH is $CEPH: it must be yes or no" >&2; exit 1 ;; esac; \
    set -- /context/$PACKAGE; \
    [ -f "$1" ] || { echo "there is no $PACKAGE. Next: make deb" >&2; exit 1; }; \
    [ $# = 1 ] || { echo "$# files match $PACKAGE. Next: name one with --build-arg PACKAGE=FILE" >&2; exit 1; }; \
    apt-get update; \
    DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends "$1" libgssapi-krb5-2 $ceph; \
    rm -rf /var/lib/apt/lists/* /var/cache/apt/archives/*.deb; \
    groupadd --gid 10077 holdfast; \
    useradd --uid 10077 --gid 10077 --home-dir /var/lib/holdfast --shell /usr/sbin/nologin holdfast; \
    install -d -o 10077 -g 10077 /var/lib/holdfast /srv/holdfast /srv/holdfast/demo /certs

# A number: Kubernetes cannot check a name against runAsNonRoot.
USER 10077:10077
# By `container`, a node gives advice that can be followed in one.
ENV container=oci HOLDFAST_NODE_LOGTO=stdout PATH=/usr/sbin:/usr/bin:/sbin:/bin:/usr/lib/holdfast
WORKDIR /usr/lib/holdfast
VOLUME ["/var/lib/holdfast"]
EXPOSE 445 2049 7401 7501
HEALTHCHECK --interval=5s --timeout=3s --start-period=20s \
  CMD ["node", "-e", "fetch(`http://${process.env.HOLDFAST_HEALTH ?? '127.0.0.1:7501'}/livez`).then((r) => process.exit(r.ok ? 0 : 1), () => process.exit(1))"]
# node itself is the first process: it gets the SIGTERM of `docker stop` and stops gracefully.
ENTRYPOINT ["node", "--max-semi-space-size=64", "--initial-old-space-size=192", "--no-memory-reducer", "/usr/lib/holdfast/bin/holdfast.js"]
CMD ["node", "--config", "/etc/holdfast/node.yaml"]
