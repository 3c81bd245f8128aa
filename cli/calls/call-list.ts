/**
 * Holds the calls of a job and their failures, in a temporary database on disk. So a file of any size is checked whole
 * before its first call, and editing it does not affect a running job.
 */
import { DatabaseSync, type StatementSync } from 'node:sqlite'

export interface ListedCall {
  /** The line of a JSON file or the row of a CSV file. Null if the call comes from no file. */
  readonly row: number | null
  readonly id: string
  /** The encoded arguments. */
  readonly args: Uint8Array
}

export interface NumberedCall extends ListedCall {
  /** Counts the calls of one entity, from 1. */
  readonly ordinal: number
}

export interface CallFailure extends Pick<ListedCall, 'row' | 'id'> {
  /**
   * - `failed`: the entity has rejected the call, or its command has failed. A resumed job gets the same outcome.
   * - `unknown`: the call may have run. A resumed job asks again.
   * - `refused`: the job has already made another call in the place of this one.
   * - `held`: the call was not sent, because an earlier one of its entity is unknown or refused.
   */
  readonly status: 'failed' | 'unknown' | 'refused' | 'held'
  readonly code: string
  readonly message: string
}

/** Ids are stored as JSON, which keeps every string exactly. */
const SCHEMA = `
  pragma journal_mode = off;
  create table calls (position integer primary key, row integer, id text, args blob);
  create table failures (row integer, failure text);
  create table held (id text primary key);`

export class CallList implements Disposable {
  /** SQLite keeps a database without a name in a private file, which is gone once the process ends in any way. */
  readonly #db = new DatabaseSync('')
  readonly #addFailure: StatementSync
  readonly #hold: StatementSync
  readonly #findHeld: StatementSync
  size = 0

  constructor() {
    this.#db.exec(SCHEMA)
    this.#addFailure = this.#db.prepare('insert into failures values (?, ?)')
    this.#hold = this.#db.prepare('insert or ignore into held values (?)')
    this.#findHeld = this.#db.prepare('select 1 from held where id = ?')
  }

  async addAll(calls: AsyncIterable<ListedCall>): Promise<void> {
    const insert = this.#db.prepare('insert into calls (row, id, args) values (?, ?, ?)')
    this.#db.exec('begin')
    for await (const { row, id, args } of calls) {
      insert.run(row, JSON.stringify(id), args)
      this.size++
    }
    this.#db.exec('commit')
  }

  /** Yields the first call of each entity, then the second ones, and so on, so that neighbours can run concurrently. */
  *calls(): Generator<NumberedCall> {
    const query = this.#db.prepare(`
      select row, id, args, row_number() over (partition by id order by position) as ordinal
      from calls order by ordinal, position`)
    for (const stored of query.iterate())
      yield { ...(stored as unknown as NumberedCall), id: JSON.parse(stored.id as string) }
  }

  addFailure(failure: CallFailure): void {
    this.#addFailure.run(failure.row, JSON.stringify(failure))
  }

  /** Yields the failures in the order of their rows. */
  *failures(): Generator<CallFailure> {
    for (const { failure } of this.#db.prepare('select failure from failures order by row, rowid').iterate())
      yield JSON.parse(failure as string)
  }

  /** Notes that the remaining calls of an entity must not be sent. */
  hold(id: string): void {
    this.#hold.run(JSON.stringify(id))
  }

  isHeld(id: string): boolean {
    return this.#findHeld.get(JSON.stringify(id)) !== undefined
  }

  [Symbol.dispose](): void {
    this.#db.close()
  }
}
