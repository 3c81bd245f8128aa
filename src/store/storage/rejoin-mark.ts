import type { IncarnationId } from '../../common/base/ids.js'

/** Version 0.1.0 made random marks below this, and takes any safe integer for one. */
const DATED = 2 ** 52
const PER_MS = 2 ** 10

/** A mark that tells when it was made. */
export function rejoinMark(wallMs: number, random: number): IncarnationId {
  const ms = Math.min(Math.max(Math.floor(wallMs), 0), DATED / PER_MS - 1)
  return (DATED + ms * PER_MS + (random % PER_MS)) as IncarnationId
}

/** False for a mark without a time. */
export function isMadeBefore(mark: IncarnationId, wallMs: number): boolean {
  return mark >= DATED && (mark - DATED) / PER_MS < wallMs
}
