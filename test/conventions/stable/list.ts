// Compares the list of the names that have ever been stable with what is stable now.
//
// Comparing with the last release would need its tag or package, which a shallow or offline clone lacks, and would
// protect nothing that is added between releases.
import { readFileSync, writeFileSync } from 'node:fs'

/** The stable part of one kind of interface, such as the types or the commands. */
export interface Surface {
  /** The names that belong in the list. */
  readonly names: readonly string[]
  /** Whether a name exists, and is stable. */
  has(name: string): boolean
}

export function surfaceOf(names: readonly string[]): Surface {
  return { names, has: (name) => names.includes(name) }
}

const HEADER =
  '# Every name that is promised to be stable. "npm run verify -- --update-api" adds names, and never removes one.'

/** Returns what is wrong, as a message, or null. With `update`, it adds the new names to the file if nothing is wrong. */
export function checkList(path: string, surfaces: readonly Surface[], { update }: { update: boolean }): string | null {
  const lines = readFileSync(path, 'utf8').split('\n')
  const listed = new Set(lines.filter((line) => line !== '' && !line.startsWith('#')))
  const broken = [...listed].filter((name) => !surfaces.some((surface) => surface.has(name)))
  if (broken.length > 0) {
    const advice = `Bring them back. If users gain from the change, delete them from ${path} instead, and give the upgrade step in CHANGELOG.md.`
    return describe('These stable names are gone, or are no longer stable:', broken, advice)
  }
  const added = [...new Set(surfaces.flatMap(({ names }) => names))].filter((name) => !listed.has(name))
  if (update) {
    writeFileSync(path, `${[HEADER, ...[...listed, ...added].sort()].join('\n')}\n`)
    return null
  }
  if (added.length === 0) return null
  const advice = 'Mark them as experimental or diagnostic, or promise them with "npm run verify -- --update-api".'
  return describe('These names are new, and would be stable:', added, advice)
}

function describe(problem: string, names: readonly string[], advice: string): string {
  return [problem, ...names.map((name) => `  ${name}`), advice].join('\n')
}
