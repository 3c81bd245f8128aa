import { isDeepStrictEqual } from 'node:util'

export interface PostRow {
  readonly id: string
  readonly rank: number
  /** Identifies the command that has last changed the post. */
  readonly token: number
}

/** A command that the store has committed. A rank of null takes the post off the lists. */
export interface Placement extends Omit<PostRow, 'rank'> {
  readonly rank: number | null
  readonly version: number
}

export interface ListRules {
  readonly limit: number
  readonly reverse: boolean
  /** The ranks that the list shows. The end is exclusive. */
  readonly start: number
  readonly end: number
}

export interface ListValue {
  readonly rows: readonly PostRow[]
  readonly cursor: string | null
  readonly isFull?: true
}

/** A value that a page has held. */
export interface Sighting {
  readonly value: ListValue
  /** The tokens of commands that it must include. */
  readonly includes: readonly number[]
  /** Whether the page had asked for more rows by then. */
  readonly mayHaveGrown: boolean
  readonly atMs: number
}

interface ListVersion {
  readonly version: number
  readonly rows: readonly PostRow[]
}

/** Knows a list at every version of the store. It is computed from the commands alone, without the index. */
export class ListModel {
  readonly #rules: ListRules
  readonly #rowsMax: number
  readonly #versions: ListVersion[] = [{ version: 0, rows: [] }]
  readonly #versionOfToken: ReadonlyMap<number, number>

  /** `placements` must be in the order of their versions. */
  constructor(placements: readonly Placement[], rules: ListRules, rowsMax: number) {
    this.#rules = rules
    this.#rowsMax = rowsMax
    this.#versionOfToken = new Map(placements.map(({ token, version }) => [token, version]))
    for (const { id, rank, token, version } of placements) {
      const before = this.#versions.at(-1)!
      const rows = before.rows.filter((row) => row.id !== id)
      if (rank !== null && rank >= rules.start && rank < rules.end) rows.push({ id, rank, token })
      // The commits of one batch become visible together.
      if (version === before.version) this.#versions.pop()
      this.#versions.push({ version, rows: rows.sort((a, b) => this.#compare(a, b)) })
    }
  }

  /** Whether a value is the start of the list as it is now. */
  isCurrent(value: ListValue): boolean {
    return this.#isStartOf(this.#versions.at(-1)!, value)
  }

  /** Returns what is wrong with the first wrong one among the successive values of one watch, or null. */
  findProblem(sightings: readonly Sighting[]): string | null {
    let versionMin = 0
    /** The furthest row that the page has loaded beyond its first page. */
    let end: PostRow | undefined
    for (const sighting of sightings) {
      const { value, includes, atMs } = sighting
      const describe = (problem: string) => `at ${Math.round(atMs)} ms ${problem}: ${JSON.stringify(value)}`
      const matches = this.#versions.filter((each) => this.#isStartOf(each, value))
      if (matches.length === 0) return describe('has a value that the list never began with')
      if (matches.at(-1)!.version < versionMin) return describe('goes back in time')
      versionMin = Math.max(versionMin, ...includes.map((token) => this.#versionOfToken.get(token)!))
      const recent = matches.filter(({ version }) => version >= versionMin)
      if (recent.length === 0) return describe('lacks a command that was acknowledged before')
      const match = recent.find((each) => this.#hasRightLength(each, sighting, end))
      if (match === undefined) return describe(`has the wrong length, after loading through ${JSON.stringify(end)}`)
      versionMin = match.version
      const last = value.rows.length > this.#rules.limit ? value.rows.at(-1)! : undefined
      if (last !== undefined && (end === undefined || this.#compare(last, end) > 0)) end = last
    }
    return null
  }

  #isStartOf({ rows }: ListVersion, value: ListValue): boolean {
    const hasMore = rows.length > value.rows.length
    return hasMore === (value.cursor !== null) && isDeepStrictEqual(value.rows, rows.slice(0, value.rows.length))
  }

  #hasRightLength({ rows }: ListVersion, { value, mayHaveGrown }: Sighting, end: PostRow | undefined): boolean {
    const { length } = value.rows
    const firstPage = Math.min(this.#rules.limit, rows.length)
    if (!mayHaveGrown) return length === firstPage
    if (value.isFull) return length === this.#rowsMax
    const kept = end === undefined ? 0 : rows.filter((row) => this.#compare(row, end) <= 0).length
    return length >= Math.max(firstPage, kept) && length <= this.#rowsMax
  }

  #compare(a: PostRow, b: PostRow): number {
    const order = a.rank - b.rank || Number(a.id > b.id) - Number(a.id < b.id)
    return this.#rules.reverse ? -order : order
  }
}
