import {
  type App,
  entity,
  limit,
  NonRetryableError,
  RejectedError,
  type StepOutcome,
  type TaskContext,
  task,
  workflow,
} from '../../../src/app/index.js'
import type { Holdfast, Transaction } from '../../../src/client/index.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { ON_PURPOSE } from '../entities/model.js'
import type { World } from '../entities/world.js'
import { paddedReceiptOf, type Receipt, type Request } from './interpreter.js'
import type { Journals } from './journals.js'

export const RETRIES = { maxAttempts: 100, backoff: { initial: 50, max: 300 } } as const
export const IMPATIENT = { maxAttempts: 1, timeout: 300 } as const
const GATE_POLL_MS = 200
const ITEMS = 'items'

/** One call of the handler of a step. */
export interface Attempt {
  readonly request: Request
  /** The `number` of its receipt. */
  readonly number: number
  /** How many entries of the round's journal were committed when it started. */
  readonly entries: number
}

/** Names the item that a request takes. A child that is retried takes its items again, as another run. */
export function itemOf({ runId, site }: Request): string {
  return `${runId} ${site}`
}

/**
 * The outside world of the random programs. Each step takes one item, and its compensation gives the item back. Inline
 * steps and tasks take theirs from an external system with idempotency keys, commands from an entity, and transactions from the store.
 */
export class Bank {
  readonly attempts: Attempt[] = []
  readonly pool = limit('pool', { concurrency: 2 })
  readonly charge = task('charge', RETRIES, (ctx, request: Request) => this.handle(ctx, request))
  readonly refund = task('refund', RETRIES, ({ compensates }, { status }: StepOutcome<Receipt>) => {
    this.#world.count(`compensated: ${status}`)
    if (status !== 'failed') this.#voided.add(compensates!)
  })

  readonly release = workflow('release', { shards: 1 }, (ctx, item: string) =>
    ctx.transaction('release', RETRIES, (tx) => tx.increment([ITEMS, item], -1)),
  )

  readonly stock = entity(
    'stock',
    {
      shards: 1,
      initialState: (): Record<string, number> => ({}),
      events: {
        added(taken, [item, count]: [string, number]) {
          taken[item] = (taken[item] ?? 0) + count
        },
      },
    },
    {
      commands: {
        take: (ctx, request: Request): Receipt => {
          const receipt = this.#begin(request)
          if (this.#declines(request)) throw new RejectedError('DECLINED')
          ctx.emit('added', [itemOf(request), 1])
          return receipt
        },
        give: (ctx, item: string) => ctx.emit('added', [item, -1]),
      },
      views: { taken: (taken) => taken },
    },
  )

  readonly #world: World
  readonly #journals: Journals
  readonly #random: SeededRandom
  /** The item of each idempotency key. A key that is voided stays so, even if its charge arrives later. */
  readonly #charges = new Map<string, string>()
  readonly #voided = new Set<string>()
  readonly #declined = new Set<string>()
  readonly #openGates = new Set<string>()

  constructor(world: World, journals: Journals) {
    this.#world = world
    this.#journals = journals
    this.#random = world.cluster.random.fork('bank')
  }

  /** The body of all inline steps and of the task. It writes the number of its receipt to the run's output. */
  async handle(ctx: TaskContext, request: Request): Promise<Receipt> {
    const random = this.#random
    const receipt = this.#begin(request)
    if (this.#declines(request)) throw new NonRetryableError(ON_PURPOSE, { code: 'DECLINED' })
    if (request.type === 'step' || request.type === 'task') this.#take(ctx.idempotencyKey, itemOf(request))
    else await this.#passGate(ctx, request)
    if (writesOutput(request)) ctx.write(receipt.number)
    if (random.chance(0.6)) await this.#world.sleep(random.between(0, random.pick([5, 100, 800])))
    if (random.chance(0.5)) ctx.signal.throwIfAborted()
    if (!this.#world.isHealed && random.chance(0.1)) throw new Error(ON_PURPOSE)
    return receipt
  }

  /** The body of all transaction steps. Only the step itself keeps it from being applied twice. */
  async transact(tx: Transaction, request: Request): Promise<Receipt> {
    const random = this.#random
    const receipt = this.#begin(request)
    tx.increment([ITEMS, itemOf(request)], 1)
    if (this.#declines(request)) throw new NonRetryableError(ON_PURPOSE, { code: 'DECLINED' })
    if (!this.#world.isHealed) await this.#world.sleep(random.between(0, random.pick([5, IMPATIENT.timeout, 800])))
    return receipt
  }

  /**
   * A replay must stop at a step whose argument has changed, before it gets the result. The audit rarely sees if it does
   * not, because the old code explains the whole run unless another changed step follows.
   */
  checkArgument(request: Request, { number }: Receipt): void {
    const source = this.attempts[number]?.request
    if (request.padding || source?.site !== request.site || source.argument === request.argument) return
    this.#world.report([`the ${request.type} ${request.site} got the result of a call with another argument`])
  }

  /** Returns how many times each item is held. */
  async holdings(app: App, db: Holdfast): Promise<Map<string, number>> {
    const held = new Map(Object.entries(await app.entity(this.stock, 'all').query('taken')))
    for (const [key, item] of this.#charges) if (!this.#voided.has(key)) held.set(item, (held.get(item) ?? 0) + 1)
    for await (const { key, value } of db.scan<number>({ prefix: [ITEMS] }))
      held.set((key as readonly string[])[1]!, Number(value))
    return held
  }

  #begin(request: Request): Receipt {
    const receipt = request.padding ? paddedReceiptOf(request) : { site: request.site, number: this.attempts.length }
    const { length: entries } = this.#journals.entriesOf(request.runId, request.round)
    this.attempts.push({ request: { ...request }, number: receipt.number, entries })
    this.#world.count('attempts')
    return receipt
  }

  #take(key: string, item: string): void {
    const earlier = this.#charges.get(key) ?? item
    if (earlier !== item) this.#world.report([`${earlier} and ${item} have the same idempotency key`])
    this.#charges.set(key, item)
  }

  async #passGate({ signal }: TaskContext, { type, runId, round }: Request): Promise<void> {
    const gate = `${runId} ${round}`
    if (type === 'open gate') this.#openGates.add(gate)
    while (type === 'wait for gate' && !this.#openGates.has(gate)) {
      signal.throwIfAborted()
      await this.#world.sleep(GATE_POLL_MS)
    }
  }

  #declines({ site, declines }: Request): boolean {
    const isFirst = !this.#declined.has(site)
    this.#declined.add(site)
    return declines === 'always' || (declines === 'once' && isFirst)
  }
}

export function takesItem({ type }: Request): boolean {
  return type === 'step' || type === 'task' || type === 'command' || type === 'transaction'
}

export function writesOutput({ type, site }: Request): boolean {
  return (type === 'step' || type === 'task') && site.endsWith('1')
}
