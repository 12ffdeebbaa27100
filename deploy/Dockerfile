# An image with one static binary and no shell. Build it from the repository root:
#
#   docker build -f deploy/Dockerfile -t jocko .
#   docker run -p 9092:9092 -v jocko:/var/lib/jocko -e JOCKO_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092 jocko
#
# Clients connect to the advertised listener, so it must be reachable from them.
FROM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG VERSION=
RUN CGO_ENABLED=0 go build -trimpath \
      -ldflags "-s -w ${VERSION:+-X github.com/travisjeffery/jocko/internal/node.Version=$VERSION}" \
      -o /out/usr/bin/jocko ./cmd/jocko && \
    mkdir -p /out/var/lib/jocko /out/tmp /out/etc/ssl/certs && \
    cp /etc/ssl/certs/ca-certificates.crt /out/etc/ssl/certs/

FROM scratch
COPY --from=build --chown=65532:65532 /out/ /
USER 65532:65532
ENV JOCKO_LOG_DIRS=/var/lib/jocko \
    JOCKO_LISTENERS=PLAINTEXT://:9092 \
    JOCKO_ADMIN_LISTENER=:8080
# 9092: Kafka clients. 8080: metrics and health checks. Neither is authenticated; expose 8080 only to monitoring.
EXPOSE 9092 8080
VOLUME /var/lib/jocko
# Log recovery at startup can take minutes, during which the broker is live but not ready.
HEALTHCHECK --interval=10s --timeout=3s --start-period=5m CMD ["/usr/bin/jocko", "health"]
STOPSIGNAL SIGTERM
ENTRYPOINT ["/usr/bin/jocko"]
CMD ["server"]
