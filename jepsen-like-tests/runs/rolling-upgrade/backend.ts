import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { App, Run } from '../../../src/app/index.js'
import type { Holdfast } from '../../../src/client/index.js'
import { CallLoops } from '../../clients/ledger.js'
import type { Environment } from '../../cluster/environment.js'
import { becomes } from '../upgrade-app/caller.js'
import type { Failures } from './failures.js'
import type { AppName, Project } from './project.js'
import { WaitingWork } from './waiting-work.js'

const ACCOUNTS = 8
const THINK_MS = 1_000
/** An order is placed in every so many rounds. */
const ROUNDS_PER_ORDER = 3
/** So many orders are open when the oldest is shipped, which takes each of them through a restart or two. */
const OPEN_ORDERS = 4
/** Every so many orders, one stays open to the end of the test. */
const ORDERS_PER_KEPT_ORDER = 3

interface BackendOptions {
  readonly name: AppName
  readonly environment: Environment
  readonly timeoutMs: number
  readonly failures: Failures
}

/** A connection to an app through one version of the SDK. */
export interface Caller {
  readonly project: Project
  readonly db: Holdfast
  readonly app: App
}

export async function openCaller(project: Project, { name, environment, timeoutMs }: BackendOptions): Promise<Caller> {
  const db = await environment.connect(project, 'user-backend', { timeout: timeoutMs })
  const { createApp } = await project.build.app()
  return { project, db, app: await createApp(db, { name, timeout: timeoutMs }) }
}

export async function closeCaller({ app, db }: Caller): Promise<void> {
  await app.close()
  await db.close()
}

/** A service that calls an app through the SDK. It deposits, watches an account, places and ships orders, and queues jobs. */
export class Backend {
  /** The number of rounds that have succeeded. Each has one deposit. */
  rounds = 0
  /** The ids of all orders. */
  readonly orders: string[] = []
  readonly options: BackendOptions
  readonly waitingWork = new WaitingWork()
  readonly #loops = new CallLoops()
  /** Oldest first. */
  readonly #ordersToShip: string[] = []
  readonly #keptOrders: string[] = []
  #caller!: Caller
  #watch = { abort: new AbortController(), ended: Promise.resolve() }
  #watchedBalance = 0

  constructor(options: BackendOptions) {
    this.options = options
  }

  /** Starts to call the app with the SDK of this project. */
  async start(project: Project): Promise<void> {
    this.#caller = await openCaller(project, this.options)
    // An account has no view before its first deposit.
    await this.#runRound()
    const abort = new AbortController()
    this.#watch = { abort, ended: this.options.failures.attempt("a caller's watch", () => this.#follow(abort.signal)) }
    this.#loops.start(1, async () => {
      await sleep(THINK_MS)
      await this.options.failures.attempt('a call through the SDK', () => this.#runRound())
    })
  }

  async restart(project: Project): Promise<void> {
    await this.#loops.stop()
    await this.#close()
    await this.start(project)
  }

  /** Stops, ships all orders, and checks that everything has happened exactly once. */
  async finish({ pageDeposits }: { pageDeposits: number }): Promise<void> {
    const { app } = this.#caller
    await this.#loops.stop()
    await Promise.all([...this.#keptOrders, ...this.#ordersToShip].map((id) => this.#ship(id)))
    await becomes(async () => this.#watchedBalance, Math.ceil(this.rounds / ACCOUNTS))
    const balances = ['orders-placed', 'orders-delivered'].map((id) => app.entity('account', id).query('balance'))
    assert.deepEqual(await Promise.all(balances), [this.orders.length, this.orders.length])
    await becomes(() => readTotals(app), { backend: this.rounds, page: pageDeposits, orders: 2 * this.orders.length })
    await this.waitingWork.finish(app)
    await this.#close()
  }

  async #close(): Promise<void> {
    this.#watch.abort.abort()
    await this.#watch.ended
    await closeCaller(this.#caller)
  }

  async #runRound(): Promise<void> {
    const account = this.#caller.app.entity('account', `backend-${this.rounds % ACCOUNTS}`)
    assert.equal(await account.deposit!(1), Math.floor(this.rounds / ACCOUNTS) + 1)
    if (this.rounds % ROUNDS_PER_ORDER === 0) await this.#placeOrder()
    await this.waitingWork.addRound(this.#caller.app)
    if (this.#ordersToShip.length > OPEN_ORDERS) await this.#ship(this.#ordersToShip.shift()!)
    this.rounds++
  }

  async #placeOrder(): Promise<void> {
    const { app, project } = this.#caller
    const id = `order-${this.orders.length}`
    await app.start(project.definitions.order, id, { id })
    const list = this.orders.length % ORDERS_PER_KEPT_ORDER === 0 ? this.#keptOrders : this.#ordersToShip
    list.push(id)
    this.orders.push(id)
  }

  async #ship(id: string): Promise<void> {
    const run: Run = this.#caller.app.getRun('order', id)
    await run.signal('ship', 'courier')
    // A task that was on a stopping host may wait for the next one, so this is not a single call.
    const result = await run.result({ timeout: '1m' }).catch(async (cause: Error) => {
      const reasons = await errorsOfStuckRuns(this.#caller.app)
      throw new Error([cause.message, ...reasons].join('; '), { cause })
    })
    assert.deepEqual(result, [`invoice of ${id}`, 'courier', `label of ${id}`])
  }

  async #follow(signal: AbortSignal): Promise<void> {
    try {
      for await (const { value } of this.#caller.app.entity('account', 'backend-0').watch('balance', { signal })) {
        assert.ok(Number(value) >= this.#watchedBalance, `it went back from ${this.#watchedBalance} to ${value}`)
        this.#watchedBalance = Number(value)
      }
    } catch (error) {
      if (!signal.aborted) throw error
    }
    assert.ok(signal.aborted, 'it has ended by itself')
  }
}

/** A request that one host refuses from another fails no call. Its error shows only in the history of a run. */
async function errorsOfStuckRuns(app: App): Promise<Set<string>> {
  const errors = new Set<string>()
  for (const workflow of ['order', 'delivery']) {
    for await (const { id } of app.listRuns({ workflow, status: 'stuck' })) {
      const history = await app.getRun(workflow, id).history()
      for (const { error } of history) if (error !== undefined) errors.add(error)
    }
  }
  return errors
}

/** Adds up what the partitions of the consumer have counted for each group of accounts. */
async function readTotals(app: App): Promise<Record<string, number>> {
  const totals: Record<string, number> = {}
  for await (const { key, value } of app.consumer('totals').rows([])) {
    const group = String(key[0])
    totals[group] = (totals[group] ?? 0) + Number(value)
  }
  return totals
}
