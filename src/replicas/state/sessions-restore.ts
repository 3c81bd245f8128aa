import { NO_VERSION, type RangeId, type Version } from '../../base/ids.js'
import { maxVersion } from '../../base/version.js'
import type { RangeMachine } from '../../kv/machine.js'
import type { JournalRecord } from '../../kv/types.js'
import type { JournalSpan, StateStore } from '../../storage/types.js'
import { sessionJournal } from '../snapshots/plan.js'

/** Each holds an iterator of LevelDB, with its buffers. */
const READS_AT_ONCE = 64

type Journals = Pick<StateStore, 'journal'>

interface Reader {
  readonly machine: RangeMachine
  /** What it has yet to read, oldest first. */
  readonly pieces: JournalSpan[]
}

/**
 * Rebuilds the session table of a state machine from the journal in the state store. `done(false)`: part of the journal
 * is damaged, so the table is incomplete, and the caller must not apply entries on top of it.
 */
export function restoreSessions(state: Journals, machine: RangeMachine, done: (whole: boolean) => void): void {
  restoreAllSessions(state, [machine], (incomplete) => done(incomplete.size === 0))
}

/**
 * The same for many. A journal is read once for its range and all that were split from it, as soon as each of them has
 * read its older pieces. That moment comes, as no range is its own ancestor.
 */
export function restoreAllSessions(
  state: Journals,
  machines: readonly RangeMachine[],
  done: (incomplete: ReadonlySet<RangeMachine>) => void,
): void {
  const all = machines.map((machine): Reader => ({ machine, pieces: [...sessionJournal(machine.bookkeeping)] }))
  const journals = new Map<RangeId, { wantedBy: number; readonly arrived: Reader[] }>()
  for (const { range } of all.flatMap(({ pieces }) => pieces)) {
    journals.set(range, { wantedBy: 1 + (journals.get(range)?.wantedBy ?? 0), arrived: [] })
  }
  const incomplete = new Set<RangeMachine>()
  const ready: Reader[][] = []
  let [unfinished, reading] = [all.length, 0]
  const arrive = (reader: Reader): void => {
    const journal = reader.pieces[0] && journals.get(reader.pieces[0].range)
    if (journal === undefined) unfinished--
    else if (journal.arrived.push(reader) === journal.wantedBy) ready.push(journal.arrived)
  }
  const ended = (readers: readonly Reader[], whole: boolean): void => {
    reading--
    // The damage may concern only some of them.
    if (!whole && readers.length > 1) return void ready.push(...readers.map((reader) => [reader]))
    for (const reader of readers) {
      if (!whole) incomplete.add(reader.machine)
      reader.pieces.shift()
      arrive(reader)
    }
  }
  const goOn = (): void => {
    if (unfinished === 0) return done(incomplete)
    while (reading < READS_AT_ONCE && ready.length > 0) {
      const readers = ready.pop()!
      reading++
      readFirstPieces(state, readers, (whole) => {
        ended(readers, whole)
        goOn()
      })
    }
  }
  for (const reader of all) arrive(reader)
  goOn()
}

/** They are of one journal. After damage each piece is what is left of it. */
function readFirstPieces(state: Journals, readers: readonly Reader[], done: (whole: boolean) => void): void {
  const span = readers
    .map(({ pieces }) => pieces[0]!)
    .reduce((a, b) => ({ range: a.range, from: Math.min(a.from, b.from) as Version, to: maxVersion(a.to, b.to) }))
  let reached = NO_VERSION
  const each = (record: JournalRecord): void => {
    reached = record.timestamp
    for (const { machine, pieces } of readers)
      if (reached > pieces[0]!.from && reached <= pieces[0]!.to) machine.restore(record)
  }
  state.journal(span, each, (whole) => {
    if (!whole)
      for (const { pieces } of readers)
        pieces[0] = { ...pieces[0]!, from: Math.min(pieces[0]!.to, maxVersion(pieces[0]!.from, reached)) as Version }
    done(whole)
  })
}
