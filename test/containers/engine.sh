# SPDX-License-Identifier: PostgreSQL
# shellcheck shell=bash
# shellcheck disable=SC2154,SC2031  # scripts/check-containers and lib.sh set the variables
#
# Starts podman's service in place of a Docker engine, for Docker Compose.

# shellcheck source=test/containers/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

export DOCKER_HOST=unix:///run/pg_ha-podman.sock PG_MAJOR=$major
program=$(find "$dir/tools" -name docker-compose ! -type d -print -quit)
compose() { run_logged compose timeout 600 "$program" "$@" </dev/null; }
docker() { [ "$1" = compose ] && "$program" "${@:2}"; }
export program
export -f docker

# Without systemd, podman has no timer for them.
run_health_checks() {
    local id
    while sleep 5; do
        for id in $(podman ps -q --filter health=starting); do podman healthcheck run "$id" || true; done
    done
}

daemon podman podman system service --time 0 "$DOCKER_HOST"
daemon health run_health_checks
wait_for 30 "podman listens" test -S "${DOCKER_HOST#unix://}"
