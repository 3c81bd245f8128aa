import type { Version } from '../../../../common/base/ids.js'
import type { RangeStateMachine } from '../../../kv/state-machine.js'
import { partWithin } from '../../../kv/transactions/table.js'
import type { StateStore } from '../../../storage/types.js'
import { changeLogAbove } from '../../base/state/slices.js'
import { restoreAllSessions } from './sessions-restore.js'

/** Each read holds a LevelDB iterator and its buffers. */
const CONCURRENT_READS_MAX = 64

type ChangeLogSource = Pick<StateStore, 'forEachChangeLogRecord' | 'readChangeLog' | 'hasChangeLogGap'>

/**
 * Rebuilds what state machines keep only in memory, their sessions and open transactions, from the change log. Passes
 * `done` those whose change logs were corrupt. Only a sole voter may apply entries on top of such a machine.
 */
export function restoreMachines(
  state: ChangeLogSource,
  machines: readonly RangeStateMachine[],
  done: (incomplete: ReadonlySet<RangeStateMachine>) => void,
): void {
  restoreAllSessions(state, machines, (lackingSessions) => {
    const queue = machines.filter(({ transactions }) => !transactions.isComplete)
    let readers = CONCURRENT_READS_MAX
    const next = (): void => {
      const machine = queue.pop()
      if (machine !== undefined) return restoreTransactions(state, machine, next)
      readers--
      if (readers > 0) return
      const lackingTransactions = machines.filter((each) => each.lostTransactions.length > 0)
      done(new Set([...lackingSessions, ...lackingTransactions]))
    }
    for (let count = 0; count < CONCURRENT_READS_MAX; count++) next()
  })
}

/** Like `restoreMachines`, for one. */
export function restoreMachine(
  state: ChangeLogSource,
  machine: RangeStateMachine,
  done: (isIntact: boolean) => void,
): void {
  restoreMachines(state, [machine], (incomplete) => done(incomplete.size === 0))
}

/** Reads only the records that the metadata points to. They may predate splits, so their locks are cut again. */
function restoreTransactions(state: ChangeLogSource, machine: RangeStateMachine, done: () => void): void {
  const { bookkeeping, transactions } = machine
  const slices = [...new Set(machine.lostTransactions.map(({ loggedAt }) => loggedAt))]
    .map((to) => ({ ...changeLogAbove(bookkeeping, (to - 1) as Version)[0]!, to }))
    .filter((slice) => !state.hasChangeLogGap(slice))
  const next = (): void => {
    const slice = slices.shift()
    if (slice === undefined) return done()
    state.readChangeLog({ ...slice, bytesMax: 1, mustExist: () => true }, (records) => {
      for (const open of records?.[0]?.opened ?? []) {
        const part = transactions.has(open.version) ? partWithin(open, bookkeeping.descriptor.span) : null
        if (part !== null) transactions.add(part, slice.to)
      }
      next()
    })
  }
  next()
}
