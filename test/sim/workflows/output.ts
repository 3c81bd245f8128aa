import { isDeepStrictEqual } from 'node:util'
import {
  type App,
  graph,
  type OutputEvent,
  type Run,
  type TaskContext,
  task,
  workflow,
} from '../../../src/app/index.js'
import type { SimHost } from '../../../src/testing/simulator/hosts/host.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { APP, ON_PURPOSE } from '../entities/model.js'
import type { World } from '../entities/world.js'
import { ignoreExpectedError } from './graphs.js'

const RUNS = 6
const PAUSED_RUN = 'paused'
const RETRIES = { maxAttempts: 100, backoff: { initial: 20, max: 200 } }
/** A graph, and a workflow function with an inline step, a task and two rounds. */
const WORKFLOWS = ['speech', 'talk']

/** A chunk names the call of the handler that has written it, and its place among that call's chunks. */
type Chunk = readonly [call: number, index: number]

/**
 * A workload whose steps stream while hosts fail, and whose readers stop and resume. Every reader must see the same
 * events. Between two resets, a step's chunks are the first ones of a single call of its handler. After the last reset,
 * they are all chunks of the call whose result was recorded.
 */
export class OutputWorkload {
  readonly definitions
  readonly #task
  readonly #world: World
  readonly #random: SeededRandom
  readonly #workers: SimHost[] = []
  /** What the reader of each run has seen so far. */
  readonly #seen = new Map<string, OutputEvent[]>()
  #calls = 0
  #pausedRunCalls = 0
  #app!: App

