# The programs, built from this checkout: docker build -t slipring .
FROM rust:1-bookworm AS build
WORKDIR /src
COPY . .
RUN cargo build --release --locked --bin slipring-node --bin slipring-admin

FROM debian:bookworm-slim
RUN useradd --system --uid 10001 --home-dir /data slipring && install -d -o slipring -m 700 /data
# Backups in a bucket go over https.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /src/target/release/slipring-node /src/target/release/slipring-admin /usr/local/bin/
USER slipring
ENV SLIPRING__NODE__DATA_DIR=/data
# With --in-memory, serve HTTP on all addresses, because a published port cannot reach loopback.
ENV SLIPRING_IN_MEMORY_HOST=0.0.0.0
VOLUME /data
EXPOSE 7400 8000
HEALTHCHECK --interval=5s --timeout=3s --start-period=30s CMD ["slipring-admin", "status"]
ENTRYPOINT ["slipring-node"]
