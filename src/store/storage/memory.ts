import { readFileSync } from 'node:fs'
import { totalmem } from 'node:os'

/** The memory of the machine, or the limit of this process's cgroup (its container) if that is lower. */
export function memoryLimitBytes(): number {
  return Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY)
}

/**
 * The resident memory of this process that is not backed by a file, which excludes the tables mapped by LevelDB. Null
 * on systems without /proc.
 */
export function anonymousBytes(): number | null {
  try {
    const kibibytes = /^RssAnon:\s+(\d+) kB$/m.exec(readFileSync('/proc/self/status', 'utf8'))?.[1]
    return kibibytes === undefined ? null : Number(kibibytes) * 1024
  } catch {
    return null
  }
}
