/** Turns an app's source file, its project and its npm packages into the files of a release (decision 0085). */
import { createHash } from 'node:crypto'
import { realpath, stat } from 'node:fs/promises'
import { invalidArgument } from '../../common/base/arguments.js'
import { packageVersion } from '../../common/process/package.js'
import { encodeIndex } from './file-index.js'
import { Compiler } from './packaging/compile.js'
import type { CompileCache } from './packaging/compile-cache.js'
import { indexFiles } from './packaging/index-files.js'
import { selectFiles } from './packaging/select.js'
import type { Bundle } from './types.js'

export interface BundleOptions {
  /**
   * Receives the path of every file that the app imports or names, even if the build then fails. The path of a named
   * folder ends with a slash, unless it does not exist yet.
   */
  readonly onFile?: (path: string) => void
  /**
   * The folder from which the app would be started.
   *
   * @defaultValue the working directory of this process
   */
  readonly cwd?: string
  /** Whether source maps contain the sources, which a browser's debugger cannot read from disk. */
  readonly embedsSources?: boolean
  /** Keeps the compiled modules for the next build, which must not begin before this one has ended. */
  readonly cache?: CompileCache | undefined
}

/** Its `code` is an encoded `FileIndex`. */
export interface BuildResult extends Omit<Bundle, 'author'> {
  readonly warnings: readonly string[]
}

/**
 * Collects what `file` needs in order to run. The package `holdfast` is left out, so that a host has only the runner's
 * copy of the library.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` for a missing file, a syntax error or an unresolved import. `TOO_LARGE` if
 * the files exceed the limits of a release.
 */
export async function bundleApp(file: string, options: BundleOptions = {}): Promise<BuildResult> {
  const { onFile = () => {}, cwd = '.', embedsSources = false, cache } = options
  await expectAppFile(file)
  await cache?.dropStale({ embedsSources })
  const { compiled, selection } = await collect(await realpath(file), {
    cwd: await realpath(cwd),
    onFile,
    embedsSources,
    cache,
  })
  const { index, chunks } = await indexFiles(selection, compiled)
  const code = encodeIndex(index)
  return {
    code,
    chunks,
    native: index.native,
    sha256: createHash('sha256').update(code).digest('hex'),
    bytes: index.files.reduce((sum, { bytes }) => sum + bytes, 0),
    libraryVersion: packageVersion(),
    warnings: [...compiled.warnings, ...selection.warnings],
  }
}

/** The selection can find more modules to compile, such as workers, which in turn import more files. */
async function collect(source: string, options: Required<BundleOptions>) {
  const loadedByPath = new Set<string>()
  for (;;) {
    // Such a module gets another name, so those that import it are compiled again too.
    const compiled = await new Compiler(source, { ...options, loadedByPath }).compileApp()
    const selection = await selectFiles(compiled, options)
    if (selection.loadedByPath.every((file) => loadedByPath.has(file))) return { compiled, selection }
    for (const file of selection.loadedByPath) loadedByPath.add(file)
  }
}

/** @throws HoldfastError `INVALID_ARGUMENT` unless `file` exists. */
export async function expectAppFile(file: string): Promise<void> {
  const stats = await stat(file).catch(() => null)
  if (!stats?.isFile()) throw invalidArgument("the app's file", file, 'an existing TypeScript or JavaScript file')
}