  constructor(world: World) {
    this.#world = world
    this.#random = world.cluster.random.fork('output')
    this.#task = task('speak', RETRIES, (ctx) => this.#speak(ctx))
    const speech = graph('speech', { shards: 1 }, (w, steps: number) => {
      for (let step = 0; step < steps; step++) w.run(this.#task)
    })
    const talk = workflow('talk', { shards: 1 }, async (ctx, earlier: Record<string, Chunk> | null) => {
      const inline = ctx.step('inline', RETRIES, (step) => this.#speak(step))
      if (earlier !== null) return { ...earlier, 'inline@1': await inline }
      const [first, second] = await Promise.all([inline, ctx.run(this.#task)])
      return ctx.continueAsNew({ inline: first, speak: second })
    })
    this.definitions = [speech, talk]
  }

  async drive(app: App): Promise<void> {
    this.#app = app
    await this.#addWorker()
    const driveRun = async (id: string) => {
      await this.#world.sleep(this.#random.between(0, 0.8 * this.#world.plan.store.healedMs))
      const [name, input] = this.#random.pick([
        ['speech', 1],
        ['speech', 2],
        ['talk', null],
        ['talk', null],
      ] as const)
      await this.#readInParts(await app.start(name, input, { id }))
    }
    await Promise.all(Array.from({ length: RUNS }, (_, at) => driveRun(`s${at}`).catch(ignoreExpectedError)))
  }

  /** Pauses a worker in mid-stream until another one has started the step again, so that both write at once. */
  async pauseDuringOutput(): Promise<void> {
    const run = await this.#app.start('speech', 1, { id: PAUSED_RUN })
    for await (const _ of run.output()) break
    const [first] = this.#workers
    first!.pause()
    await this.#addWorker()
    while (this.#pausedRunCalls < 2) await this.#world.sleep(100)
    await this.#world.sleep(300)
    first!.resume()
    await run.result({ timeout: '1m' })
  }

  async unfinishedWork(app: App): Promise<string[]> {
    const open: string[] = []
    for (const name of WORKFLOWS) {
      const { running, stuck } = await app.listRuns({ workflow: name }).counts()
      if (running + stuck > 0) open.push(`${running + stuck} runs of ${name} are open`)
    }
    return open
  }

  async verify(): Promise<void> {
    for (const name of WORKFLOWS) {
      for await (const { id } of this.#app.listRuns({ workflow: name }))
        await this.#verifyRun(this.#app.getRun(name, id))
    }
  }

  async #verifyRun(run: Run): Promise<void> {
    const runName = `${run.workflow}/${run.id}`
    const events = await readAll(run)
    const seen = this.#seen.get(run.id) ?? []
    if (!isDeepStrictEqual([...seen, ...(await readAll(run, seen.at(-1)?.position))], events))
      this.#world.report([`two readers of ${runName} have seen different events`])
    const { steps, result } = await run.describe()
    const results = run.workflow === 'talk' ? Object.entries(result!) : steps.map(({ name, value }) => [name, value])
    for (const [name, value] of results) {
      const ofStep = events.filter(({ step }) => step === name)
      const problem = this.#problemOf(ofStep, value as Chunk)
      if (problem !== null) this.#world.report([`${name} of ${runName} ${problem}`])
    }
  }

  /** `result` is the chunk that the successful call would have written next. */
  #problemOf(events: readonly OutputEvent[], result: Chunk): string | null {
    let expected: Chunk | null = null
    for (const event of events) {
      if (event.type !== 'chunk') {
        this.#world.count('output resets')
        expected = null
        continue
      }
      const [call, index] = event.chunk as Chunk
      if (!isDeepStrictEqual(event.chunk, expected ?? [call, 0]))
        return `has the chunk ${call}.${index} where ${expected?.join('.') ?? 'a first chunk'} belongs`
      expected = [call, index + 1]
    }
    if (isDeepStrictEqual(result, expected ?? [result[0], 0])) return null
    return `has the result of call ${result[0]} with ${result[1]} chunks, but its output ends before ${expected?.join('.')}`
  }

  async #readInParts(run: Run): Promise<void> {
    const seen: OutputEvent[] = []
    this.#seen.set(run.id, seen)
    const healed = new AbortController()
    const { plan, cluster } = this.#world
    void this.#world.sleep(Math.max(0, plan.store.healedMs - cluster.nowMs)).then(() => healed.abort())
    for (let count = -1; count < seen.length; await this.#world.sleep(this.#random.between(0, 300))) {
      count = seen.length
      for await (const event of run.output({ after: seen.at(-1)?.position, signal: healed.signal })) {
        seen.push(event)
        if (this.#random.chance(0.2)) break
      }
    }
  }

  async #addWorker(): Promise<void> {
    const options = { name: APP, tasks: [this.#task], taskLivenessTimeout: '2s' } as const
    this.#workers.push(await this.#world.hosts.add('host', options))
  }

  async #speak({ write, runId }: TaskContext): Promise<Chunk> {
    const random = this.#random
    const call = this.#calls++
    if (runId === PAUSED_RUN) return this.#speakWithPause(call, write)
    const count = random.pick(this.#world.isHealed ? [0, 3] : [0, 1, 10, 40])
    for (let index = 0; index < count; index++) {
      if (random.chance(0.5)) await this.#world.sleep(random.between(0, random.pick([20, 300])))
      write([call, index])
    }
    if (random.chance(0.3)) throw new Error(ON_PURPOSE)
    return [call, count]
  }

  /** The first call goes on only when the second has written as much as it has. */
  async #speakWithPause(call: number, write: TaskContext['write']): Promise<Chunk> {
    this.#pausedRunCalls++
    const isFirst = this.#pausedRunCalls === 1
    write([call, 0])
    while (this.#pausedRunCalls < 2) await this.#world.sleep(100)
    await this.#world.sleep(isFirst ? 600 : 2_000)
    if (isFirst) this.#world.count('chunks of a zombie')
    write([call, 1])
    return [call, 2]
  }
}

async function readAll(run: Run, after?: string): Promise<OutputEvent[]> {
  const events: OutputEvent[] = []
  for await (const event of run.output({ after })) events.push(event)
  return events
}
