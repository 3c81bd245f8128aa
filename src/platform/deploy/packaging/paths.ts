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

/** Follows links. Returns null if nothing is there, or if the text is not a valid path. */
export function locate(path: string): { path: string; stats: Stats } | null {
  try {
    const stats = statsOf(path)
    return stats === null ? null : { path: realpathSync.native(path), stats }
  } catch {
    return null
  }
}

/** Like `locate`, without the cost of finding the real path. */
export function statsOf(path: string): Stats | null {
  try {
    return statSync(path, { throwIfNoEntry: false }) ?? null
  } catch {
    return null
  }
}

/** Formats a path for a message. */
export function displayPath(path: string): string {
  return relative('', path) || '.'
}

/** Returns the name that `tsc` gives to the output of a TypeScript file. */
export function emittedPathOf(source: string): string {
  return source.replace(/\.([cm]?)tsx?$/, '.$1js')
}

/** Returns the TypeScript file from which `tsc` would create a file that does not exist, or null. */
export function sourceOfMissing(path: string): string | null {
  const source = path.replace(/\.([cm]?)js$/, '.$1ts')
  if (source === path || locate(path) !== null) return null
  return [source, `${source}x`].find((each) => locate(each)?.stats.isFile()) ?? null
}
