import type { RangeId, Version } from '../../../../common/base/ids.js'
import { maxVersion } from '../../../../common/base/version.js'
import type { SessionTable } from '../../../kv/sessions.js'
import type { RangeStateMachine } from '../../../kv/state-machine.js'
import type { ChangeLogRecord } from '../../../kv/types.js'
import type { ChangeLogSpan, StateStore } from '../../../storage/types.js'
import { reportMissingRecord } from '../../base/state/change-log-links.js'
import { sessionChangeLog } from '../../base/state/slices.js'

// A range's session table holds the outcomes of recent requests, to deduplicate retries. It lives only in memory, and
// is rebuilt from the change log, which stores the outcomes of each applied entry.
//
// Outcomes from before a split are in the parent's change log. If B was split off A at version 100, B replays two
// slices: A's log up to 100, and then its own. A needs that first slice too, so it is read once for both.

/** Each read holds a LevelDB iterator and its buffers. */
const CONCURRENT_READS_MAX = 64

type ChangeLogSource = Pick<StateStore, 'forEachChangeLogRecord' | 'readChangeLog'>

interface Reader {
  readonly machine: RangeStateMachine
  /** The change log slices that remain to be replayed for this machine, oldest first. */
  readonly slices: ChangeLogSpan[]
  /** How far the replay has come. A link to a later record means that this record has vanished. */
  replayedUpTo: Version
  /** The first record that was found to have vanished. */
  missing?: Version
}

/**
 * Rebuilds the session tables of many state machines, and passes `done` those whose change logs were corrupt.
 *
 * Each machine must replay its slices oldest first. To be read only once, a shared change log waits until it is next in
 * line for every machine that needs it. This cannot deadlock, because no range is its own ancestor.
 */
export function restoreAllSessions(
  state: ChangeLogSource,
  machines: readonly RangeStateMachine[],
  done: (incomplete: ReadonlySet<RangeStateMachine>) => void,
): void {
  const all = machines.map(readerOf)
  const changeLogs = new Map<RangeId, { wantedBy: number; readonly waiting: Reader[] }>()
  for (const { range } of all.flatMap(({ slices }) => slices)) {
    changeLogs.set(range, { wantedBy: 1 + (changeLogs.get(range)?.wantedBy ?? 0), waiting: [] })
  }
  const incomplete = new Set<RangeStateMachine>()
  const ready: Reader[][] = []
  let [unfinished, reading] = [all.length, 0]
  // Corruption in a shared change log may affect only some of its readers, so each then reads its own slice.
  const readSeparately = (readers: readonly Reader[]): void => void ready.push(...readers.map((reader) => [reader]))
  const queueNextSlice = (reader: Reader): void => {
    const changeLog = reader.slices[0] && changeLogs.get(reader.slices[0].range)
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
      reader.slices.shift()
      queueNextSlice(reader)
    }
  }
  const startReads = (): void => {
    if (unfinished === 0) return reportMissing(state, all, incomplete, () => done(incomplete))
    while (reading < CONCURRENT_READS_MAX && ready.length > 0) {
      const readers = ready.pop()!
      reading++
      const onRead = (isIntact: boolean): void => {
        finishRead(readers, isIntact)
        startReads()
      }
      if (readers.length > 1) readTogether(state, readers, onRead)
      else readAlone(state, readers[0]!, onRead)
    }
  }
  for (const reader of all) queueNextSlice(reader)
  startReads()
}

function readerOf(machine: RangeStateMachine): Reader {
  const slices = [...sessionChangeLog(machine.bookkeeping)]
  return { machine, slices, replayedUpTo: slices[0]?.from ?? machine.bookkeeping.clock }
}

function checkLink(reader: Reader, link: Version): void {
  if (link > reader.replayedUpTo) reader.missing ??= link
}

/** Treats vanished records like corrupt ones: reports them to the state store, and adds their machines to `incomplete`. */
function reportMissing(
  state: ChangeLogSource,
  readers: readonly Reader[],
  incomplete: Set<RangeStateMachine>,
  done: () => void,
): void {
  for (const reader of readers) checkLink(reader, reader.machine.bookkeeping.lastLogged)
  const affected = readers.filter(({ machine, missing }) => missing !== undefined && !incomplete.has(machine))
  const reportNext = (): void => {
    const reader = affected.pop()
    if (reader === undefined) return done()
    incomplete.add(reader.machine)
    const slices = sessionChangeLog(reader.machine.bookkeeping)
    reportMissingRecord(state, { slices, timestamp: reader.missing!, isRetained: () => true }, reportNext)
  }
  reportNext()
}

function readAlone(state: ChangeLogSource, reader: Reader, done: (isIntact: boolean) => void): void {
  const each = (record: ChangeLogRecord): void => {
    checkLink(reader, record.previous.version)
    reader.replayedUpTo = record.timestamp
    reader.machine.restore(record)
  }
  state.forEachChangeLogRecord(reader.slices[0]!, each, done)
}

/**
 * Replays one change log for several ranges that descend from its range. They share their history up to this point, so
 * the session table with the lowest expiry threshold contains all the others. The records are replayed into a clone of
 * that table, and each range gets a copy at the version where it was split off. If the change log is corrupt or has a
 * broken link, no table is changed.
 */
function readTogether(state: ChangeLogSource, readers: readonly Reader[], done: (isIntact: boolean) => void): void {
  const oldest = readers.reduce((a, b) => (b.machine.sessions.threshold < a.machine.sessions.threshold ? b : a))
  const table = oldest.machine.sessions.clone()
  const ends = [...new Set(readers.map(({ slices }) => slices[0]!.to))].sort((a, b) => b - a)
  const copies = new Map<Version, { table: SessionTable; upTo: Version }>()
  let upTo = oldest.replayedUpTo
  let isLinked = true
  const each = ({ timestamp, outcomes, previous }: ChangeLogRecord): void => {
    while (ends.at(-1)! < timestamp) copies.set(ends.pop()!, { table: table.clone(), upTo })
    isLinked &&= previous.version <= upTo
    upTo = timestamp
    for (const { origin, outcome } of outcomes) table.record(origin, outcome)
  }
  state.forEachChangeLogRecord({ ...oldest.slices[0]!, to: ends[0]! }, each, (isIntact) => {
    if (!isIntact || !isLinked) return done(false)
    for (const reader of readers) {
      const copy = copies.get(reader.slices[0]!.to) ?? { table, upTo }
      reader.machine.restoreFrom(copy.table)
      reader.replayedUpTo = maxVersion(reader.replayedUpTo, copy.upTo)
    }
    done(true)
  })
}
