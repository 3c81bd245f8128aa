import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { CallLoops } from '../../clients/ledger.js'
import { messageOf } from '../../runner/command.js'
import { becomes, type Caller, collect } from './caller.js'

const ACCOUNTS = 12
const THINK_MS = 2_000

/** One caller's continuous use of an app. No call may fail, and each must take effect once. */
export class Traffic {
  readonly caller: Caller
  readonly #prefix: string
  readonly #accounts: readonly string[]
  readonly #loops = new CallLoops()
  readonly #abort = new AbortController()
  readonly #failures = new Set<string>()
  readonly #watching: Promise<void>
  #rounds = 0
  /** What a watcher has last seen of the account that all deposits are forwarded to. */
  #statement: unknown

  constructor(caller: Caller) {
    this.caller = caller
    this.#prefix = `traffic-${caller.name}`
    this.#accounts = Array.from({ length: ACCOUNTS }, (_, index) => `${this.#prefix}-${index}`)
    this.#loops.start(1, (_, round) => this.#runRound(round).catch((error) => this.#fail(error)))
    this.#watching = this.#watch().catch((error) => this.#fail(error))
  }

  /** Waits until a whole round of calls has begun and succeeded. */
  async waitForProgress(): Promise<void> {
    const target = this.#rounds + 2
    await becomes(async () => this.#rounds >= target, true)
  }

  async finish(): Promise<void> {
    const { caller } = this
    await this.#loops.stop()
    try {
      assert.deepEqual([...this.#failures], [])
      await becomes(() => caller.balance(this.#prefix), 2 * this.#rounds)
      const statement = await caller.account(this.#prefix).query('statement')
      await becomes(async () => this.#statement, statement)
      const { byCity } = caller.installation.definitions.customers.in(caller.db).index
      assert.equal((await collect(byCity.scan({ prefix: [this.#prefix] }))).length, this.#rounds)
    } finally {
      this.#abort.abort()
      await this.#watching
    }
  }

  async #runRound(round: number): Promise<void> {
    const { caller } = this
    const id = `${this.#prefix}-${round}`
    await sleep(THINK_MS)
    const [deposits] = await Promise.all([
      Promise.all(this.#accounts.map((account) => caller.deposit(account, 1))),
      caller.account(this.#accounts[round % ACCOUNTS]!).pay!(this.#prefix, 1),
      caller.start('order', id, this.#prefix),
      caller.installation.definitions.customers.in(caller.db).insert({ id, email: id, city: this.#prefix }),
    ])
    this.#rounds++
    for (const { balance } of deposits) {
      assert.equal(balance, round + 1)
    }
  }

  async #watch(): Promise<void> {
    const updates = this.caller.account(this.#prefix).watch('statement', { signal: this.#abort.signal })
    for await (const { value } of updates) this.#statement = value
  }

  #fail(error: unknown): void {
    if (!this.#abort.signal.aborted) this.#failures.add(messageOf(error))
  }
}
