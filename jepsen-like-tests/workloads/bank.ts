/**
 * Transfers are transactions, or batches of increments. Audits read by a scan or by gets, in a transaction, in a
 * snapshot or as one plain call. Every audit must see the initial total.
 */
import type { CallOptions, Entry, Holdfast, Reader } from '../../src/client/index.js'
import { pick, shuffled } from '../runner/random.js'
import { ClientLoops } from './client-loops.js'
import { THINK_MS, TransactionClient } from './transaction-client.js'
import type { RunningWorkload, Violation, Workload, WorkloadContext } from './types.js'

const NAME = 'bank'
const SPAN = { prefix: `${NAME}/` }
const ACCOUNTS = Array.from({ length: 9 }, (_, account) => `${NAME}/${account}`)
const INITIAL_BALANCE = 1_000
const TOTAL = ACCOUNTS.length * INITIAL_BALANCE
const WRITERS = 3
const SETUP_TIMEOUT_MS = 30_000
/** A wrong total usually stays wrong, so later audits add nothing. */
const VIOLATIONS_MAX = 3

class RunningBank implements RunningWorkload {
  readonly #random: () => number
  readonly #client: TransactionClient
  readonly #loops: ClientLoops
  readonly #violations: Violation[] = []

  constructor(context: WorkloadContext, client: TransactionClient) {
    this.#random = context.random
    this.#client = client
    this.#loops = new ClientLoops(context)
    this.#loops.start(WRITERS, ({ db }) => this.#transfer(db), THINK_MS)
    this.#loops.start(1, ({ db }) => this.#audit(db), THINK_MS)
    this.#loops.start(1, ({ db }) => this.#auditInOneCall(db), THINK_MS)
  }

  stop(): Promise<void> {
    return this.#loops.stop()
  }

  async check(db: Holdfast): Promise<Violation[]> {
    this.#checkTotal('the final read', await db.snapshot(SPAN, scanBalances))
    return [...this.#violations, ...this.#client.checkCoverage()]
  }

  /** Accounts may be overdrawn. One that is emptied is deleted, so that audits also meet inserts and deletes. */
  #transfer(db: Holdfast): Promise<void> {
    const [from, to] = shuffled(this.#random, ACCOUNTS) as [string, string]
    const amount = 1 + Math.floor(this.#random() * 100)
    const name = pick(this.#random, ['transfer', 'transfer', 'close account', 'batch'])
    return this.#client.call(name, (options, begin) => {
      if (name === 'batch') {
        Object.assign(begin().writes, { [from]: -amount, [to]: amount })
        return db.batch(
          [
            { increment: from, by: -amount },
            { increment: to, by: amount },
          ],
          options,
        )
      }
      return db.transaction(async (tx) => {
        const { reads, writes } = begin()
        const [source = 0, target = 0] = await tx.getMany<number>([from, to])
        const moved = name === 'transfer' ? amount : source
        Object.assign(reads, { [from]: source, [to]: target })
        Object.assign(writes, { [from]: -moved, [to]: moved })
        if (moved === source) tx.delete(from)
        else tx.put(from, source - moved)
        tx.put(to, target + moved)
      }, options)
    })
  }

  #audit(db: Holdfast): Promise<void> {
    const kind = pick(this.#random, ['snapshot', 'transaction'])
    const readBalances = pick(this.#random, [scanBalances, getBalances])
    return this.#client.call(`audit in a ${kind}`, (options, begin) => {
      const audit = async (reader: Reader): Promise<void> => {
        const { reads } = begin()
        const balances = await readBalances(reader)
        Object.assign(reads, balances)
        this.#checkTotal(`a ${kind}`, balances)
      }
      return kind === 'snapshot' ? db.snapshot(SPAN, audit, options) : db.transaction(audit, options)
    })
  }

  #auditInOneCall(db: Holdfast): Promise<void> {
    const [method, readBalances] = pick(this.#random, Object.entries(PLAIN_READS))
    return this.#client.call(`audit by ${method}`, async (options, begin) => {
      const { reads } = begin()
      const balances = await readBalances(db, options)
      Object.assign(reads, balances)
      this.#checkTotal(`a plain ${method}`, balances)
    })
  }

  #checkTotal(reader: string, balances: Record<string, number>): void {
    const total = Object.values(balances).reduce((sum, balance) => sum + balance, 0)
    if (total === TOTAL || this.#violations.length >= VIOLATIONS_MAX) return
    const description = `${NAME}: ${reader} saw a total of ${total}, expected ${TOTAL}: ${JSON.stringify(balances)}`
    this.#violations.push({ description, operations: [] })
  }
}

type Balances = Record<string, number>

/** The calls that see one moment without a transaction or snapshot. */
const PLAIN_READS: Record<string, (db: Holdfast, options: CallOptions) => Promise<Balances>> = {
  getMany: async (db, options) => byAccount(await db.getMany<number>(ACCOUNTS, options)),
  scan: async (db, options) => byKey(await Array.fromAsync(db.scan<number>({ ...SPAN, ...options }))),
  scanPage: async (db, options) => byKey((await db.scanPage<number>({ ...SPAN, ...options })).entries),
}

async function scanBalances(reader: Reader): Promise<Balances> {
  return byKey(await Array.fromAsync(reader.scan<number>(SPAN)))
}

async function getBalances(reader: Reader): Promise<Balances> {
  return byAccount(await reader.getMany<number>(ACCOUNTS))
}

function byKey(entries: readonly Entry<number>[]): Balances {
  return Object.fromEntries(entries.map(({ key, value }) => [String(key), value]))
}

function byAccount(balances: readonly (number | undefined)[]): Balances {
  return Object.fromEntries(ACCOUNTS.map((account, index) => [account, balances[index] ?? 0]))
}

/** Jepsen's bank workload: money moves between accounts in different ranges, and the total must never change. */
export const bank: Workload = {
  name: NAME,
  about: 'transfers between accounts in different ranges: every read, transaction and snapshot sees the same total',
  commitsAcrossRanges: true,
  splitAt: [`${NAME}/3`, `${NAME}/6`],
  splitKey: (random) => `${pick(random, ACCOUNTS)}/${Math.floor(random() * 1_000)}`,
  start: async (context) => {
    const deposits = ACCOUNTS.map((put) => ({ put, value: INITIAL_BALANCE }))
    await context.connection(0).batch(deposits, { timeout: SETUP_TIMEOUT_MS })
    return new RunningBank(context, await TransactionClient.create(NAME, context))
  },
}
