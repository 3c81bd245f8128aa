import type { DbRow, Seek, StateDb } from '../types.js'

/** A shorter run could not make up for a chunk that is read in vain. This is also the size of the first chunk. */
const RUN_SEEKS_MIN = 32
const CHUNK_ROWS_MAX = 1_024
const CHUNK_BYTES = 256 * 1024
/** A run goes on with another chunk if the last one has answered this many seeks, and one for every so many rows. */
const ANSWERS_MIN = 4
const ROWS_PER_ANSWER_MAX = 4

/** The seeks at the positions from `from` up to but excluding `to`. */
interface Run {
  readonly from: number
  readonly to: number
}

interface Work {
  readonly db: Pick<StateDb, 'range' | 'seek'>
  readonly seeks: readonly Seek[]
  readonly found: (DbRow | null)[]
}

/**
 * Gives the same result as `StateDb.seek`, but reads neighbouring keys in chunks, where a row costs a fraction of a seek.
 * Bulk work, such as `deleteRange` or an index build, asks for the keys that a scan has just listed. So only long runs
 * of seeks in ascending order are tried, and only for as long as the chunks mostly hold their rows.
 *
 * Chunks never prove that a key is absent, because one corrupt key can end a chunk early. Whatever they have not
 * answered is sought, also after an error, so absent keys and errors are reported as without them.
 */
export function seekRuns(db: Work['db'], seeks: readonly Seek[], done: Parameters<StateDb['seek']>[1]): void {
  const runs = runsOf(seeks)
  if (runs.length === 0) return db.seek(seeks, done)
  const work: Work = { db, seeks, found: seeks.map(() => null) }
  let openRuns = runs.length
  for (const run of runs) {
    readRun(work, run, RUN_SEEKS_MIN, () => {
      openRuns--
      if (openRuns === 0) seekUnanswered(work, done)
    })
  }
}

function runsOf(seeks: readonly Seek[]): Run[] {
  const runs: Run[] = []
  let from = 0
  for (let to = 1; to <= seeks.length; to++) {
    if (to < seeks.length && continuesRun(seeks[to - 1]!, seeks[to]!)) continue
    if (to - from >= RUN_SEEKS_MIN) runs.push({ from, to })
    from = to
  }
  return runs
}

/** An exact seek is a point lookup, which is cheap already, and reads no large value of a neighbour. */
function continuesRun(previous: Seek, next: Seek): boolean {
  if (previous.isExact || next.isExact || previous.reverse || next.reverse) return false
  return Buffer.compare(previous.lt, next.gte) <= 0
}

function readRun(work: Work, { from, to }: Run, limit: number, done: () => void): void {
  const { db, seeks, found } = work
  const bounds = { gte: seeks[from]!.gte, lt: seeks[to - 1]!.lt }
  db.range({ ...bounds, reverse: false, limit, bytesMax: CHUNK_BYTES }, (error, rows) => {
    if (error !== null) return done()
    let next = from
    let answers = 0
    for (const row of rows) {
      while (next < to && Buffer.compare(seeks[next]!.lt, row.key) <= 0) next++
      if (next === to) break
      if (Buffer.compare(row.key, seeks[next]!.gte) < 0) continue
      found[next] = row
      next++
      answers++
    }
    const isDense = answers >= ANSWERS_MIN && rows.length <= answers * ROWS_PER_ANSWER_MAX
    if (!isDense || to - next < ANSWERS_MIN) return done()
    const rowsExpected = Math.ceil(((to - next) * rows.length) / answers)
    readRun(work, { from: next, to }, Math.min(rowsExpected, CHUNK_ROWS_MAX), done)
  })
}

function seekUnanswered({ db, seeks, found }: Work, done: Parameters<StateDb['seek']>[1]): void {
  const positions = [...found.keys()].filter((position) => found[position] === null)
  if (positions.length === 0) return done(null, found)
  db.seek(
    positions.map((position) => seeks[position]!),
    (error, rows) => {
      if (error !== null) return done(error, [])
      for (const [index, position] of positions.entries()) found[position] = rows[index] ?? null
      done(null, found)
    },
  )
}
