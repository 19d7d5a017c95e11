# SPDX-License-Identifier: PostgreSQL
#
# Prints the outcomes that scripts/versions has stored, one file for each run, as two Markdown tables. The exit status
# is 1 unless each of `majors` has a run of all tests, and no run has a flaky or failed test.

FNR == 1 { run = ++runs }
$1 == "run" || $1 == "program" { fact[run, $2] = $3; next }
{ count[run, $1]++ }

# Tests with the same outcome and reason share a row, also across runs.
$1 != "passed" {
    name = $2
    sub(/ on PostgreSQL [0-9]+$/, "", name)
    test = $1 SUBSEP $3 SUBSEP name
    if (!(test in runs_of))
        tests[++test_count] = test
    if (!seen[test, run]++)
        runs_of[test] = runs_of[test] " " run
}

function cell(text) {
    gsub(/\|/, "\\|", text)
    return text == "" ? "none" : text
}

function print_run(run,    part) {
    part = fact[run, "part"] == "" ? "all" : "`" fact[run, "part"] "`"
    printf "| %s | %s | %s | %s | %s | %s | %d | %d | %d | %d |\n", fact[run, "major"], cell(fact[run, "PostgreSQL"]),
        cell(fact[run, "pgBackRest"]), fact[run, "system"], fact[run, "commit"], part, count[run, "passed"],
        count[run, "flaky"], count[run, "failed"], count[run, "skipped"]
    if (part == "all")
        is_whole[fact[run, "major"]] = 1
    if (count[run, "flaky"] + count[run, "failed"] > 0)
        status = 1
}

function print_runs(    wanted, i, run, found) {
    print "| PostgreSQL | build | pgBackRest | system | commit | tests | passed | flaky | failed | skipped |"
    print "|---|---|---|---|---|---|---|---|---|---|"
    for (i = 1; i <= split(majors, wanted, " "); i++) {
        found = 0
        for (run = 1; run <= runs; run++)
            if (fact[run, "major"] == wanted[i]) {
                print_run(run)
                found++
            }
        runs_of_major[wanted[i]] = found
        if (!found)
            printf "| %s | | | | | not run | | | | |\n", wanted[i]
        if (!is_whole[wanted[i]])
            status = 1
    }
}

# The system is named only if a version has several runs.
function labels_of(list,    numbers, i, run, text) {
    for (i = 1; i <= split(list, numbers, " "); i++) {
        run = numbers[i]
        text = text (i > 1 ? ", " : "") fact[run, "major"]
        if (runs_of_major[fact[run, "major"]] > 1)
            text = text " (" fact[run, "system"] (fact[run, "part"] == "" ? "" : ", some tests") ")"
    }
    return text
}

function print_exceptions(    i, fields, row, rows, row_count, names) {
    for (i = 1; i <= test_count; i++) {
        split(tests[i], fields, SUBSEP)
        row = fields[1] " | " labels_of(runs_of[tests[i]]) " | " cell(fields[2])
        if (!(row in names))
            rows[++row_count] = row
        names[row] = names[row] ", " cell(fields[3])
    }
    if (row_count > 0)
        print "\n| outcome | PostgreSQL | reason | tests |\n|---|---|---|---|"
    for (i = 1; i <= row_count; i++)
        print "| " rows[i] " | " substr(names[rows[i]], 3) " |"
}

END {
    print_runs()
    print_exceptions()
    exit status
}
