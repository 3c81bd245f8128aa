import {
  graph,
  type Limits,
  limit,
  type Run,
  type StartOptions,
  type TaskOptions,
  task,
} from '../../../../src/app/index.js'
import { type LimitStatus, readLimits } from '../../../../src/app/runtime/storage/inspect/limits.js'
import type { Holdfast } from '../../../../src/client/index.js'
import type { SimulatedCluster } from '../../../../src/testing/index.js'
import { type Fixture, scenario } from '../entities/fixtures.js'

export interface Work {
  readonly label: string
  readonly ms: number
}

/** Records when handlers start and end, on a cluster's virtual clock. */
export class Calls {
  readonly all: { readonly label: string; readonly startMs: number; endMs: number }[] = []
  cluster!: SimulatedCluster

  async record({ label, ms }: Work): Promise<string> {
    const { clock } = this.cluster
    const call = { label, startMs: clock.nowMs(), endMs: Number.POSITIVE_INFINITY }
    this.all.push(call)
    await clock.sleep(ms)
    call.endMs = clock.nowMs()
    return label
  }

  get labels(): string[] {
    return this.all.map(({ label }) => label)
  }

  /** The most calls that ran at once, of those whose label has this prefix. */
  peak(prefix = ''): number {
    const calls = this.all.filter(({ label }) => label.startsWith(prefix))
    const runningAt = (ms: number) => calls.filter(({ startMs, endMs }) => startMs <= ms && ms < endMs).length
    return Math.max(0, ...calls.map(({ startMs }) => runningAt(startMs)))
  }

  /** The most calls that started in any period of this length. */
  startsPer(periodMs: number): number {
    const startsFrom = (ms: number) => this.all.filter(({ startMs }) => ms <= startMs && startMs < ms + periodMs).length
    return Math.max(0, ...this.all.map(({ startMs }) => startsFrom(startMs)))
  }
}

/** Defines a task with these limits, and a workflow whose only step it is. */
export function limitedApp(limit: Limits, options: TaskOptions = {}) {
  const calls = new Calls()
  const work = task('work', { limit, ...options }, (_, input: Work) => calls.record(input))
  const job = graph('job', { shards: 4 }, (w, input: Work) => w.run(work, input))
  return { calls, work, job, modules: [work, job] }
}

export async function limitsOf(db: Holdfast, app = 'test'): Promise<LimitStatus[]> {
  const found: LimitStatus[] = []
  for await (const status of readLimits(db, app)) found.push(status)
  return found
}

export const one = limit('one', { concurrency: 1 })
export const perKey = limit('per-key', { concurrency: 1, perKey: true })

type Start = (label: string, ms: number, options?: StartOptions) => Promise<Run>

/** Runs a scenario, whose `start` starts the workflow `job`. */
export function withApp(
  { calls, modules, ...options }: { calls: Calls; modules: readonly object[] } & Parameters<typeof scenario>[0],
  body: (fixture: Fixture & { calls: Calls; start: Start; sleep(ms: number): Promise<void> }) => Promise<void>,
) {
  return scenario({ modules, hosts: options.hosts ?? 1, limits: options.limits ?? {} }, (fixture) => {
    calls.cluster = fixture.cluster
    const start: Start = (label, ms, settings) => fixture.app.start('job', { label, ms }, settings)
    return body({ ...fixture, calls, start, sleep: (ms) => fixture.cluster.clock.sleep(ms) })
  })
}

export const resultsOf = async (runs: readonly (Run | Promise<Run>)[]) =>
  Promise.all((await Promise.all(runs)).map((run) => run.result({ timeout: '5m' })))
