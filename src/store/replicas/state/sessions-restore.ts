import type { RangeId, Version } from '../../../common/base/ids.js'
import type { RangeMachine } from '../../kv/machine.js'
import type { SessionTable } from '../../kv/sessions.js'
import type { JournalRecord } from '../../kv/types.js'
import type { ChangeLogSpan, StateStore } from '../../storage/types.js'
import { sessionChangeLog } from '../snapshots/plan.js'

/** Each holds an iterator of LevelDB, with its buffers. */
const CONCURRENT_READS_MAX = 64

type ChangeLogSource = Pick<StateStore, 'forEachChangeLogRecord'>

interface Reader {
  readonly machine: RangeMachine
  /** What it has yet to read, oldest first. */
  readonly pieces: ChangeLogSpan[]
}

/**
 * Rebuilds the session table of a state machine from the journal in the state store. `done(false)`: part of the journal
 * is damaged, so the table is incomplete, and the caller must not apply entries on top of it.
 */
export function restoreSessions(state: ChangeLogSource, machine: RangeMachine, done: (isIntact: boolean) => void): void {
  restoreAllSessions(state, [machine], (incomplete) => done(incomplete.size === 0))
}

/**
 * The same for many. A journal is read once for its range and all that were split from it, as soon as each of them has
 * read its older pieces. That moment comes, as no range is its own ancestor.
 */
export function restoreAllSessions(
  state: ChangeLogSource,
  machines: readonly RangeMachine[],
  done: (incomplete: ReadonlySet<RangeMachine>) => void,
): void {
  const all = machines.map((machine): Reader => ({ machine, pieces: [...sessionChangeLog(machine.bookkeeping)] }))
  const changeLogs = new Map<RangeId, { wantedBy: number; readonly waiting: Reader[] }>()
  for (const { range } of all.flatMap(({ pieces }) => pieces)) {
    changeLogs.set(range, { wantedBy: 1 + (changeLogs.get(range)?.wantedBy ?? 0), waiting: [] })
  }
  const incomplete = new Set<RangeMachine>()
  const ready: Reader[][] = []
  let [unfinished, reading] = [all.length, 0]
  // Damage may concern only some of them.
  const readSeparately = (readers: readonly Reader[]): void => void ready.push(...readers.map((reader) => [reader]))
  const queueNextPiece = (reader: Reader): void => {
    const changeLog = reader.pieces[0] && changeLogs.get(reader.pieces[0].range)
    if (changeLog === undefined) unfinished--
    else if (changeLog.waiting.push(reader) === changeLog.wantedBy) {
      if (changeLog.waiting.some(({ machine }) => incomplete.has(machine))) readSeparately(changeLog.waiting)
      else ready.push(changeLog.waiting)
    }
  }
  const finishRead = (readers: readonly Reader[], isIntact: boolean): void => {
    reading--
    if (!isIntact && readers.length > 1) return readSeparately(readers)
    for (const reader of readers) {
      if (!isIntact) incomplete.add(reader.machine)
      reader.pieces.shift()
      queueNextPiece(reader)
    }
  }
  const startReads = (): void => {
    if (unfinished === 0) return done(incomplete)
    while (reading < CONCURRENT_READS_MAX && ready.length > 0) {
      const readers = ready.pop()!
      reading++
      const onRead = (isIntact: boolean): void => {
        finishRead(readers, isIntact)
        startReads()
      }
      const { machine, pieces } = readers[0]!
      if (readers.length > 1) readTogether(state, readers, onRead)
      else state.forEachChangeLogRecord(pieces[0]!, (record) => machine.restore(record), onRead)
    }
  }
  for (const reader of all) queueNextPiece(reader)
  startReads()
}

/**
 * Their first pieces are of one journal, so they have one past, of which the table with the lowest floor has all. One
 * table takes the records, and each reader gets a copy where its piece ends, as it did at its split. Nothing changes if
 * the journal is damaged.
 */
function readTogether(state: ChangeLogSource, readers: readonly Reader[], done: (isIntact: boolean) => void): void {
  const oldest = readers.reduce((a, b) => (b.machine.sessions.floor < a.machine.sessions.floor ? b : a))
  const table = oldest.machine.sessions.clone()
  const ends = [...new Set(readers.map(({ pieces }) => pieces[0]!.to))].sort((a, b) => b - a)
  const copies = new Map<Version, SessionTable>()
  const each = ({ timestamp, outcomes }: JournalRecord): void => {
    while (ends.at(-1)! < timestamp) copies.set(ends.pop()!, table.clone())
    for (const { origin, outcome } of outcomes) table.remember(origin, outcome)
  }
  state.forEachChangeLogRecord({ ...oldest.pieces[0]!, to: ends[0]! }, each, (isIntact) => {
    if (isIntact) for (const { machine, pieces } of readers) machine.restoreFrom(copies.get(pieces[0]!.to) ?? table)
    done(isIntact)
  })
}
