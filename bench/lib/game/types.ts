export interface PlayersData {
  readonly endpoints: readonly string[]
  readonly tables: number
  readonly thinkMs: number
}

/** The time since the last period, until every table has moved on after the question. */
export interface Period {
  readonly longestMs: number
  readonly movesPerSecond: number
}

export interface PlayersReport {
  readonly bets: number
  readonly violations: string[]
}

export interface AuditorReport {
  readonly looks: number
  /** Looks that found chips in messages. */
  readonly inTransit: number
  /** At the last look. */
  readonly chips: number
  readonly commits: number
  readonly violations: string[]
}
