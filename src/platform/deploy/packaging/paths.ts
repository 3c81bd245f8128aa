import { realpathSync, type Stats, statSync } from 'node:fs'
import { dirname, relative } from 'node:path'

/** Lists an absolute path and the folders above it, nearest first. */
export function ancestorsOf(path: string): string[] {
  const parent = dirname(path)
  return parent === path ? [path] : [path, ...ancestorsOf(parent)]
}

/** Whether `path` is `folder`, or lies below it. */
export function isWithin(path: string, folder: string): boolean {
  return path === folder || path.startsWith(folder === '/' ? folder : `${folder}/`)
}

/** Follows links. Returns null if nothing is there, or if the text is no valid path. */
export function locate(path: string): { path: string; stats: Stats } | null {
  try {
    const stats = statSync(path, { throwIfNoEntry: false })
    return stats === undefined ? null : { path: realpathSync.native(path), stats }
  } catch {
    return null
  }
}

/** Formats a path for a message. */
export function displayPath(path: string): string {
  return relative('', path) || '.'
}
