import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join, relative } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { isDeepStrictEqual } from 'node:util'
import type { JsonTestResults } from 'vitest/node'
import { root } from '../conventions/project.js'
import { runJobs } from '../sim/runner/pool.js'
import { type Killer, type SeedKiller, SIMULATIONS, type TestKiller } from './mutant.js'
import { runNode } from './run-node.js'
import { escapeRegExp, filesOf, stemOf } from './test-files.js'

/** The result of running a killer. Only `failed` kills a mutant, and only `passed` qualifies a killer. */
export type Outcome =
  { readonly status: 'passed' } | { readonly status: 'failed' | 'inconclusive'; readonly message: string }

export interface TestResult extends TestKiller {
  /** The first line of the error, or null if the test has passed. */
  readonly error: string | null
}

const FILE_MS_MAX = 120_000
/** A busy machine can cause a timeout, and an undeclared name means that the mutant itself is out of date. */
const INCONCLUSIVE = /(Test|Hook) timed out in|STACK_TRACE_ERROR|ReferenceError/

/** Runs one killer by itself in the working copy at `folder`. */
export async function runKiller(folder: string, killer: Killer): Promise<Outcome> {
  if ('seed' in killer) return runSeed(folder, killer)
  return outcomeOf(killer, await runTests(folder, filesOf(killer), [killer.title]))
}

/**
 * Runs many killers in few processes. A process runs only one test of each file, so that a test that depends on an
 * earlier one fails here as it would by itself.
 */
export async function runKillers(folder: string, killers: readonly Killer[]): Promise<Map<Killer, Outcome>> {
  const outcomes = new Map<Killer, Outcome>()
  const batched: TestKiller[] = []
  for (const killer of killers) {
    // Several mutants may name the same long test.
    const [, known] = [...outcomes].find(([other]) => isDeepStrictEqual(other, killer)) ?? []
    if (known !== undefined) outcomes.set(killer, known)
    else if ('seed' in killer || filesOf(killer).some(isFullTier)) outcomes.set(killer, await runKiller(folder, killer))
    else batched.push(killer)
  }
  for (const round of groupIntoRounds(batched, filesOf)) {
    const titles = round.map(({ title }) => title)
    const results = await runTests(folder, round.flatMap(filesOf), titles)
    for (const killer of round) outcomes.set(killer, outcomeOf(killer, results))
  }
  return outcomes
}

/** Groups items so that no two in a group have a file in common. */
export function groupIntoRounds<T>(items: readonly T[], filesOfItem: (item: T) => readonly string[]): T[][] {
  const rounds: { items: T[]; files: string[] }[] = []
  for (const item of items) {
    const files = filesOfItem(item)
    let round = rounds.find((other) => !other.files.some((file) => files.includes(file)))
    if (round === undefined) {
      round = { items: [], files: [] }
      rounds.push(round)
    }
    round.items.push(item)
    round.files.push(...files)
  }
  return rounds.map((round) => round.items)
}

/**
 * Runs the tests in `files` that have one of `titles`, or else all of them up to the first failure. Returns only those
 * that have finished.
 */
export async function runTests(
  folder: string,
  files: readonly string[],
  titles?: readonly string[],
): Promise<TestResult[]> {
  // Without a file, Vitest would run all of them.
  if (files.length === 0) return []
  const report = join(folder, 'vitest.json')
  const selection = titles === undefined ? '--bail=1' : `--testNamePattern=(${titles.map(escapeRegExp).join('|')})$`
  const options = ['--configLoader=native', '--no-cache', '--reporter=json', `--outputFile=${report}`, selection]
  const paths = files.map((file) => join(folder, file))
  rmSync(report, { force: true })
  await runNode(['node_modules/vitest/vitest.mjs', 'run', ...options, ...paths], {
    cwd: folder,
    timeoutMs: FILE_MS_MAX * files.length,
    // The working copy has compiled the mutant itself, without the type checks that might reject it.
    env: { HOLDFAST_TIER: files.some(isFullTier) ? 'full' : 'all', HOLDFAST_FIRST_FAILURE: '1', TEST_SKIP_BUILD: '1' },
  })
  if (!existsSync(report)) return []
  const { testResults } = JSON.parse(readFileSync(report, 'utf8')) as JsonTestResults
  return testResults.flatMap(({ name, assertionResults }) =>
    assertionResults
      .filter(({ status }) => status === 'passed' || status === 'failed')
      .map(({ title, status, failureMessages }) => ({
        test: stemOf(relative(folder, name)),
        title,
        error: status === 'passed' ? null : firstLine(failureMessages?.[0] ?? status),
      })),
  )
}

export function outcomeOf(killer: TestKiller, results: readonly TestResult[]): Outcome {
  const own = results.filter(({ test, title }) => test === killer.test && title === killer.title)
  if (own.length === 0) {
    return { status: 'inconclusive', message: 'the test is missing or skipped, does not load, or hangs' }
  }
  return classify(own.find(({ error }) => error !== null)?.error ?? null)
}

async function runSeed(folder: string, { simulation, seed }: SeedKiller): Promise<Outcome> {
  const program = relative(root, fileURLToPath(SIMULATIONS[simulation].program))
  let violation: string | null = null
  try {
    await runJobs({
      program: pathToFileURL(join(folder, program)),
      processes: 1,
      jobs: [{ seed }].values(),
      onOutcome: (outcome) => {
        violation = outcome.violation
      },
    })
  } catch (error) {
    return { status: 'inconclusive', message: String(error) }
  }
  return classify(violation)
}

function classify(error: string | null): Outcome {
  if (error === null) return { status: 'passed' }
  return { status: INCONCLUSIVE.test(error) ? 'inconclusive' : 'failed', message: firstLine(error) }
}

function isFullTier(file: string): boolean {
  return file.endsWith('.full.test.ts')
}

function firstLine(text: string): string {
  return text.trim().split('\n', 1)[0]!
}
