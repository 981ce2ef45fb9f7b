# From the top of the tree: docker build -f conf/container/Dockerfile -t dfs:0.10.0 .
# docs/containers.md describes the image.
FROM debian:13-slim AS build
WORKDIR /src
COPY Makefile ./
COPY conf/package/install-raft.sh conf/package/
RUN apt-get update && apt-get install -y --no-install-recommends busybox ca-certificates e2fsprogs git make tzdata xfsprogs && \
    make deps-build
COPY . .
# The commit for `dfs version`, if the tree cannot tell it, as in a git worktree.
ARG COMMIT=
# Compiler options in place of the Makefile's "-O2 -g1".
ARG OPT=
RUN make -j"$(nproc)" dfs ${COMMIT:+"COMMIT=$COMMIT"} ${OPT:+"OPT=$OPT"}
# With "libgd.so.3", dfs supports image scaling, and the result is several times as large.
ARG LIBRARIES=
RUN conf/container/make-root.sh dfs /image "$LIBRARIES"

FROM scratch
COPY --from=build /image /
# S3 checks keys, so it listens on all addresses.  The other ports stay on the container's loopback until DFS_IP is set.
ENV PATH=/usr/bin \
    TMPDIR=/dev/shm \
    DFS_DIR=/data \
    DFS_S3_IP_BIND=0.0.0.0 \
    DFS_PROBESOCKET=/dev/shm/dfs.probe
USER 10001:10001
WORKDIR /data
VOLUME /data
EXPOSE 8333
HEALTHCHECK --interval=10s --timeout=10s --start-period=1m CMD ["dfs", "probe"]
ENTRYPOINT ["dfs"]
CMD ["server"]
