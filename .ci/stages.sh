# shellcheck shell=bash
# Runs the stages of .ci/run and .ci/full. A script defines `prepare_machine`, declares each `stage`, and ends with
# `run_stages "$@"`.

names=()
budgets=()
commands=()
lanes=()

# Holds a file for each stage that has passed, with the fingerprint of the code that it checked.
passed_folder="dist/ci/$(basename "$0")"

# stage NAME BUDGET_SECONDS COMMAND...
stage() {
  names+=("$1")
  budgets+=("$2")
  commands+=("$(printf '%q ' "${@:3}")")
  lanes+=(foreground)
}

# background_stage NAME BUDGET_SECONDS COMMAND...
# Such stages run beside the others at a low priority, and so use the cores that those leave idle. They may run several
# times slower than usual, so they must not depend on real time.
background_stage() {
  stage "$1" "$2" nice -n 5 "${@:3}"
  lanes[${#lanes[@]} - 1]=background
}

usage() {
  cat <<TEXT
usage: $0 [--list] [--resume] [STAGE...]

Runs the given stages, or all of them. Later stages run even if one fails. Exceeding a time budget is not a failure.

  --list    print the names of all stages
  --resume  skip the stages that have already passed with exactly this code
TEXT
}

# is_among WORD CANDIDATE...
is_among() {
  local candidate
  for candidate in "${@:2}"; do
    if [ "$candidate" = "$1" ]; then return 0; fi
  done
  return 1
}

# Hashes the commit, the uncommitted changes and the untracked files. Fails outside a Git checkout.
fingerprint() {
  git rev-parse HEAD >/dev/null 2>&1 || return
  {
    git rev-parse HEAD
    git diff --binary HEAD
    git ls-files --others --exclude-standard
    git ls-files --others --exclude-standard | git hash-object --stdin-paths
  } | git hash-object --stdin
}

# has_passed NAME FINGERPRINT
has_passed() {
  [ -n "$2" ] && grep -qsx "$2" "$passed_folder/$1"
}

# summary_line RESULT NAME SECONDS BUDGET_SECONDS
summary_line() {
  printf '%-7s %-20s %5d s of %5d s' "$@"
  if [ "$3" -gt "$4" ]; then printf '  over budget'; fi
}

# run_lane LANE
# Runs the selected stages of a lane one after another, and leaves the summary line of each in the folder $results.
run_lane() {
  local at name started result
  for at in "${!names[@]}"; do
    name=${names[at]}
    if [ "${lanes[at]}" != "$1" ] || ! is_among "$name" "${selected[@]}"; then continue; fi
    if $resumes && has_passed "$name" "$code"; then
      echo "skipped $name, which has already passed" >"$results/$name"
      continue
    fi

    echo "=== $name: ${commands[at]}"
    rm -f "$passed_folder/$name"
    started=$SECONDS
    if eval "${commands[at]}"; then
      result=ok
      mkdir -p "$passed_folder"
      echo "$code" >"$passed_folder/$name"
    else
      result=FAILED
    fi
    summary_line "$result" "$name" $((SECONDS - started)) "${budgets[at]}" >"$results/$name"
  done
}

# The output of the background lane comes last, so that it is not mixed with that of the other stages.
run_lanes() {
  local background
  run_lane background >"$results/background.log" 2>&1 &
  background=$!
  # The stages handle Ctrl-C and exit normally, so Bash would otherwise go on to the next one.
  trap 'kill "$background" 2>/dev/null; exit 130' INT
  run_lane foreground
  wait "$background"
  cat "$results/background.log"
}

# summarize TOTAL_SECONDS
# Fails if a stage has failed, or has ended without a result.
summarize() {
  local failed=() total_budget=0 at name line
  echo '=== stages'
  for at in "${!names[@]}"; do
    name=${names[at]}
    is_among "$name" "${selected[@]}" || continue
    line=$(cat "$results/$name")
    echo "$line"
    if [[ $line == skipped* ]]; then continue; fi
    if [[ $line != ok* ]]; then failed+=("$name"); fi
    if [ "${lanes[at]}" = foreground ]; then total_budget=$((total_budget + budgets[at])); fi
  done
  # Background stages add no time, unless they are the only ones.
  if [ "$total_budget" -gt 0 ]; then printf '%s\n' "$(summary_line '' total "$1" "$total_budget")"; fi
  if [ "${#failed[@]}" -gt 0 ]; then
    echo "To repeat the failed stages: $0 ${failed[*]}"
    return 1
  fi
}

run_stages() {
  local resumes=false selected=() argument code started
  for argument in "$@"; do
    case "$argument" in
      -h | --help)
        usage
        return
        ;;
      --list)
        printf '%s\n' "${names[@]}"
        return
        ;;
      --resume) resumes=true ;;
      *)
        if ! is_among "$argument" "${names[@]}"; then
          echo "unknown argument '$argument'; expected --list, --resume or a stage: ${names[*]}" >&2
          return 2
        fi
        selected+=("$argument")
        ;;
    esac
  done
  if [ "${#selected[@]}" -eq 0 ]; then selected=("${names[@]}"); fi

  trap 'exit 130' INT
  # All stages check the code that is built now, even if it is edited while they run.
  code=$(fingerprint)
  prepare_machine
  started=$SECONDS
  results=$(mktemp -d)
  trap 'rm -rf "$results"' EXIT
  run_lanes
  summarize $((SECONDS - started))
}
