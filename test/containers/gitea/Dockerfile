# SPDX-License-Identifier: PostgreSQL
#
# Gitea's unchanged program from conda-forge, in an image that needs no registry.
ARG SUITE
FROM debian:${SUITE}-slim
RUN apt-get update && apt-get install -y --no-install-recommends git && useradd -m -u 1000 git
COPY --from=conda gitea /usr/local/bin/
COPY start /usr/local/bin/
USER 1000
WORKDIR /home/git
CMD ["start"]
