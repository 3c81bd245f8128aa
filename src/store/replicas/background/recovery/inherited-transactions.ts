import type { Version } from '../../../../common/base/ids.js'
import { contains } from '../../../../common/base/span.js'
import { LAST_VERSION } from '../../../../common/base/version.js'
import type { OpenTransaction, StateRecord } from '../../../kv/types.js'
import type { Replica } from '../../replica/replica.js'
import type { RecoveryDeps } from './deps.js'

/**
 * Reads the transactions that the replacements of `source` must reopen. Yields null if they have changed meanwhile.
 *
 * An unfinished snapshot may have stored records that `source` has not applied, which its replacements will see. A
 * record above a lock's version proves that its key was unlocked, so the key is left out. Resolving it again would
 * write beneath that record, and the latest-version cache would then disagree with scans and with other replicas.
 */
export function readInheritedTransactions(
  { state, clock }: RecoveryDeps,
  source: Replica | null,
  done: (inherited: readonly OpenTransaction[] | null) => void,
): void {
  if (source === null) return done([])
  const { all, locks, pointers } = source.machine.transactions
  const { storages } = source.checkpoint()
  const unread = [...locks.values()].flatMap(({ records, version }) => records.map((record) => ({ record, version })))
  const resolved = new Set<StateRecord>()
  const withoutResolved = (open: OpenTransaction): OpenTransaction =>
    open.kind === 'prepared' ? { ...open, records: open.records.filter((record) => !resolved.has(record)) } : open
  // Keys are read one at a time, because values can be large, and one corrupt key fails a whole fetch.
  const check = ({ record, version }: { record: StateRecord; version: Version }): void => {
    const lookups = storages
      .filter(({ span }) => contains(span, record.key))
      .map(({ storage }) => ({ storage, key: record.key, upTo: LAST_VERSION, isHistorical: true }))
    state.fetch(lookups, (found) => {
      if (found?.some((stored) => stored !== null && stored.version > version)) resolved.add(record)
      clock.defer(checkNext)
    })
  }
  const checkNext = (): void => {
    if (source.machine.transactions.pointers !== pointers) done(null)
    else if (unread.length > 0) check(unread.pop()!)
    else done(all.map(withoutResolved))
  }
  checkNext()
}
