import { readdirSync } from 'node:fs'
import { basename, dirname, extname } from 'node:path'

const PRINTABLE_ASCII = /^[ -~]*$/

/**
 * Rules out paths without a system call for each. The selection tries every string of the code as a path, and nearly all
 * name nothing. Each folder is listed once, so an instance serves one build.
 */
export class Listings {
  /** The names in each folder, in lower case, with and without their extension. Null if it cannot be listed. */
  readonly #names = new Map<string, ReadonlySet<string> | null>()

  /** Returns false only if nothing is at `path`, not even with an added extension, as `require` would try. */
  mayExist(path: string): boolean {
    const name = basename(path)
    // A file system may ignore the case of letters, and has its own rules for the other characters.
    if (name === '' || !PRINTABLE_ASCII.test(name)) return true
    return this.#names.getOrInsertComputed(dirname(path), readNames)?.has(name.toLowerCase()) ?? true
  }
}

function readNames(folder: string): Set<string> | null {
  try {
    const names = readdirSync(folder).map((name) => name.toLowerCase())
    return new Set([...names, ...names.map((name) => basename(name, extname(name)))])
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ENOENT' ? new Set() : null
  }
}
