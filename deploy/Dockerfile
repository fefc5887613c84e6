# syntax=docker/dockerfile:1
# Build from the top of the checkout: docker build -f deploy/Dockerfile -t holdfast .
FROM node:24-bookworm-slim AS build
WORKDIR /src
COPY package.json package-lock.json .npmrc ./
RUN npm ci --ignore-scripts --no-audit --no-fund
COPY tsconfig.json ./
COPY scripts scripts
COPY proto proto
COPY bin bin
COPY src src
RUN npm run build && npm prune --omit=dev --no-audit --no-fund

FROM node:24-bookworm-slim
ENV NODE_ENV=production
WORKDIR /opt/holdfast
COPY --from=build /src/package.json ./
COPY --from=build /src/node_modules node_modules
COPY --from=build /src/dist/src dist/src
COPY --from=build /src/proto proto
COPY --from=build /src/bin bin
COPY deploy deploy
# `holdfast certs` runs openssl; `domain.keytab` needs the Kerberos library.
RUN apt-get update && apt-get install -y --no-install-recommends openssl libgssapi-krb5-2 && rm -rf /var/lib/apt/lists/*
RUN useradd --system --uid 10077 holdfast \
 && mkdir -p /var/lib/holdfast /srv/holdfast/demo /certs \
 && chown -R holdfast /var/lib/holdfast /srv/holdfast /certs
USER holdfast
VOLUME ["/var/lib/holdfast", "/srv/holdfast/demo"]
EXPOSE 445 2049 7401 7501
HEALTHCHECK --interval=5s --timeout=3s --start-period=20s \
  CMD ["node", "-e", "fetch(`http://${process.env.HOLDFAST_HEALTH ?? '127.0.0.1:7501'}/livez`).then((r) => process.exit(r.ok ? 0 : 1), () => process.exit(1))"]
# node itself is the first process: it gets the SIGTERM of `docker stop` and stops gracefully.
ENTRYPOINT ["node", "--max-semi-space-size=64", "--initial-old-space-size=192", "bin/holdfast.js"]
CMD ["node", "--config", "/etc/holdfast/node.yaml"]
