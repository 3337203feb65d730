# syntax=docker/dockerfile:1
# The image of peerd, for each platform that has Python and the pinned wheels (amd64, arm64).
FROM python:3.15-slim AS build
COPY . /src
RUN /src/image/install.sh /src /opt/peerd

FROM python:3.15-slim
COPY --from=build /opt/peerd /opt/peerd
# An unprivileged user. It can write only to mounted volumes.
USER 65532:65532
# A fixed threshold keeps the buffers of connections out of glibc's heap. That saves 100 KiB for each peer.
ENV PATH=/opt/peerd/bin:$PATH PYTHONDONTWRITEBYTECODE=1 MALLOC_MMAP_THRESHOLD_=131072
ENTRYPOINT ["peerd"]
CMD ["--help"]
