/** How much of its size limits an entity uses. Operators are warned of one that passes half of a limit. */

/** The most entities of a shard that get each kind of warning. The warnings are stored with failures, and must leave room for those. */
export const WARNED_ENTITIES_MAX = 100

/** The use of one limit. */
export interface Usage {
  /** The subject of a sentence, such as "its state". */
  readonly what: string
  readonly used: number
  readonly limit: number
  readonly unit: 'bytes' | 'entries'
}

export function isOverHalf({ used, limit }: Pick<Usage, 'used' | 'limit'>): boolean {
  return 2 * used > limit
}

export function highestUsage(usages: readonly Usage[]): Usage {
  return usages.reduce((highest, each) => (each.used / each.limit > highest.used / highest.limit ? each : highest))
}

/** The text is stored, so it is rounded to steps of 10%, and rarely has to be written again. */
export function describeUsage({ what, used, limit, unit }: Usage): string {
  const percent = 10 * Math.floor((10 * used) / limit)
  const size = unit === 'bytes' ? `${Math.round(limit / 1024)} KiB` : `${limit} ${unit}`
  return `${what} has reached ${percent}% of the limit of ${size}`
}
