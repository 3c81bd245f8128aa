import type { ExportSource, Section } from './types.js'

/** The number of a file's lines that have each version. */
export type VersionCounts = Record<number, number>

/** In other sections, a field named `version` is the user's. */
const VERSIONED: ReadonlySet<Section> = new Set(['states', 'live', 'runs'])

export function countVersion(counts: VersionCounts, section: Section, record: unknown): void {
  if (!VERSIONED.has(section)) return
  const { version } = record as { version: number }
  counts[version] = (counts[version] ?? 0) + 1
}

/** Describes a file whose lines may not have the shape that its reader expects. Returns null for any other file. */
export function versionsWarning(
  { latestVersion = 0 }: ExportSource,
  { section, path, versions }: { section: Section; path: string; versions: VersionCounts },
): string | null {
  const found = Object.entries(versions)
  const counts = found.map(([version, lines]) => `${lines} of version ${version}`).join(', ')
  const isOutdated = found.some(([version]) => Number(version) < latestVersion)
  const advice = `; to write them as version ${latestVersion}, pass --migrate with the app's code`
  if (section !== 'runs' && isOutdated) return `${path} holds ${counts}${advice}`
  return found.length > 1 ? `${path} holds ${counts}` : null
}
