import { expect } from 'vitest'
import { z } from 'zod'
import {
  type App,
  entity,
  limit,
  NonRetryableError,
  type Run,
  type RunOptions,
  type WorkflowContext,
  type WorkflowOptions,
  workflow,
} from '../../../../src/app/index.js'
import { idInQueue } from '../../../../src/app/model/workflow/api/queue-ids.js'
import {
  type SimulatedAppOptions,
  type SimulatedCluster,
  type SimulatedHost,
  simulate,
} from '../../../../src/testing/index.js'
import { limitsOf } from './fixtures.js'

export const inOrder = limit('in-order', { concurrency: 1, perKey: true, ordered: true })

/** The two ways of keeping runs in order. */
export const KINDS = ['an ordered limit', 'the option queue'] as const
export type Kind = (typeof KINDS)[number]

/** Returns the workflow option that keeps the runs of each key in order. */
export function orderOption(kind: Kind) {
  return kind === 'the option queue'
    ? { queue: ({ key }: { key: string }) => key }
    : { limit: ({ key }: { key: string }) => inOrder.key(key) }
}

export function runIdOf(kind: Kind, key: string, name: string): string {
  return kind === 'the option queue' ? idInQueue(key, name) : name
}

export const Item = z.object({
  n: z.number().min(0),
  key: z.string(),
  /** 'holds' waits for the signal 'go', and 'falters' succeeds at its third attempt. */
  does: z.enum(['holds', 'fails', 'falters', 'continues']).optional(),
})
export type Item = z.infer<typeof Item>

/** A start as the sender makes it. The default id is the item's key and number. */
export interface Start extends Partial<Item> {
  readonly n: number
  readonly id?: string
  readonly options?: RunOptions
}

export const range = (from: number, to: number) => Array.from({ length: to - from }, (_, at) => from + at)

/** An entity that starts runs in an ordered queue, on a simulated cluster with two hosts. */
export class OrderedApp {
  /** The items whose step has succeeded or failed for good. */
  readonly done: Item[] = []
  readonly warnings: string[] = []
  readonly hosts: SimulatedHost[] = []
  readonly cluster: SimulatedCluster
  readonly deliver
  readonly Sender
  readonly kind: Kind
  app!: App

  constructor(options: Partial<WorkflowOptions<Item>> = {}, { seed = 1, kind = KINDS[0] as Kind } = {}) {
    this.kind = kind
    const ignore = () => {}
    const warn = (...parts: unknown[]) => void this.warnings.push(JSON.stringify(parts))
    this.cluster = simulate({ seed, nodes: 1, logger: { debug: ignore, info: ignore, warn, error: warn } })
    const deliver = this.workflow('deliver', options)
    this.deliver = deliver
    this.Sender = entity(
      'sender',
      { shards: 4, initialState: () => ({ added: 0 }), events: { added: (state) => void state.added++ } },
      {
        commands: {
          add(ctx, starts: readonly Start[]): void {
            ctx.emit('added')
            for (const { id, options, key = 'k', ...item } of starts)
              ctx.send(deliver, runIdOf(kind, key, id ?? `${key}${item.n}`)).start({ ...item, key }, options)
          },
        },
      },
    )
  }

  /** Defines a workflow that records its item in `done`. */
  workflow(name: string, options: Partial<WorkflowOptions<Item>> = {}) {
    const defaults = { ...orderOption(this.kind), onFailure: 'fail', shards: 4 } as const
    const settings: WorkflowOptions<Item> = { ...defaults, ...options, input: Item }
    return workflow<Item>(name, settings, (ctx, item) => this.#work(ctx, item))
  }

  async #work(ctx: WorkflowContext<Item>, item: Item): Promise<void> {
    if (item.does === 'continues') return ctx.continueAsNew({ n: item.n, key: item.key })
    await ctx.step('send', ({ attempt }) => {
      if (item.does === 'falters' && attempt < 3) throw new Error('try again')
      this.done.push(item)
      if (item.does === 'fails') throw new NonRetryableError('refused')
    })
    if (item.does === 'holds') await ctx.waitForSignal('go')
  }

  /** Runs a scenario, after which no permit, waiter, message or open run may be left. `hosts` has each one's modules. */
  async run(
    body: () => Promise<void>,
    {
      hosts = [this.modules, this.modules],
      limits = {},
    }: { hosts?: object[][] } & Pick<SimulatedAppOptions, 'limits'> = {},
  ): Promise<void> {
    const scenario = async () => {
      for (const modules of hosts)
        this.hosts.push(await this.cluster.host({ name: 'test', modules, limits, checkReplay: false }))
      this.app = await this.cluster.app({ name: 'test', timeout: '2m' })
      await body()
      await this.until(async () => (await this.#leftovers()).length === 0)
      expect(await this.#leftovers()).toEqual([])
    }
    await this.cluster.run(scenario, { timeout: '1h' })
    await this.cluster.verify()
  }

  get modules(): object[] {
    return [this.deliver, this.Sender]
  }

  async add(...starts: Start[]): Promise<void> {
    await this.app.entity(this.Sender, 's').add(starts)
  }

  /** Calls the sender once for each number, without waiting in between. */
  async burst(numbers: readonly number[], special: Record<number, Partial<Start>> = {}): Promise<void> {
    await Promise.all(numbers.map((n) => this.add({ n, ...special[n] })))
  }

  idOf(n: number, key = 'k'): string {
    return runIdOf(this.kind, key, `${key}${n}`)
  }

  runOf(n: number, key = 'k'): Run {
    return this.app.getRun('deliver', this.idOf(n, key))
  }

  /** A step that a crash has interrupted runs again, so this leaves out immediate repetitions. */
  orderOf(key = 'k'): number[] {
    const numbers = this.done.filter((item) => item.key === key).map(({ n }) => n)
    return numbers.filter((n, at) => n !== numbers[at - 1])
  }

  async expectOrder(numbers: readonly number[], key = 'k'): Promise<void> {
    await this.until(() => this.orderOf(key).length >= numbers.length)
    expect(this.orderOf(key)).toEqual(numbers)
  }

  /** Gives up after a minute, and leaves it to the caller's assertion to say what is wrong. */
  async until(isMet: () => boolean | Promise<boolean>): Promise<void> {
    const { clock } = this.cluster
    const endMs = clock.nowMs() + 60_000
    while (!(await isMet()) && clock.nowMs() < endMs) await clock.sleep(200)
  }

  sleep(ms: number): Promise<void> {
    return this.cluster.clock.sleep(ms)
  }

  async #leftovers(): Promise<unknown[]> {
    return [
      ...(await limitsOf(this.cluster.db)).filter(({ holders, waiting }) => holders.length + waiting > 0),
      ...(await Array.fromAsync(this.app.listWaitingMessages(this.Sender))),
      ...(await Array.fromAsync(this.app.listRuns({ workflow: this.deliver, status: 'running' }))),
    ]
  }
}
