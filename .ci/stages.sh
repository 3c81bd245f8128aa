# shellcheck shell=bash
# Runs the stages of .ci/run and .ci/full. A script defines `prepare_machine`, declares each `stage`, and ends with
# `run_stages "$@"`.

names=()
budgets=()
commands=()

# Holds a file for each stage that has passed, with the fingerprint of the code that it checked.
passed_folder="dist/ci/$(basename "$0")"

# stage NAME BUDGET_SECONDS COMMAND...
stage() {
  names+=("$1")
  budgets+=("$2")
  commands+=("$(printf '%q ' "${@:3}")")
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

# run_selected RESUMES NAME...
run_selected() {
  local resumes=$1 summary=() failed=() total_budget=0 all_started=$SECONDS
  local at name code started result
  for at in "${!names[@]}"; do
    name=${names[at]}
    is_among "$name" "${@:2}" || continue
    code=$(fingerprint)
    if $resumes && has_passed "$name" "$code"; then
      summary+=("skipped $name, which has already passed")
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
      failed+=("$name")
    fi
    summary+=("$(summary_line "$result" "$name" $((SECONDS - started)) "${budgets[at]}")")
    total_budget=$((total_budget + budgets[at]))
  done

  printf '%s\n' '=== stages' "${summary[@]}" "$(summary_line '' total $((SECONDS - all_started)) "$total_budget")"
  if [ "${#failed[@]}" -gt 0 ]; then
    echo "To repeat the failed stages: $0 ${failed[*]}"
    return 1
  fi
}

run_stages() {
  local resumes=false selected=() argument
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

  # The stages handle Ctrl-C and exit normally, so Bash would otherwise go on to the next one.
  trap 'exit 130' INT
  prepare_machine
  run_selected "$resumes" "${selected[@]}"
}
