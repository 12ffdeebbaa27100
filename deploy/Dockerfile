# An image that can replace the apache/kafka, Confluent and Bitnami images; see docs/reference/container-image.md.
# Build it from the repository root:
#
#   docker build -f deploy/Dockerfile -t jocko .
#   docker run -p 9092:9092 -v jocko:/var/lib/jocko jocko

# Go cross-compiles, so this stage needs no emulation. A builder without BuildKit does not set BUILDPLATFORM.
FROM --platform=${BUILDPLATFORM:-linux} golang:1.26.12 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG TARGETARCH
RUN CGO_ENABLED=0 GOARCH=$TARGETARCH go build -trimpath -ldflags "-s -w" -o /out/jocko ./cmd/jocko

# Health checks in Compose files and Testcontainers' startup scripts need sh, bash and nc.
FROM alpine:3.22
RUN apk add --no-cache bash
COPY deploy/image /usr/lib/jocko
RUN sh /usr/lib/jocko/install
COPY --from=build /out/jocko /usr/bin/jocko
# The release workflow adds the notices to the build context.
COPY LICENSE THIRD_PARTY_NOTICES* /usr/share/doc/jocko/
# The user ID of the apache/kafka and Confluent images, so that their mounted secrets stay readable.
USER 1000:0
ENV JOCKO_CONTAINER=true \
    JOCKO_ADMIN_LISTENER=:9680
# 9092: Kafka clients. 9680: metrics and health checks. By default, neither is authenticated. 9680 also serves the web
# console if there is a SASL listener or JOCKO_CONSOLE_ENABLE is true. 8081: the schema registry, if
# JOCKO_SCHEMA_REGISTRY_LISTENER enables it.
EXPOSE 9092 9680 8081
VOLUME /var/lib/jocko
# Log recovery at startup can take minutes, during which the broker is live but not ready.
HEALTHCHECK --interval=10s --timeout=3s --start-period=5m CMD ["/usr/bin/jocko", "health"]
STOPSIGNAL SIGTERM
ENTRYPOINT ["/usr/lib/jocko/entrypoint"]
CMD ["server"]
