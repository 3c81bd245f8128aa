/** Turns an app's source file and its npm dependencies into the one ES module that is stored as a release. */
import { createHash } from 'node:crypto'
import { readFile, stat } from 'node:fs/promises'
import { dirname, isAbsolute, relative, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { stripVTControlCharacters } from 'node:util'
import type { Plugin } from 'rolldown'
import { invalidArgument } from '../../common/base/arguments.js'
import { HoldfastError } from '../../common/base/errors.js'
import { packageVersion } from '../../common/process/package.js'
import type { Bundle } from './types.js'

/** Packages that find a `.node` file at run time. A bundle with one of them builds, but cannot work. */
const ADDON_LOADERS = /^(bindings|node-gyp-build(-optional-packages)?|(@mapbox\/)?node-pre-gyp)(\/|$)/
const RAW_SUFFIX = '?raw'
const EXTERNAL_ADVICE = "and install it in the folder that the runners' --modules names"

export interface BundleOptions {
  /** Packages that stay out of the bundle, and are loaded from the runner's `--modules` folder. */
  readonly external?: readonly string[] | undefined
  /** Receives the path of every file that the build reads, even if the build then fails. */
  readonly onFile?: (path: string) => void
}

/** Its `code` is the module in UTF-8, with the source map inline. */
export interface BuildResult extends Omit<Bundle, 'author'> {
  readonly warnings: readonly string[]
}

/**
 * Bundles `file`. The package `holdfast` stays external, so that a host has only the runner's copy of the library.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` for a missing file, a syntax error, an unresolved import or a native addon.
 */
export async function bundleApp(file: string, { external = [], onFile }: BundleOptions = {}): Promise<BuildResult> {
  await expectAppFile(file)
  const { build } = await import('rolldown').catch((cause: unknown) => {
    const message = 'bundling needs the optional dependency rolldown; run `npm install rolldown`'
    throw new HoldfastError('INVALID_ARGUMENT', message, { cause })
  })
  const problems = new Set<string>()
  const warnings: string[] = []
  const result = await build({
    input: resolve(file),
    write: false,
    platform: 'node',
    transform: {
      // Runners may have an older Node.js than the machine that deploys.
      target: 'node20.19',
      // Many CommonJS packages compute a path when they load, even if they never read the file.
      define: { __dirname: 'import.meta.dirname', __filename: 'import.meta.filename' },
    },
    external: (id) => ['holdfast', ...external].some((name) => id === name || id.startsWith(`${name}/`)),
    plugins: [sourceFiles(onFile), rejectAddons(problems)],
    onLog(level, { code, exporter, id = file, message }) {
      if (code === 'UNRESOLVED_IMPORT') problems.add(unresolvedImport(exporter, id))
      else if (level === 'warn' && packageOf(id) === null && code !== 'PLUGIN_TIMINGS') warnings.push(plain(message))
    },
    output: {
      format: 'esm',
      codeSplitting: false,
      keepNames: true,
      comments: false,
      sourcemap: 'inline',
      sourcemapExcludeSources: true,
      // A relative path would be resolved against the runner's cache folder.
      sourcemapPathTransform: (source, map) => pathToFileURL(resolve(dirname(map), source)).href,
    },
  }).catch((error: Error & { errors?: Error[] }) => {
    for (const { message } of error.errors ?? [error]) problems.add(plain(message))
    return null
  })
  if (result !== null && problems.size === 0) {
    const code = Buffer.from(result.output[0].code)
    return { code, sha256: createHash('sha256').update(code).digest('hex'), libraryVersion: packageVersion(), warnings }
  }
  const message = `${file} cannot be bundled; fix this and deploy again:\n${[...problems].join('\n')}`
  throw new HoldfastError('INVALID_ARGUMENT', message)
}

/** @throws HoldfastError `INVALID_ARGUMENT` unless `file` exists. */
export async function expectAppFile(file: string): Promise<void> {
  const stats = await stat(file).catch(() => null)
  if (!stats?.isFile()) throw invalidArgument("the app's file", file, 'an existing TypeScript or JavaScript file')
}

/** Reports the files of the build, and implements Vite's `import text from './page.html?raw'`. */
function sourceFiles(onFile: BundleOptions['onFile']): Plugin {
  return {
    name: 'holdfast-source-files',
    async load(id) {
      const path = id.endsWith(RAW_SUFFIX) ? id.slice(0, -RAW_SUFFIX.length) : id
      if (isAbsolute(path)) onFile?.(path)
      return path === id ? null : { code: await readFile(path, 'utf8'), moduleType: 'text' }
    },
  }
}

function rejectAddons(problems: Set<string>): Plugin {
  const report = (path: string) => {
    const name = packageOf(path)
    problems.add(
      name === null
        ? `${relative('', path)} loads a native addon: move the addon to a package, pass that as --external, ${EXTERNAL_ADVICE}`
        : `${name} has a native addon: pass --external ${name}, ${EXTERNAL_ADVICE}`,
    )
  }
  return {
    name: 'holdfast-native-addons',
    async resolveId(specifier, importer, { kind }) {
      if (importer === undefined) return null
      // Check the resolved path: `./util.node` may mean util.node.js, and a package's main file may be an addon.
      const resolved = await this.resolve(specifier, importer, { kind })
      if (!ADDON_LOADERS.test(specifier) && !resolved?.id.endsWith('.node')) return null
      report(importer)
      return false
    },
  }
}

function unresolvedImport(specifier: string | undefined, importer: string): string {
  const problem = `${relative('', importer)} imports ${specifier}, which cannot be found`
  return `${problem}: install it with npm, or pass it as --external ${EXTERNAL_ADVICE}`
}

/** Returns the npm package that contains the file, or null for the app's own files. */
function packageOf(path: string): string | null {
  return /.*\/node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(path)?.[1] ?? null
}

function plain(message: string): string {
  return stripVTControlCharacters(message).trim()
}
