# The image of a broker: the static binaries caudal and caudal-lake, and packages/container.toml.
#
#   docker build -f packages/Dockerfile -t caudal .
#   docker run -e CAUDAL_CLUSTER_KEY -p 7171:7171 -p 9092:9092 -v caudal:/var/lib/caudal caudal
FROM rust:1-slim AS build
WORKDIR /caudal
COPY . .
RUN packages/static.sh && packages/image.sh target/release/caudal /image

FROM scratch
COPY --from=build /image/usr /usr
COPY --from=build /image/etc /etc
# Any other uid has group 0 by default. The parent is copied, so that the data directory keeps its mode.
COPY --from=build --chown=10001:0 /image/var/lib /var/lib
COPY --from=build /image/tmp-parent /
USER 10001:10001
VOLUME /var/lib/caudal
WORKDIR /var/lib/caudal
EXPOSE 7171 7172 7173 7174 9092
ENTRYPOINT ["/usr/bin/caudal", "serve", "-c", "/etc/caudal/broker.toml"]
