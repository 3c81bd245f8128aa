import { expect, vi } from 'vitest'
import type { Key, Version } from '../../../src/common/base/ids.js'
import { contains } from '../../../src/common/base/span.js'
import { VERSION_TICKS_PER_MS } from '../../../src/common/base/version.js'
import type { Condition } from '../../../src/common/protocol/conditions.js'
import { requestKeys } from '../../../src/common/protocol/operations.js'
import type { RangeRequest, WriteRequest } from '../../../src/common/protocol/requests.js'
import type { Priority, TransactionPart } from '../../../src/common/protocol/transactions.js'
import type { Write } from '../../../src/common/protocol/writes.js'
import { Resolver } from '../../../src/store/replicas/requests/transactions/resolver.js'
import { SimCluster, type SimClusterOptions } from '../../../src/testing/simulator/cluster.js'
import { Client, get, k, origin, put, putWrite, scan, v, write } from '../../store/replicas/requests.js'

/** From this attempt on, a lock is left alone for eight seconds. */
const PATIENT_ATTEMPT = 4

/** Sends the steps of transactions one by one, without the SDK. Keys below 'm' are in the home range. */
export class Stepper {
  readonly cluster: SimCluster
  readonly client = new Client()
  #transactions = 0

  constructor(options: Partial<SimClusterOptions>) {
    this.cluster = new SimCluster({ seed: 1, nodes: 1, replicas: options.nodes ?? 1, splitAt: [k('m')], ...options })
  }

  #leaderOf(key: Key) {
    for (const { id, store } of this.cluster.nodes)
      for (const replica of store?.replicas ?? [])
        if (replica.isLeader && contains(replica.descriptor.span, key)) return { id, store: store!, replica }
    throw new Error(`${JSON.stringify(key)} has no leader`)
  }

  leader(key: string) {
    return this.#leaderOf(k(key))
  }

  /** Submits the requests together, and returns their outcomes after 100 ms. */
  async send(...requests: RangeRequest[]): Promise<string> {
    for (const request of requests) {
      const { store, replica } = this.#leaderOf(requestKeys(request)[0]!)
      store.submit([{ ...request, range: replica.range, generation: replica.descriptor.generation }], this.client)
    }
    await this.cluster.runFor(100)
    return this.outcomes(...requests)
  }

  outcomes(...requests: RangeRequest[]): string {
    return requests.map((request) => this.client.outcome(request)).join(' ')
  }

  async values(...keys: string[]): Promise<(string | null)[]> {
    const reads = keys.map((key) => get([key]))
    await this.send(...reads)
    return reads.flatMap((read) => this.client.values(read))
  }

  /** Writes a key at a version ahead of the time, so that the next commit in another range lands below it. */
  async putAhead(key: string): Promise<void> {
    const seen = v(this.leader(key).store.now + 1_500 * VERSION_TICKS_PER_MS)
    expect(await this.send(put(key, 'ahead', { seen }))).toBe('written')
  }

  /** Polls the keys from 'm' on until nothing more arrives. */
  async changes(from: Version): Promise<{ keys: string; after: Version }> {
    let [keys, after] = ['', from]
    for (;;) {
      const poll = this.poll(after, 0)
      await this.send(poll)
      const reply = this.client.reply(poll)
      if (reply?.kind !== 'changed') throw new Error(`a poll got ${this.outcomes(poll)}`)
      if (reply.version === after) return { keys, after }
      keys += reply.changes.map(({ key }) => key.at(-1)).join('')
      after = reply.version
    }
  }

  poll(after: Version, waitMs: number): RangeRequest {
    return { ...scan('m', null), kind: 'changes', after, history: null, waitMs }
  }

  /** Begins a transaction that is younger than all earlier ones. Its commit writes `anchor`. */
  begin(anchor = 'a', attempt = PATIENT_ATTEMPT) {
    const session = `transaction${++this.#transactions}`
    const firstSent = this.leader(anchor).store.now
    const priority: Priority = { since: firstSent, tiebreak: this.#transactions, attempt }
    const { lowestPending: _, ...id } = origin(session, 1, { firstSent })
    const participants = [{ start: k('m'), end: null }]
    const prepares: WriteRequest[] = []
    const part = (
      sequence: number,
      writes: Write[],
      conditions: Condition[],
      fields: Partial<TransactionPart>,
    ): WriteRequest => {
      const seen = v(Math.max(firstSent, ...prepares.map((each) => this.client.version(each))))
      const request = write(writes, { conditions, seen, origin: origin(session, sequence, { firstSent }) })
      return { ...request, transaction: { priority, prepare: null, participants: [], before: null, ...fields } }
    }
    return {
      priority,
      prepare(writes: Write[], conditions: Condition[] = []): WriteRequest {
        prepares.push(part(2, writes, conditions, { prepare: { id, anchor: k(anchor) } }))
        return prepares.at(-1)!
      },
      commit: (conditions: Condition[] = [], fields: Partial<TransactionPart> = {}) =>
        part(1, [putWrite(anchor, 'new')], conditions, { participants, ...fields }),
      push: (): RangeRequest => ({ ...get([]), kind: 'push', transactionId: id, anchor: k(anchor), participants }),
    }
  }

  /** Restarts a node from a fresh checkpoint, so that replay cannot rebuild its locks. */
  async restart(id: number, whileDown = () => {}): Promise<void> {
    const { cluster } = this
    await cluster.run(() => new Promise<void>((resolve) => cluster.node(id).store!.stop(resolve)))
    cluster.crash(id)
    whileDown()
    cluster.restart(id)
    await cluster.runFor(1_500)
  }
}

/** Keeps all locks from being resolved. Returns a function that ends the fault. */
export function dropResolverMessages(): () => void {
  const deliver = vi.spyOn(Resolver.prototype, 'deliver').mockReturnValue()
  return () => deliver.mockRestore()
}

/** Creates a test. No transaction may stay open after it. */
export function stepwise(body: (stepper: Stepper) => Promise<void>, options: Partial<SimClusterOptions> = {}) {
  return async (): Promise<void> => {
    const stepper = new Stepper(options)
    const { cluster } = stepper
    await cluster.start()
    await cluster.runFor(500)
    await body(stepper).finally(() => expect(cluster.violations).toEqual([]))
    const open = () =>
      cluster.nodes.flatMap(({ store }) =>
        [...(store?.replicas ?? [])].flatMap(({ machine }) => machine.bookkeeping.open),
      )
    await cluster.runWhile(() => open().length > 0, 10_000)
    expect([...open(), ...cluster.violations]).toEqual([])
  }
}
