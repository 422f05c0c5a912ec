# From the source in this checkout:  docker build -t slipring .
# From an unpacked release archive:  docker build -t slipring --build-context release=FOLDER .
FROM rust:1-bookworm AS build
RUN apt-get update && apt-get install -y --no-install-recommends python3
WORKDIR /src
COPY . .
# jemalloc refuses larger pages than it was built for, and Arm kernels have pages of up to 64 KiB.
RUN if [ "$(uname -m)" = aarch64 ]; then export JEMALLOC_SYS_WITH_LG_PAGE=16; fi; \
    cargo build --release --locked --package slipring --bin slipring-node --bin slipring-admin
RUN install -D -t /release/bin target/release/slipring-node target/release/slipring-admin
RUN cp LICENSE /release
RUN python3 packaging/licenses.py "$(rustc --print host-tuple)" >/release/LICENSE-DEPENDENCIES

# A build context of the same name replaces this stage, and then nothing is compiled.
FROM scratch AS release
COPY --from=build /release /

FROM debian:bookworm-slim AS slipring-node
# Backups in a bucket go over https.
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates && rm -rf /var/lib/apt/lists/*
RUN useradd --system --uid 10001 --home-dir /data slipring && install -d -o slipring -m 700 /data
# Compose files for DynamoDB Local mount a volume here, and pass `-dbPath ./data`. A new named volume
# takes the owner of the folder that it covers.
RUN install -d -o slipring /home/dynamodblocal /home/dynamodblocal/data
WORKDIR /home/dynamodblocal
COPY --from=release /bin/slipring-node /bin/slipring-admin /usr/local/bin/
COPY --from=release /LICENSE /LICENSE-DEPENDENCIES /usr/share/doc/slipring/
USER slipring
ENV SLIPRING__NODE__DATA_DIR=/data
# With --in-memory or the flags of DynamoDB Local, serve HTTP on all addresses, because a published
# port cannot reach loopback.
ENV SLIPRING_IN_MEMORY_HOST=0.0.0.0
VOLUME /data
EXPOSE 7400 8000
HEALTHCHECK --interval=5s --timeout=3s --start-period=30s CMD ["slipring-admin", "status"]
ENTRYPOINT ["slipring-node"]

# Replaces amazon/dynamodb-local:  docker build -t slipring-local --target dynamodb-local .
FROM slipring-node AS dynamodb-local
USER root
# The health checks of Compose files call curl.
RUN apt-get update && apt-get install -y --no-install-recommends curl && rm -rf /var/lib/apt/lists/*
# Testcontainers for Go sets the entry point to `java`. The node drops Java's own flags.
RUN ln -s slipring-node /usr/local/bin/java
# Existing volumes belong to DynamoDB Local's user.
RUN useradd --uid 1000 dynamodblocal && chown -R dynamodblocal /home/dynamodblocal
USER dynamodblocal
ENV SLIPRING__NODE__DATA_DIR=slipring-data
ENV SLIPRING__HTTP__LIKE_DYNAMODB_LOCAL=true
CMD ["-jar", "DynamoDBLocal.jar", "-inMemory"]

# The last stage is the default target.
FROM slipring-node
