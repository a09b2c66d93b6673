# kvserver, kvctl and kvagent on Debian. See docs/guides/kubernetes.md.
# /usr/lib/martlet/kvctl is a static kvctl for other images. See docs/guides/containers.md.

FROM docker.io/library/swift:6.3-bookworm AS build
WORKDIR /src
COPY . .
# The context has no .git: pass --build-arg MARTLET_COMMIT="$(Scripts/commit.sh)".
ARG MARTLET_COMMIT
RUN Scripts/package.sh --out /packages

# `--build-context packages=DIRECTORY` replaces this stage with packages that are already built.
FROM scratch AS packages
COPY --from=build /packages /

FROM docker.io/library/debian:bookworm-slim
# The user is created before the package would, so that its ID is fixed. Any other user may create
# the data directory too, which is then private to that user.
RUN --mount=type=bind,from=packages,target=/packages \
    groupadd --gid 10001 martlet \
    && useradd --uid 10001 --gid martlet --home-dir /var/lib/martlet --shell /usr/sbin/nologin martlet \
    && architecture=$(dpkg --print-architecture) \
    && apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends age ca-certificates \
        /packages/martlet_*_"$architecture".deb /packages/martlet-static_*_"$architecture".deb \
    && chmod 1777 /var/lib/martlet \
    && rm -rf /var/lib/apt/lists/* /var/cache/apt/archives/*.deb

# A crashing member keeps its ports until its backtrace is written, so addresses stay unresolved.
# Busy polling would count against a CPU limit.
ENV SWIFT_BACKTRACE=enable=yes,symbolicate=off,registers=none,color=no \
    MARTLET_IDLE_POLL=0 \
    MARTLET_DATA_DIR=/var/lib/martlet/data \
    MARTLET_LISTEN_CLIENT_URLS=http://[::]:2379 \
    MARTLET_ADVERTISE_CLIENT_URLS=http://localhost:2379
USER 10001:10001
VOLUME /var/lib/martlet
EXPOSE 2379 2380
CMD ["kvserver"]
