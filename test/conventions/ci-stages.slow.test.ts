import { execFileSync, spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { root } from './project.js'

/** Stage b also evaluates `$IN_B`. Stages run in the script's shell, so it can advance the clock `SECONDS`. */
const SCRIPT = `
set -uo pipefail
source "${join(root, '.ci/stages.sh')}"
prepare_machine() { echo prepared; }
stage a 100 echo 'ran a'
stage b 100 eval 'echo ran b; eval "$IN_B"'
stage c 100 echo 'ran c'
run_stages "$@"`

const COMMIT = 'git -c user.name=test -c user.email=test@example.com commit -q --no-gpg-sign -am change'

let folder = ''
const shell = (command: string) => execFileSync('bash', ['-ec', command], { cwd: folder })

function ci(args: readonly string[], inB = 'true') {
  const env = { ...process.env, IN_B: inB }
  const { status, stdout, stderr } = spawnSync('bash', ['ci', ...args], { cwd: folder, env, encoding: 'utf8' })
  const ran = [...stdout.matchAll(/^ran (\w)$/gm)].map(([, name]) => name)
  return { status, stdout, stderr, ran }
}

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'holdfast-ci-'))
  writeFileSync(join(folder, 'ci'), SCRIPT)
  shell(`git init -q; echo dist > .gitignore; touch tracked; git add .; ${COMMIT}; touch untracked`)
})
afterEach(() => rmSync(folder, { recursive: true }))

describe('a CI script', () => {
  it('runs all stages in order, even if they have passed before', () => {
    ci([])
    expect(ci([])).toMatchObject({ status: 0, ran: ['a', 'b', 'c'] })
  })

  it('continues after a failure, and then fails with the command that repeats it', () => {
    const stdout = expect.stringMatching(/FAILED +b .*failed stages: ci b\n$/s)
    expect(ci([], 'false')).toMatchObject({ status: 1, ran: ['a', 'b', 'c'], stdout })
  })

  it('reports what is over budget, without failing', () => {
    const { status, stdout } = ci([], 'SECONDS=$((SECONDS + 400))')
    expect(stdout.match(/\w+(?= +\d+ s of .*over budget)/g)).toEqual(['b', 'total'])
    expect(status).toBe(0)
  })

  it('lists its stages without preparing the machine', () => {
    expect(ci(['--list'])).toMatchObject({ status: 0, stdout: 'a\nb\nc\n' })
  })

  it('runs only the selected stages', () => {
    expect(ci(['c', 'a'])).toMatchObject({ status: 0, ran: ['a', 'c'] })
  })

  it('runs nothing if a stage is unknown', () => {
    expect(ci(['a', 'd'])).toMatchObject({ status: 2, stdout: '', stderr: expect.stringMatching(/'d'.*a b c/) })
  })
})

describe('a background stage', () => {
  /** The stage `early` is declared first, but can end only after stage b has started. */
  function declareEarly(command: string): void {
    const early = `background_stage early 100 timeout 60 sh -c 'until [ -e b-started ]; do sleep 0.1; done; ${command}'`
    writeFileSync(join(folder, 'ci'), SCRIPT.replace('stage a', `${early}\nstage a`))
  }

  it('runs beside the others, and its output comes after theirs', () => {
    declareEarly('echo ran e')
    expect(ci([], 'touch b-started')).toMatchObject({ status: 0, ran: ['a', 'b', 'c', 'e'] })
  })

  it('fails the script if it fails', () => {
    declareEarly('false')
    const stdout = expect.stringMatching(/FAILED +early .*failed stages: ci early\n$/s)
    expect(ci([], 'touch b-started')).toMatchObject({ status: 1, stdout })
  })
})

describe('--resume', () => {
  it('repeats only a stage whose latest run failed', () => {
    ci([])
    ci(['b'], 'false')
    expect(ci(['--resume'])).toMatchObject({ status: 0, ran: ['b'] })
  })

  it('continues with the stage that Ctrl-C interrupted', () => {
    expect(ci([], 'kill -INT $$')).toMatchObject({ status: 130, ran: ['a', 'b'] })
    expect(ci(['--resume'])).toMatchObject({ status: 0, ran: ['b', 'c'] })
  })

  it.each([
    ['a commit', `echo 1 > tracked; ${COMMIT}`],
    ['an edit', 'echo 1 > tracked'],
    ['an edit of an untracked file', 'echo 1 > untracked'],
  ])('starts over after %s', (_, change) => {
    ci([])
    shell(change)
    expect(ci(['--resume']).ran).toEqual(['a', 'b', 'c'])
  })

  it('starts over outside a Git checkout, where it cannot detect changes', () => {
    shell('rm -rf .git')
    ci([])
    expect(ci(['--resume']).ran).toEqual(['a', 'b', 'c'])
  })
})

it.each(['.ci/run', '.ci/full'])('the stages of %s have distinct names', (script) => {
  const names = execFileSync(join(root, script), ['--list'], { encoding: 'utf8' }).trim().split('\n')
  expect(names).toContain('verify')
  expect(names).toEqual([...new Set(names)])
})

it.each(['.ci/run', '.ci/full'])("%s checks the README's commands", (script) => {
  expect(execFileSync(join(root, script), ['--list'], { encoding: 'utf8' }).split('\n')).toContain('readme')
})
