import type { Key } from '../../../common/base/ids.js'
import type { Row } from '../../../common/protocol/rows.js'
import type { Replica } from '../../../store/replicas/replica/replica.js'
import type { StateStore } from '../../../store/storage/types.js'
import { isSameRecord, type RecordsModel } from './records.js'
import type { Violations } from './violations.js'

const PAGE_ROWS = 200
const PAGE_BYTES = 256 * 1024

/**
 * Checks that a replica's state database holds exactly the keys, versions and values that the reference model has as of
 * the replica's last applied entry. Reading takes virtual time, and `done` is called afterwards.
 */
export function checkStored(
  endpoint: string,
  { replica, state }: { replica: Replica; state: StateStore },
  { model, violations }: { model: RecordsModel; violations: Violations },
  done: () => void,
): void {
  const { range, descriptor, storages, clock: at } = replica
  readAll(state, { storages, at }, (rows) => {
    const expected = model.visible(descriptor.span, at)
    const where = `range ${range} on ${endpoint}`
    if (!violations.require(rows !== null, () => `${where} can't be read`)) return done()
    for (const row of rows!) {
      const { key, version } = row
      const record = expected.get(key)
      expected.delete(key)
      violations.require(
        record !== undefined && record.version === version && isSameRecord(record, row),
        () =>
          `${where} holds ${JSON.stringify(key)} at version ${version}; expected ${record === undefined ? 'no row' : `version ${record.version}`}`,
      )
    }
    const [missing] = expected.values()
    violations.require(
      missing === undefined,
      () => `${where} lacks ${JSON.stringify(missing!.key)} at version ${missing!.version}`,
    )
    done()
  })
}

/** Reads all rows of a replica page by page. Passes null to `done` if the state is corrupt. */
function readAll(
  state: StateStore,
  { storages, at }: Pick<Replica, 'storages'> & { at: Replica['clock'] },
  done: (rows: readonly Row[] | null) => void,
): void {
  const all: Row[] = []
  const next = (index: number, start: Key): void => {
    const slice = storages[index]
    if (slice === undefined) return done(all)
    const { storage, span } = slice
    const page = { at, reverse: false, limit: PAGE_ROWS, bytesMax: PAGE_BYTES, keysOnly: false }
    state.scan({ storage, span: { start, end: span.end }, ...page }, (rows, nextKey) => {
      if (rows === null) return done(null)
      all.push(...rows)
      if (nextKey !== null) next(index, nextKey)
      else next(index + 1, storages[index + 1]?.span.start ?? ('' as Key))
    })
  }
  next(0, storages[0]?.span.start ?? ('' as Key))
}
