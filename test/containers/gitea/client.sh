# SPDX-License-Identifier: PostgreSQL
# shellcheck shell=bash
# shellcheck disable=SC2154  # the step sets the variables
#
# Opens issues through the HTTP interface of the Gitea at $gitea, and checks that it keeps each acknowledged one.

login=(-u alice:wonderland)

# api PATH [JSON]
api() {
    curl -fsS --noproxy '*' -m 30 "${login[@]}" -H 'Content-Type: application/json' ${2:+-d "$2"} \
        "http://$gitea/api/v1/$1"
}

open_issues() {
    local number=0
    while sleep 2; do
        number=$((number + 1))
        api repos/alice/notes/issues "{\"title\": \"note $number\"}" | jq -er .title >>opened || echo >>refused
    done
}

start_gitea_client() {
    wait_for 180 "Gitea answers" api user
    login=(-H "Authorization: token $(api users/alice/tokens '{"name": "test", "scopes": ["all"]}' | jq -r .sha1)")
    api user/repos '{"name": "notes", "auto_init": true}' >/dev/null || bad "Gitea creates a repository"
    : >opened
    : >refused
    daemon issues open_issues
    gitea_continues "has started"
}

has_opened() { [ "$(wc -l <opened)" -ge "$1" ]; }
all_titles() {
    local page=1
    while api "repos/alice/notes/issues?limit=50&sort=oldest&page=$page" | jq -r '.[].title' | grep .; do
        page=$((page + 1))
    done
}
keeps_issues() { sort opened >expected && [ -z "$(all_titles | sort | comm -23 expected -)" ]; }

gitea_continues() {
    wait_for 300 "Gitea writes when it $1" has_opened $(($(wc -l <opened) + 3))
    wait_for 60 "Gitea has each acknowledged issue when it $1" keeps_issues
    good "Gitea $1: 0 of $(wc -l <expected) issues lost, $(wc -l <refused) failed requests so far"
}

check_lost_issue_is_found() {
    say 'never opened' >>opened
    ! keeps_issues || bad "negative control: a lost issue is found"
}
