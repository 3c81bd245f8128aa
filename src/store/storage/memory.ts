import { readFileSync } from 'node:fs'

/**
 * Memory of this process that is not backed by a file, which excludes the tables mapped by LevelDB; null if the system
 * does not provide it.
 */
export function anonymousBytes(): number | null {
  try {
    const kibibytes = /^RssAnon:\s+(\d+) kB$/m.exec(readFileSync('/proc/self/status', 'utf8'))?.[1]
    return kibibytes === undefined ? null : Number(kibibytes) * 1024
  } catch {
    return null
  }
}
