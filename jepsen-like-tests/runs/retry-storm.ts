import { ConditionFailedError, type Holdfast, HoldfastError } from '../../src/client/index.js'
import { CallLoops, Ledger, valueFor } from '../clients/ledger.js'
import { ProcessCluster } from '../cluster/processes.js'
import { ReplyProxy } from '../faults/reply-proxy.js'
import type { Scope } from '../runner/command.js'

const TIMEOUT_MS = 60_000
const VALUE_BYTES = 64

/** The kinds of client; see `RetryStorm`. */
export const KINDS = ['counter', 'append', 'register', 'remove'] as const
type Kind = (typeof KINDS)[number]

export interface RetryStormOptions {
  readonly scope: Scope
  readonly random: () => number
  readonly callers: number
  /** Percentage of reply messages that are lost. */
  readonly percent: number
}

/**
 * Clients use proxies that lose replies. For each lost reply the SDK repeats the request, and each kind of caller would
 * notice if a request were executed twice:
 *
 * - counter: reads, and puts the next number on condition that the version is unchanged. The final sum must be exact.
 * - append: puts a new key on condition that it is absent. A second execution would fail that condition.
 * - register: unconditionally puts 1, 2, 3, … under its own key and reads it. An older number must not return. (After
 *   an unknown outcome, which may still be executed, it uses another key.)
 * - remove: puts and deletes its own key. A second execution of the delete would find nothing.
 */
export class RetryStorm {
  readonly violations: string[] = []
  readonly #options: RetryStormOptions
  readonly #cluster: ProcessCluster
  readonly #db: Holdfast
  readonly #proxies: readonly ReplyProxy[]
  readonly #ledger = new Ledger(VALUE_BYTES)
  readonly #callers = new CallLoops()
  readonly #done: Record<Kind, number> = { counter: 0, append: 0, register: 0, remove: 0 }
  #unknown = 0
  #calls = 0

  private constructor(
    options: RetryStormOptions,
    deps: { cluster: ProcessCluster; db: Holdfast; proxies: ReplyProxy[] },
  ) {
    this.#options = options
    this.#cluster = deps.cluster
    this.#db = deps.db
    this.#proxies = deps.proxies
  }

  static async create(options: RetryStormOptions): Promise<RetryStorm> {
    const { scope, random, percent } = options
    const proxies: ReplyProxy[] = []
    const isOn = { now: false }
    const cluster = await ProcessCluster.start({
      splitAt: ['c', 'm'],
      onCreated: (created) => scope.defer('processes', () => created.stop()),
      advertise: async (target) => {
        const proxy = await ReplyProxy.start({ target, shouldDrop: () => isOn.now && random() * 100 < percent })
        scope.defer('proxy', () => proxy.close())
        proxies.push(proxy)
        return proxy.address
      },
    })
    const db = await cluster.connect({ timeout: TIMEOUT_MS })
    isOn.now = true
    return new RetryStorm(options, { cluster, db, proxies })
  }

  get dropped(): number {
    return this.#proxies.reduce((sum, proxy) => sum + proxy.dropped, 0)
  }

  start(): void {
    this.#callers.start(this.#options.callers, (caller, n) => this.#call(KINDS[caller % KINDS.length]!, caller, n))
  }

  /** Stops the load and verifies the data. */
  async finish(): Promise<void> {
    await this.#callers.stop()
    await this.#db.close()
    const db = await this.#cluster.connect({ timeout: TIMEOUT_MS })
    this.violations.push(...(await this.#ledger.check(db.scan({ prefix: 'append/' }), 'append/')))
    this.violations.push(...(await this.#ledger.checkCounters(db)))
    await db.close()
    if (this.#ledger.rejected > 0) this.violations.push(`${this.#ledger.rejected} increments were rejected`)
    if (this.dropped === 0) this.violations.push('inconclusive: no reply was dropped')
    if (this.#unknown > this.#calls / 20)
      this.violations.push(`inconclusive: ${this.#unknown} of ${this.#calls} outcomes are unknown`)
  }

  describe(): string {
    const replies = this.#proxies.reduce((sum, proxy) => sum + proxy.replies, 0)
    const { counter, append, register, remove } = this.#done
    return (
      `${this.dropped} of ${replies} reply messages lost (${((100 * this.dropped) / replies).toFixed(1)} %), each by cutting its connection ` +
      `before it is delivered; ${counter} increments, ${append} appends, ${register} blind puts, ${remove} deletes acknowledged, ` +
      `${this.#unknown} outcomes unknown, ${this.violations.length} lost or duplicated`
    )
  }

  async #call(kind: Kind, caller: number, n: number): Promise<void> {
    this.#calls++
    try {
      if (kind === 'counter') await this.#increment(caller)
      else if (kind === 'append') await this.#append(`append/${caller}/${n}`)
      else if (kind === 'register') await this.#overwrite(`register-${caller}-${this.#unknown}`, n)
      else await this.#remove(`remove-${caller}-${n}`)
    } catch (error) {
      if (!(error instanceof HoldfastError)) throw error
      if (!error.mayHaveBeenApplied) this.violations.push(`${kind} ${caller}, call ${n}: ${error.message}`)
      else this.#unknown++
    }
  }

  async #increment(caller: number): Promise<void> {
    const before = this.#ledger.acknowledgedIncrements
    // Two callers per counter, so that some of their conditions really fail.
    await this.#ledger.increment(this.#db, `counter-${caller >> 3}`)
    this.#done.counter += this.#ledger.acknowledgedIncrements > before ? 1 : 0
  }

  async #append(key: string): Promise<void> {
    try {
      await this.#db.put(key, valueFor(key, VALUE_BYTES), { ifAbsent: true })
      this.#ledger.acknowledged.add(key)
      this.#done.append++
    } catch (error) {
      if (error instanceof ConditionFailedError)
        this.violations.push(`${key} already existed: the put was applied twice`)
      else {
        if (error instanceof HoldfastError && error.mayHaveBeenApplied) this.#ledger.unknown.add(key)
        throw error
      }
    }
  }

  async #overwrite(key: string, n: number): Promise<void> {
    await this.#db.put(key, n)
    this.#done.register++
    const actual = await this.#db.get<number>(key)
    if (actual !== n) this.violations.push(`${key} is ${actual} after ${n} was acknowledged`)
  }

  async #remove(key: string): Promise<void> {
    await this.#db.put(key, true)
    const { deleted } = await this.#db.delete(key)
    if (deleted) this.#done.remove++
    else this.violations.push(`${key}: its delete found nothing: it was applied twice`)
  }
}
