/** Finds the folders from which modules may be loaded without an import that names them, as routes and migrations are. */
import { readdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { locate } from './paths.js'
import type { References } from './syntax.js'

/** Captures the folder of a pattern such as `/models/*.{ts,js}`. */
const SCRIPT_GLOB = /^((?:[\w.-]*\/)*)[\w.-]*\*\S*\b[cm]?js\b/
const BUILD_FOLDER = /^(?:\.\/)?(dist|build|out)\//
/** Such a string is a value of NODE_ENV, and its folder would bring in the test tools. */
const TEST_MODE = /^(test|testing|e2e)$/
const PAGE_FILE = /\.(html|css|[jt]sx|vue|svelte|astro)$/

/** Each path ends with a slash. `tsc` moves modules to another folder, so they find each other by relative paths. */
export function listedFoldersOf(
  module: string,
  { strings, prefixes, locatesItself, listsFiles }: References,
): string[] {
  if (!locatesItself) return []
  const home = dirname(module)
  const globbed = [...strings].flatMap((text) => SCRIPT_GLOB.exec(text)?.[1] ?? []).map((text) => join(home, text, '/'))
  const named = [...strings]
    .filter((text) => !TEST_MODE.test(text))
    .map((text) => join(home, text, '/'))
    .filter((path) => !module.startsWith(path) && locate(path)?.stats.isDirectory())
  const listsSiblings = listsFiles && prefixes.has('') && named.length === 0
  return [...globbed, ...named.filter((folder) => !hasPages(folder)), ...(listsSiblings ? [`${home}/`] : [])]
}

/** Returns `dist` for a pattern such as `dist/migrations/*.js`, and null for one that does not look into a build. */
export function buildFolderOf(pattern: string): string | null {
  return SCRIPT_GLOB.test(pattern) ? (BUILD_FOLDER.exec(pattern)?.[1] ?? null) : null
}

/** The TypeScript of a frontend is not for Node.js, and its folder may be served to the public. */
function hasPages(folder: string): boolean {
  try {
    return readdirSync(folder).some((name) => PAGE_FILE.test(name))
  } catch {
    // An unreadable folder, such as a database's volume, is an error only if it is deployed.
    return false
  }
}
