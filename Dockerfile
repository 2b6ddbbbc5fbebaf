# Highwater with everything that it can use. docs/containers.md shows how to run it.
#
#   docker build --tag highwater .
ARG RUST=rust:1-bookworm
ARG BASE=debian:bookworm-slim
# Kubernetes supports a kubectl within one minor version of the cluster.
ARG KUBECTL=registry.k8s.io/kubectl:v1.34.3

FROM $KUBECTL AS kubectl

FROM $RUST AS build
WORKDIR /src
COPY . .
RUN cargo build --release --locked \
    && strip --strip-debug -o /highwater target/release/highwater \
    && rm -rf target

FROM $BASE
# The chart runs `test` and `watch` as this user, for whom Java needs a home directory.
RUN apt-get update \
    && apt-get install -y --no-install-recommends openjdk-17-jre-headless maven e2fsprogs mount faketime ca-certificates \
    && rm -rf /var/lib/apt/lists/* \
    && useradd --uid 65532 --home-dir /tmp --no-log-init highwater
COPY --from=kubectl /bin/kubectl /usr/local/bin/kubectl
COPY --from=build /highwater /usr/local/bin/highwater
# Otherwise every container would download Kafka, and pods often have no route out.
RUN highwater nightly fetch && rm -rf /root/.m2/repository
WORKDIR /work
VOLUME /work/results
ENTRYPOINT ["highwater"]
CMD ["test"]
