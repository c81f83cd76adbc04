# Build from the root of the repository:
#   npx --yes pnpm@12 tarballs && docker build --pull --file examples/service/Dockerfile --tag notes:1 .
FROM node:22-bookworm-slim
WORKDIR /app
COPY tarballs/quorate-[0-9]*.tgz ./
RUN npm install --ignore-scripts ./quorate-*.tgz fastify@5.12.10 && npm cache clean --force
COPY examples/service/service.js service.mjs
# For kubectl exec POD -- quorate status.
ENV PATH=/app/node_modules/.bin:$PATH
USER 1000:1000
# npm start would not pass SIGTERM on to the service.
CMD ["node", "service.mjs"]
