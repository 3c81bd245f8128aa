/**
 * Transactions read up to four lists and append to some, beside plain gets. No append may be lost, repeated or partial.
 *
 * `findListAnomaly` in test/histories looks for cycles. The final lists give the order of all writes, and so the
 * write-write, write-read and read-write dependencies. With real-time edges added, a cycle disproves strict
 * serializability. The reads of failed attempts count too. Clients abort some calls at a random step of the commit.
 */
import type { Holdfast } from '../../src/client/index.js'
import { findListAnomaly, type ListTransaction } from '../../test/histories/list-append.js'
import type { TransactionAttempt } from '../clients/history.js'
import { pick, shuffled } from '../runner/random.js'
import { ClientLoops } from './client-loops.js'
import { THINK_MS, TransactionClient } from './transaction-client.js'
import type { RunningWorkload, Violation, Workload, WorkloadContext } from './types.js'

const NAME = 'list-append'
const SPAN = { prefix: `${NAME}/` }
const LISTS = [0, 1, 2, 3, 4, 5]
const WRITERS = 3
/** The share of a transaction's lists that it appends to. It only reads the others, which invites write skew. */
const APPEND_RATIO = 0.6
/** A list of this length is replaced by a new one, so that values stay small. */
const LENGTH_MAX = 40

class RunningListAppend implements RunningWorkload {
  readonly #random: () => number
  readonly #client: TransactionClient
  readonly #loops: ClientLoops
  readonly #keys = LISTS.map((list) => keyOf(list, 0))
  #elements = 0

  constructor(context: WorkloadContext, client: TransactionClient) {
    this.#random = context.random
    this.#client = client
    this.#loops = new ClientLoops(context)
    this.#loops.start(WRITERS, ({ db }) => this.#transact(db), THINK_MS)
    this.#loops.start(1, ({ db }) => this.#get(db), THINK_MS)
  }

  stop(): Promise<void> {
    return this.#loops.stop()
  }

  async check(db: Holdfast): Promise<Violation[]> {
    const final = new Map<string, number[]>()
    // A transaction of unknown outcome may commit even now, and a plain scan could see half of it.
    await db.snapshot(SPAN, async (snapshot) => {
      for await (const { key, value } of snapshot.scan<number[]>(SPAN)) final.set(String(key), value)
    })
    const anomaly = findListAnomaly(this.#client.attempts.map(toListTransaction), final)
    return anomaly === null ? this.#client.checkCoverage() : [{ description: `${NAME}: ${anomaly}`, operations: [] }]
  }

  #transact(db: Holdfast): Promise<void> {
    const keys = shuffled(this.#random, this.#keys).slice(0, pick(this.#random, [2, 2, 3, 4]))
    const appended = keys.filter(() => this.#random() < APPEND_RATIO)
    const rounds = pick(this.#random, [[keys], keys.map((key) => [key])])
    return this.#client.call('transaction', (options, begin) =>
      db.transaction(async (tx) => {
        const { reads, writes } = begin()
        const access = async (key: string): Promise<void> => {
          const list = (await tx.get<number[]>(key)) ?? []
          reads[key] = list
          if (!appended.includes(key)) return
          writes[key] = ++this.#elements
          tx.put(key, [...list, writes[key]])
          if (list.length >= LENGTH_MAX) this.#retire(key)
        }
        for (const round of rounds) await Promise.all(round.map(access))
      }, options),
    )
  }

  /** A plain get must fit into the same serial order as the transactions. */
  #get(db: Holdfast): Promise<void> {
    const key = pick(this.#random, this.#keys)
    return this.#client.call('get', async (options, begin) => {
      const { reads } = begin()
      reads[key] = (await db.get<number[]>(key, options)) ?? []
    })
  }

  #retire(key: string): void {
    const list = this.#keys.indexOf(key)
    if (list !== -1) this.#keys[list] = keyOf(list, this.#elements)
  }
}

function keyOf(list: number, generation: number): string {
  return `${NAME}/${list}/${generation}`
}

function toListTransaction({ reads, writes, ...attempt }: TransactionAttempt): ListTransaction {
  return {
    ...attempt,
    reads: Object.entries(reads).map(([key, list]) => ({ key, list: list as number[] })),
    appends: Object.entries(writes).map(([key, element]) => ({ key, element })),
  }
}

/** Elle's list-append workload. The lists reveal the order of all writes, and so the dependencies of all attempts. */
export const listAppend: Workload = {
  name: NAME,
  about: 'transactions that read and append to lists in different ranges: no dependency cycle, even with real time',
  commitsAcrossRanges: true,
  splitAt: [`${NAME}/2`, `${NAME}/4`],
  splitKey: (random) => keyOf(pick(random, LISTS), Math.floor(random() * 1_000)),
  start: async (context) => new RunningListAppend(context, await TransactionClient.create(NAME, context)),
}
