import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type SuiteName, suites } from '../sim/entities/seeds.js'
import { CI_SEEDS } from '../sim/runner/ci-seeds.js'
import { runNode } from './run-node.js'
import type { SeedsRun } from './run-seeds.js'
import { exhaustive, properties, type Suite, scenarios, scenariosBySimulation } from './test-suites.js'

/** The kind of test that detected the bug. */
export type TestKind = 'seed' | 'scenario' | 'property' | 'exhaustive' | 'black box'

export interface Detection {
  readonly by: TestKind
  /** The seed, test or run. */
  readonly where: string
  /** The error message in one line. */
  readonly message: string
}

export interface DetectionSearch {
  /** Null if no test detected the bug. */
  readonly detection: Detection | null
  /** Number of seeds that were run. */
  readonly seeds: number
  readonly ms: number
}

export interface SearchOptions {
  /** The compiled working copy to which the mutant was applied. */
  readonly folder: string
  /** Number of processes that run seeds at the same time. */
  readonly jobs: number
  /** How many of the simulation's CI seeds to run, or null for all of them. */
  readonly seeds: number | null
  /** A seed to try by itself before anything else, or null. */
  readonly firstSeed: number | null
  /** The simulation that runs the edited code, unless it is the store's. Only its seeds and scenarios are run then. */
  readonly simulation: SuiteName | undefined
  /** Only test files whose path contains one of these strings are run. */
  readonly tests: readonly string[]
  /** The black-box programs to run last, each with its arguments. */
  readonly soak: readonly (readonly string[])[]
}

/** Vitest's message for a test that exceeded its own time limit. */
const TIMED_OUT = 'Test timed out in'
/** Number of seeds that are run first, as they detect most bugs quickly. */
const FIRST_SEEDS = 20
const SEEDS_MS_MAX = 3_600_000
const SUITE_MS_MAX = 900_000
const SOAK_MS_MAX = 900_000

/**
 * Searches for a test that fails with the mutant applied, trying the cheapest and most effective ones first.
 * Reaching a time limit is never a detection, because a busy machine can cause it without any bug.
 */
export async function findDetection(options: SearchOptions): Promise<DetectionSearch> {
  const { simulation, firstSeed } = options
  const startMs = performance.now()
  const ciSeeds = (simulation ? suites[simulation].seeds : CI_SEEDS).slice(0, options.seeds ?? undefined)
  let seedsRun = 0
  const trySeeds = async (seeds: readonly number[]): Promise<Detection | null> => {
    const result = await runSeeds(options, seeds)
    seedsRun += result.count
    return result.detection
  }

  let detection = firstSeed === null ? null : await trySeeds([firstSeed])
  if (simulation) {
    detection ??= await runSuites(options, 'scenario', scenariosBySimulation[simulation] ?? [])
    detection ??= await trySeeds(ciSeeds)
  } else {
    detection ??= await trySeeds(ciSeeds.slice(0, FIRST_SEEDS))
    detection ??= await runSuites(options, 'scenario', scenarios)
    detection ??= await runSuites(options, 'property', properties)
    detection ??= await runSuites(options, 'exhaustive', exhaustive)
    detection ??= await trySeeds(ciSeeds.slice(FIRST_SEEDS))
    detection ??= await runSoak(options)
  }
  return { detection, seeds: seedsRun, ms: performance.now() - startMs }
}

/** Runs seeds in the working copy until one fails. */
async function runSeeds(
  { folder, jobs, simulation }: SearchOptions,
  seeds: readonly number[],
): Promise<{ count: number; detection: Detection | null }> {
  if (seeds.length === 0) return { count: 0, detection: null }
  const program = join(folder, 'dist', 'test', 'mutants', 'run-seeds.js')
  const args = [program, '--jobs', String(jobs), '--seeds', seeds.join(',')]
  if (simulation) args.push('--suite', simulation)
  const { code, output } = await runNode(args, { cwd: folder, timeoutMs: SEEDS_MS_MAX })
  if (code === null) return { count: 0, detection: null }
  const last = output.trim().split('\n').at(-1)!
  if (code !== 0 || !last.startsWith('{')) throw new Error(`the seeds could not be run:\n${output}`)
  const { count, failed } = JSON.parse(last) as SeedsRun
  if (failed === null) return { count, detection: null }
  return { count, detection: { by: 'seed', where: `seed ${failed.seed}`, message: firstLine(failed.violation) } }
}

async function runSuites(
  { folder, tests }: SearchOptions,
  by: TestKind,
  candidates: readonly Suite[],
): Promise<Detection | null> {
  for (const suite of candidates.filter(({ file }) => tests.some((filter) => file.includes(filter)))) {
    const failure = await runSuite(folder, suite)
    if (failure !== null) return { by, ...failure }
  }
  return null
}

/** Runs one test file at full volume, and returns its first failure or null. */
async function runSuite(folder: string, suite: Suite): Promise<{ where: string; message: string } | null> {
  const reports = mkdtempSync(join(tmpdir(), 'holdfast-mutants-'))
  const report = join(reports, 'vitest.json')
  const titleFilter = suite.tests === undefined ? [] : [`--testNamePattern=${suite.tests.map(escapeRegExp).join('|')}`]
  const vitest = join(folder, 'node_modules', 'vitest', 'vitest.mjs')
  const file = join(folder, 'dist', suite.file.replace(/\.ts$/, '.js'))
  try {
    const { code, output } = await runNode(
      [vitest, 'run', '--bail=1', '--testTimeout=0', '--reporter=json', `--outputFile=${report}`, ...titleFilter, file],
      { cwd: folder, timeoutMs: SUITE_MS_MAX, env: { HOLDFAST_TIER: 'full', HOLDFAST_FIRST_FAILURE: '1' } },
    )
    if (code === 0 || code === null) return null
    const failure = readFirstFailure(report) ?? { where: suite.file, message: firstLine(output) }
    return failure.message.includes(TIMED_OUT) ? null : failure
  } finally {
    rmSync(reports, { recursive: true, force: true })
  }
}

interface VitestReport {
  readonly testResults: readonly {
    readonly message: string
    readonly assertionResults: readonly {
      readonly status: string
      readonly fullName: string
      readonly failureMessages: readonly string[]
    }[]
  }[]
}

function readFirstFailure(path: string): { where: string; message: string } | null {
  let report: VitestReport
  try {
    report = JSON.parse(readFileSync(path, 'utf8')) as VitestReport
  } catch {
    return null
  }
  for (const { assertionResults } of report.testResults) {
    const failed = assertionResults.find(({ status }) => status === 'failed')
    if (failed !== undefined) {
      return { where: failed.fullName.trim(), message: firstLine(failed.failureMessages[0] ?? 'failed') }
    }
  }
  return null
}

async function runSoak({ folder, soak }: SearchOptions): Promise<Detection | null> {
  for (const [program, ...args] of soak) {
    const path = join(folder, 'dist', program!)
    const { code, output } = await runNode([path, ...args], { cwd: folder, timeoutMs: SOAK_MS_MAX })
    if (code === 0 || code === null) continue
    return { by: 'black box', where: [program, ...args].join(' '), message: output.trim().split('\n').at(-1)! }
  }
  return null
}

function firstLine(text: string): string {
  return text.trim().split('\n', 1)[0]!
}

function escapeRegExp(text: string): string {
  return text.replaceAll(/[.*+?^${}()|[\]\\]/g, '\\$&')
}
