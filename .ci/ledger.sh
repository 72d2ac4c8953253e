# shellcheck shell=bash
# Selects and runs the parts of .ci/long, and records their passes in the ledger. See docs/internals/testing.md.
# shellcheck source=.ci/steps.sh
source "$(dirname "${BASH_SOURCE[0]}")/steps.sh"

ledger=.ci/ledger.txt
usage="[--list | --stale MINUTES | PART…]"

# Prints a line for each declared part. The lines have dates, so that their order needs no git history.
ledger_lines() {
    printf '%s\n' "${names[@]}" | awk -v ledger="$ledger" '
        BEGIN { while ((getline <ledger) > 0) lines[$1] = $0 }
        { print ($1 in lines) ? lines[$1] : $1 " never - - -" }'
}

# record NAME COMMIT SECONDS ROUNDS
record() {
    {
        flock 9
        {
            echo "#part passed commit seconds rounds"
            ledger_lines | sed "s/^$1 .*/$1 $(date -u +%FT%TZ) $2 $3 $4/"
        } | awk '{ printf "%-22s %-20s %-12s %7s  %s\n", $1, $2, $3, $4, $5 }' >"$scratch/ledger"
        cp "$scratch/ledger" "$ledger"
    } 9<.ci
}

# Prints each part and its last duration, with those that have waited longest first.
stalest_parts() {
    ledger_lines | awk '{ print ($2 == "never" ? 0 : $2), $1, $4 + 0 }' | LC_ALL=C sort -s -k1,1 | cut -d' ' -f2,3
}

# size_of NUMBER | FIRST..END
size_of() {
    [[ $1 =~ ^(([0-9]+)\.\.)?([0-9]+)$ ]] || die "\"$1\" is neither a number nor a range such as 0..20"
    echo $((10#${BASH_REMATCH[3]} - 10#${BASH_REMATCH[2]:-0}))
}

# rounds VARIABLE DEFAULT [MINIMUM]: exports the variable that says how much work a part does. A pass with less than the minimum,
# or than the default if there is none, is not recorded.
rounds() {
    local size
    export "$1=${!1:-$2}"
    size=$(size_of "${!1}")
    if [ "$size" -ge "$(size_of "${3:-$2}")" ]; then echo "$1=${!1}" >>"$scratch/rounds"; fi
}

# Prints the caller's variables that can narrow a check, replace a binary or rewrite the expected results. Unknown ones count too.
overrides() {
    local name
    for name in $(compgen -e); do
        case $name in
        CAUDAL_SEED | PROPTEST_RNG_SEED) ;;
        CAUDAL_LONG | CAUDAL_CI_RUN | CAUDAL_PROFILE | CAUDAL_BROKERS | CAUDAL_CLUSTER_KEY) ;; # set by these scripts
        CAUDAL_* | PROPTEST_* | PYTEST_ADDOPTS | PYTHONOPTIMIZE | LIBRDKAFKA_SETTINGS | UPDATE | RELEASE)
            grep -q "^$name=" "$scratch/rounds" || echo "$name"
            ;;
        esac
    done
}

# tree_matches COMMIT: whether the working tree has exactly the files of this commit, apart from the ledger.
tree_matches() {
    [ -n "$1" ] && git diff --quiet "$1" -- . ":!$ledger" && [ -z "$(git ls-files --others --exclude-standard -- . ":!$ledger")" ]
}

# run_and_record NAME COMMIT. Like run_part, it must not be called in a condition.
run_and_record() {
    local name=$1 commit=$2 seconds result variables amount
    if ! tree_matches "$commit"; then
        echo "ci: $name will not be recorded: commit your changes first"
        commit=
    fi
    : >"$scratch/rounds"
    run_part "$name"
    if ! kill_left_behind; then sed -Ei '$s/ (ok|unfinished)$/ FAILED (it left processes behind)/' "$scratch/times"; fi
    read -r seconds _ _ _ _ result < <(tail -n1 "$scratch/times")
    [ "$result" = ok ] || return 0
    variables=$(overrides | xargs)
    if ! tree_matches "$commit"; then
        echo "ci: $name is not recorded: the working tree differed from the commit on which the run started"
    elif [ -n "$variables" ]; then
        echo "ci: $name is not recorded: these variables may have narrowed it: $variables"
    else
        amount=$(paste -sd, "$scratch/rounds")
        record "$name" "$commit" "$seconds" "${amount:-1}"
        echo "ci: $name is recorded in $ledger"
    fi
}

run_long() {
    local deadline='' commit name seconds
    local -A last_seconds
    if [ "${1:-}" = --stale ]; then
        [[ $# -eq 2 && $2 =~ ^[1-9][0-9]*$ ]] || die "--stale takes a positive number of minutes, and no parts"
        deadline=$(($2 * 60))
        # Such a part stays at the front, and the next run continues it.
        allow_unfinished=1
        selected=()
        while read -r name seconds; do
            selected+=("$name")
            last_seconds[$name]=$seconds
        done < <(stalest_parts)
    else
        select_parts "$@"
    fi
    # Otherwise bash would continue after a program that handles Ctrl-C and exits with 0.
    trap 'exit 130' INT
    # `cargo test` and .ci/run use fixed seeds; these runs explore others. Set the variables to repeat a run.
    export CAUDAL_SEED=${CAUDAL_SEED:-$SRANDOM} PROPTEST_RNG_SEED=${PROPTEST_RNG_SEED:-$SRANDOM}
    echo "seeds: CAUDAL_SEED=$CAUDAL_SEED PROPTEST_RNG_SEED=$PROPTEST_RNG_SEED"
    in_turn tools packages
    commit=$(git rev-parse --short=12 HEAD) || commit=
    # This shell has already read the parts, so reverting a change later does not help.
    tree_matches "$commit" || commit=
    for name in "${selected[@]}"; do
        if [ -n "$deadline" ] && [ $((SECONDS + ${last_seconds[$name]})) -ge "$deadline" ]; then
            echo "ci: no time for $name"
        else
            run_and_record "$name" "$commit"
        fi
    done
}
