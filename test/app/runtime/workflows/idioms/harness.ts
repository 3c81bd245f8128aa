/** Runs the same programs as plain JavaScript and as workflows, all at once on one simulated cluster. */
import { type Run, workflow } from '../../../../../src/app/index.js'
import type { VirtualClock } from '../../../../../src/testing/index.js'
import { withHost } from '../fixtures.js'

/** The unit of all durations. A host recovers within half of it, so a crash does not change who wins a race. */
const TICK_MS = 10_000
/** No program takes longer. */
const TICKS_MAX = 6

/** The only functions that differ between plain JavaScript and a workflow. */
interface Runtime {
  step<T>(name: string, body: () => T | PromiseLike<T>): Promise<T>
  sleep(ticks: number): Promise<void>
}

interface Tools extends Runtime {
  /** A request to another system, which is an effect. It returns its name. */
  request(name: string, ticks?: number): Promise<string>
  /** A step that makes a request. */
  call(name: string, ticks?: number): Promise<string>
  /** A step that makes a request, and then throws. */
  fail(name: string, ticks?: number, error?: unknown): Promise<never>
}

export type Program = (tools: Tools) => Promise<unknown>
export type Programs = Readonly<Record<string, Program>>

interface Observation {
  readonly result: unknown
  /** The requests, in the order in which they were made. */
  readonly effects: readonly string[]
  /** What the user is told: the error instead of a result, and the run's warnings. */
  readonly reports: readonly string[]
}

interface Observations {
  readonly plain: Observation
  /** The first run ends before the crash. Each of the others meets it in a different tick. */
  readonly runs: readonly Observation[]
}

export interface Comparison {
  readonly logs: readonly string[]
  of(title: string): Observations
}

/** Stands for another system. As with an idempotency key, a request that a crash has interrupted can be made again. */
class Service {
  readonly effects: string[] = []
  readonly #clock: VirtualClock
  readonly #pending = new Map<string, Promise<void>>()
  #interrupted = new Map<string, Promise<void>>()

  constructor(clock: VirtualClock) {
    this.#clock = clock
  }

  async request(name: string, ticks = 1): Promise<string> {
    if (!this.#interrupted.has(name)) this.effects.push(name)
    const response = this.#interrupted.get(name) ?? this.#clock.sleep(ticks * TICK_MS)
    this.#pending.set(name, response)
    await response
    this.#pending.delete(name)
    this.#interrupted.delete(name)
    return name
  }

  onCrash(): void {
    this.#interrupted = new Map(this.#pending)
  }
}

function toolsOf({ step, sleep }: Runtime, service: Service): Tools {
  const request = service.request.bind(service)
  return {
    step,
    sleep,
    request,
    call: (name, ticks) => step(name, () => request(name, ticks)),
    fail: (name, ticks, error) =>
      step(name, async () => {
        await request(name, ticks)
        throw error ?? new Error(`${name} failed`)
      }),
  }
}

function outcomeOf(promise: Promise<unknown>): Promise<Omit<Observation, 'effects'>> {
  return promise.then(
    (result) => ({ result, reports: [] }),
    (error) => ({ result: undefined, reports: [String(error)] }),
  )
}

async function observePlain(program: Program, clock: VirtualClock): Promise<Observation> {
  const service = new Service(clock)
  const runtime: Runtime = {
    step<T>(_name: string, body: () => T | PromiseLike<T>) {
      const promise = new Promise<T>((resolve) => resolve(body()))
      // Node would end the process of the test.
      promise.catch(() => {})
      return promise
    },
    sleep: (ticks) => clock.sleep(ticks * TICK_MS),
  }
  return { ...(await outcomeOf(program(toolsOf(runtime, service)))), effects: service.effects }
}

async function observeRun(run: Run, { effects }: Service): Promise<Observation> {
  const { result, reports } = await outcomeOf(run.result())
  const { warnings = [] } = await run.describe()
  return { result, effects, reports: [...reports, ...warnings] }
}

/** In development, each program has one run and no crash. In production, runs start a tick apart, and the host crashes. */
export async function observe(programs: Programs, mode: 'development' | 'production'): Promise<Comparison> {
  const logs: string[] = []
  const services = new Map<string, Service>()
  const observations = new Map<string, Observations>()
  const main = workflow('main', { shards: 1, onFailure: 'fail' }, (ctx, title: string) => {
    const runtime: Runtime = {
      step: (name, body) => ctx.step(name, { maxAttempts: 1 }, body),
      sleep: (ticks) => ctx.sleep('sleep', ticks * TICK_MS),
    }
    return programs[title]!(toolsOf(runtime, services.get(ctx.runId)!))
  })
  const startTicks = mode === 'development' ? [0] : [...Array(TICKS_MAX + 1).keys()]

  await withHost(
    [main],
    async ({ app, cluster: { clock }, hosts }) => {
      const runAt = async (title: string, tick: number) => {
        await clock.sleep(tick * TICK_MS)
        const id = `run-${services.size}`
        const service = new Service(clock)
        services.set(id, service)
        const run = await app.start(main, title, { id })
        await clock.sleep((TICKS_MAX + 1) * TICK_MS)
        return observeRun(run, service)
      }
      const crash = async () => {
        await clock.sleep((TICKS_MAX + 0.3) * TICK_MS)
        for (const service of services.values()) service.onCrash()
        await hosts[0]!.restart()
      }
      const compare = async ([title, program]: [string, Program]) => {
        const plain = observePlain(program, clock)
        const runs = await Promise.all(startTicks.map((tick) => runAt(title, tick)))
        observations.set(title, { plain: await plain, runs })
      }
      await Promise.all([...Object.entries(programs).map(compare), mode === 'production' && crash()])
      logs.push(...hosts[0]!.logs)
    },
    { checkReplay: mode === 'development' },
  )
  return { logs, of: (title) => observations.get(title)! }
}
