import { crc32 } from 'node:zlib'
import { transactionName } from '../../../store/kv/transactions/table.js'
import type { OpenTransaction } from '../../../store/kv/types.js'
import type { Replica } from '../../../store/replicas/replica/replica.js'
import type { Violations } from './violations.js'

/**
 * Checks that all replicas have the same locks and commit records after the same entry, whether their table was built by
 * applying entries, by replay, from a snapshot or by a split.
 */
export class LockTableChecker {
  readonly #violations: Violations
  /** The tables that were not empty, by range and index. */
  readonly #tables = new Map<string, string>()

  constructor(violations: Violations) {
    this.#violations = violations
  }

  /** `isFirst` is true if no replica has applied this entry before. */
  onApplied(node: number, { range, applied, machine }: Replica, isFirst: boolean): void {
    // An incomplete table belongs to a replica that knows of its loss, and serves nothing.
    if (!machine.transactions.isComplete) return
    const actual = machine.transactions.all.map(describe).join('; ')
    if (isFirst && actual !== '') this.#tables.set(`${range}/${applied}`, actual)
    const expected = this.#tables.get(`${range}/${applied}`) ?? ''
    this.#violations.require(
      actual === expected,
      () =>
        `node ${node} at entry ${applied} of range ${range} has the transactions [${actual}]; others had [${expected}]`,
    )
  }
}

function describe(open: OpenTransaction): string {
  const [spans, records] = open.kind === 'prepared' ? [open.reads, open.records] : [open.participants, []]
  const contents = [
    open.anchor,
    ...spans.map(({ start, end }) => [start, end]),
    ...records.map(({ key, codec, value, expiresAt }) => [key, value && [codec, crc32(value)], expiresAt]),
  ]
  return `${transactionName(open.id)} ${open.kind} at ${open.version}: ${JSON.stringify(contents)}`
}
