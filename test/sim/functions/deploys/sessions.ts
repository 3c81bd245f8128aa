/** Runs that end when they are idle, and whose ids are reused by the starts that feed them. */
import { type App, NonRetryableError, type WorkflowContext, workflow } from '../../../../src/app/index.js'
import type { SeededRandom } from '../../../../src/testing/simulator/world/random.js'
import { ON_PURPOSE } from '../../entities/model.js'
import type { World } from '../../entities/world.js'
import { ignoreExpectedError } from '../../workflows/graphs.js'
import type { Release } from './releases.js'
import { bug } from './subscription-code.js'

const IDLE_MS = 300
const LAST_STEP_MS = 300
/** Each id says how its runs read their signals, and how they end. */
const IDS = ['wait, then return', 'handler, then return', 'wait, then a step', 'wait, then a failure'] as const

interface Item {
  readonly runId: string
  /** Whether it was sent with a start, and not as a plain signal. */
  readonly hasStart: boolean
  isAcknowledged: boolean
  /** The times of the turns that have asked to store it. Replays and further attempts repeat such a time. */
  readonly readers: Set<number>
}

export class SessionWorkload {
  readonly #world: World
  readonly #random: SeededRandom
  readonly #ids: readonly string[]
  /** An item's signal carries its index. */
  readonly #items: Item[] = []
  #isSending = true

  constructor(world: World) {
    this.#world = world
    this.#random = world.cluster.random.fork('sessions')
    this.#ids = [this.#random.pick(IDS.slice(0, 2)), this.#random.pick(IDS.slice(2))]
  }

  definition({ harm }: Release): object {
    return workflow('session', { shards: this.#world.plan.shards }, async (ctx) => {
      await (ctx.runId.startsWith('wait') ? this.#readWithWaits(ctx) : this.#readWithHandler(ctx))
      if (harm === 'a bug in the loop') bug()
      if (!ctx.runId.endsWith('return')) await ctx.step('flush', () => this.#flush(ctx.runId))
      if (ctx.runId.endsWith('failure')) throw new NonRetryableError(ON_PURPOSE)
    })
  }

  async sendUntilDeployed(app: App): Promise<void> {
    await Promise.all(this.#ids.flatMap((id) => [this.#feed(app, id), this.#feed(app, id)]))
  }

  onDeployed(): void {
    this.#isSending = false
  }

  async unfinishedWork(app: App): Promise<string[]> {
    const open: string[] = []
    for await (const { id } of app.listRuns({ workflow: 'session' })) {
      const { status, steps, unreadSignals = [] } = await app.getRun('session', id).describe()
      const isOver = status === (id.endsWith('failure') ? 'failed' : 'completed')
      if (!isOver || unreadSignals.some(({ awaitsSuccessor }) => awaitsSuccessor))
        open.push(`session/${id} is ${status} with ${unreadSignals.length} unread signals (${steps[0]!.error})`)
    }
    return open
  }

  /** Nobody cancels these runs, so a signal with a start must be read. Any other may be listed instead. */
  async audit(app: App): Promise<void> {
    const listed: unknown[] = []
    for await (const { id } of app.listRuns({ workflow: 'session' })) {
      const { unreadSignals = [], discardedSignals } = await app.getRun('session', id).describe()
      listed.push(...[...unreadSignals, ...(discardedSignals?.last ?? [])].map(({ value }) => value))
    }
    this.#world.count('signals listed as unread', listed.length)
    this.#world.count('signals to reused ids', this.#items.filter(({ isAcknowledged }) => isAcknowledged).length)
    for (const [index, { runId, hasStart, isAcknowledged, readers }] of this.#items.entries()) {
      const listings = listed.filter((value) => value === index).length
      const times = readers.size + listings
      if (times <= 1 && (times === 1 || !isAcknowledged) && !(hasStart && listings > 0)) continue
      const what = `the ${hasStart ? 'start with the ' : ''}signal ${index} for session/${runId}`
      this.#world.report([`${what} was read ${readers.size} times, and is listed ${listings} times`])
    }
  }

  async #readWithWaits(ctx: WorkflowContext): Promise<void> {
    for (;;) {
      const index = await ctx.waitForSignal<number>('item', { timeout: IDLE_MS })
      if (index === undefined) return
      await this.#store(ctx, index)
    }
  }

  async #readWithHandler(ctx: WorkflowContext): Promise<void> {
    const queue: number[] = []
    ctx.onSignal('item', (index: number) => void queue.push(index))
    while (await ctx.condition(() => queue.length > 0, { timeout: IDLE_MS })) await this.#store(ctx, queue.shift()!)
  }

  #store(ctx: WorkflowContext, index: number): Promise<void> {
    const { nowMs } = ctx
    return ctx.step('store', () => void this.#items[index]!.readers.add(nowMs))
  }

  async #flush(runId: string): Promise<void> {
    await this.#world.sleep(LAST_STEP_MS)
    const isWaiting = (item: Item) => item.hasStart && item.isAcknowledged && item.readers.size === 0
    if (this.#items.some((item) => item.runId === runId && isWaiting(item))) this.#world.count('successors needed')
  }

  /** The pauses are about as long as a run stays idle, so that many signals come as it ends. */
  async #feed(app: App, runId: string): Promise<void> {
    const random = this.#random
    while (this.#isSending) {
      const item: Item = { runId, hasStart: random.chance(0.75), isAcknowledged: false, readers: new Set() }
      const data = this.#items.length
      this.#items.push(item)
      try {
        if (item.hasStart)
          await app.start('session', null, { id: runId, reuseId: 'ifEnded', withSignal: { name: 'item', data } })
        else await app.getRun('session', runId).signal('item', data)
        item.isAcknowledged = true
      } catch (error) {
        if ((error as { code?: string }).code !== 'NOT_FOUND') ignoreExpectedError(error)
      }
      await this.#world.sleep(random.between(IDLE_MS, random.pick([1.3, 6]) * IDLE_MS))
    }
  }
}
