import { decodeValue } from '../../../src/client/data/values.js'
import type { CallOptions, Holdfast, Reader, Transaction } from '../../../src/client/index.js'
import { storedSpan } from '../../../src/client/scans/spans.js'
import { contains } from '../../../src/common/base/span.js'
import type { Caller, Workload, World } from './world.js'

const ACCOUNTS = ['11', '12', '13', '14', '15']
const SPAN = { start: '11', end: '16' }

/** Moves money between accounts, which may be overdrawn or missing. Every consistent view must have a total of 0. */
export class Bank implements Workload {
  readonly #world: World

  constructor(world: World) {
    this.#world = world
  }

  run(): Promise<void> {
    return this.#world.repeat(4, (caller) => this.#step(caller))
  }

  /** Checks the total at every version. Backups and watches are compared with the same records. */
  async check(db: Holdfast): Promise<void> {
    await this.#audit(db, 'the final state')
    const { records } = this.#world.cluster
    const span = storedSpan(SPAN)
    for (const { record } of records.history.filter((each) => contains(span, each.record.key))) {
      const rows = [...records.visible(span, record.version).values()]
      const balances = rows.map(({ value, codec }) => decodeValue(value!, codec) as number)
      this.#checkTotal(balances, `version ${record.version}`)
    }
  }

  #step(caller: Caller): Promise<unknown> {
    const { random } = this.#world
    const from = random.pick(ACCOUNTS)
    const to = random.pick(ACCOUNTS.filter((account) => account !== from))
    const amount = 1 + random.below(1_000)
    const transact = (name: string, run: (tx: Transaction) => Promise<void>) =>
      caller.call(name, (db, options) => db.transaction(run, options))
    const transfer = async (tx: Transaction) => {
      const [source = 0, target = 0] = await tx.getMany<number>([from, to])
      tx.put(from, source - amount)
      tx.put(to, target + amount)
    }
    const closeAccount = async (tx: Transaction) => {
      tx.increment(to, (await tx.get<number>(from)) ?? 0)
      tx.delete(from)
      if (random.chance(0.3)) await this.#audit(tx, 'a transaction with its own writes')
    }
    const increments = [
      { increment: from, by: -amount },
      { increment: to, by: amount },
    ]
    const auditSnapshot = (view: Reader) => this.#audit(view, 'a snapshot')
    return random.pick([
      () => transact('transfer', transfer),
      () => transact('close account', closeAccount),
      () => transact('audit', (tx) => this.#audit(tx, 'an attempt of a transaction')),
      () => caller.call('batch', (db, options) => db.batch(increments, options)),
      () => caller.call('snapshot', (db, options) => db.snapshot(SPAN, auditSnapshot, options)),
      () => caller.call('plain read', (db, options) => this.#auditInOneCall(db, options)),
    ])()
  }

  /** One call needs neither a transaction nor a snapshot to see one moment. */
  async #auditInOneCall(db: Holdfast, options: CallOptions): Promise<void> {
    const { random } = this.#world
    const query = { ...SPAN, ...options, reverse: random.chance(0.5) }
    const balances: number[] = []
    const method = random.pick(['getMany', 'scanPage', 'scan'])
    if (method === 'getMany') {
      for (const balance of await db.getMany<number>(ACCOUNTS, options)) balances.push(balance ?? 0)
    } else if (method === 'scanPage') {
      for (const { value } of (await db.scanPage<number>(query)).entries) balances.push(value)
    } else {
      for await (const { value } of db.scan<number>(query)) balances.push(await this.#world.jitter().then(() => value))
    }
    this.#checkTotal(balances, `a plain ${method}`)
  }

  async #audit(reader: Reader, what: string): Promise<void> {
    const { random } = this.#world
    const balanceOf = async (account: string) => (await reader.get<number>(account)) ?? 0
    const balances: number[] = []
    const method = random.pick(['scan', 'parallel gets', 'slow gets'])
    if (method === 'scan') {
      for await (const { value } of reader.scan<number>({ ...SPAN, reverse: random.chance(0.5) })) balances.push(value)
    } else if (method === 'parallel gets') balances.push(...(await Promise.all(ACCOUNTS.map(balanceOf))))
    else for (const account of ACCOUNTS) balances.push(await this.#world.jitter().then(() => balanceOf(account)))
    this.#checkTotal(balances, `${what} (${method})`)
  }

  #checkTotal(balances: readonly number[], what: string): void {
    const total = balances.reduce((sum, balance) => sum + balance, 0)
    if (total !== 0) this.#world.cluster.report(`the balances ${balances} in ${what} add up to ${total}; expected 0`)
  }
}
