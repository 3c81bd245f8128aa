export interface PlayersOptions {
  readonly endpoints: readonly string[]
  readonly tables: number
  readonly thinkMs: number
}

/**
 * Statistics since the previous report. The players thread responds once every table has made progress, so that ongoing
 * pauses are included.
 */
export interface PeriodStats {
  readonly longestPauseMs: number
  readonly movesPerSecond: number
}

export interface PlayersReport {
  readonly bets: number
  readonly violations: string[]
}

export interface AuditorReport {
  readonly checks: number
  /** The number of checks that found chips in undelivered messages. */
  readonly inTransit: number
  /** The chips issued by the end of the game. */
  readonly chips: number
  readonly commits: number
  readonly violations: string[]
}
