import type { Version } from '../../../../common/base/ids.js'
import type { ChangeLogRecord } from '../../../kv/types.js'
import type { StateStore } from '../../../storage/types.js'
import type { ChangeLogSlice } from './slices.js'

/**
 * Returns the timestamp of the first change log record above `after` that `records` lack, if any. Each record links to
 * the previous one. Pass the range's `lastLogged` if the records should reach the end of the log.
 */
export function findMissingRecord(
  records: readonly ChangeLogRecord[],
  { after, lastLogged }: { after: Version; lastLogged: Version | null },
): Version | undefined {
  const links = [...records.map(({ previous }) => previous.version), lastLogged ?? after]
  return links.find((link, at) => link > after && link > (records[at - 1]?.timestamp ?? after))
}

/** Reports a missing record to the state store as corruption, which starts a repair, unless it is no longer retained. */
export function reportMissingRecord(
  state: Pick<StateStore, 'readChangeLog'>,
  { slices, timestamp, isRetained }: { slices: readonly ChangeLogSlice[]; timestamp: Version; isRetained(): boolean },
  done: () => void,
): void {
  const { range } = slices.find(({ to }) => timestamp <= to)!
  const from = (timestamp - 1) as Version
  state.readChangeLog({ range, from, to: timestamp, bytesMax: 1, mustExist: isRetained }, done)
}
