# Build from the root of the repository:
#   npx --yes pnpm@12 tarballs && docker build --pull --file deploy/Dockerfile --tag quorate:0.2.0 .
# Use a maintained version of Node.js, and rebuild the image after each of its security releases.
FROM node:22-bookworm-slim
COPY tarballs/quorate-0.2.0.tgz tarballs/
RUN npm install --global --prefix /usr/local --ignore-scripts ./tarballs/quorate-0.2.0.tgz \
  && npm cache clean --force \
  && install --directory --owner 1000 --group 1000 --mode 700 /var/lib/quorate
# Collecting on the main thread shortens pauses. For the allocator, see "Memory and disk" in docs/guide/production.md.
ENV QUORATE_DATA_DIR=/var/lib/quorate \
  NODE_OPTIONS="--max-semi-space-size=4 --v8-pool-size=1" \
  MALLOC_ARENA_MAX=1 \
  MALLOC_MMAP_THRESHOLD_=524288 \
  MALLOC_TRIM_THRESHOLD_=4194304
USER 1000:1000
VOLUME /var/lib/quorate
EXPOSE 7101
ENTRYPOINT ["quorate"]
CMD ["node"]
