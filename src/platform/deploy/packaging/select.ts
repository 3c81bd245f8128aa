/**
 * Selects the files of a release: the project's folder, and the packages that the app can reach (decision 0085). No
 * analysis can tell which files a package reads, so each is selected whole, with all its dependencies.
 */
import { readdirSync } from 'node:fs'
import { createRequire, isBuiltin } from 'node:module'
import { homedir } from 'node:os'
import { basename, dirname, extname, join, relative } from 'node:path'
import { HoldfastError } from '../../../common/base/errors.js'
import { RELEASE_FILES_MAX } from '../file-index.js'
import type { CompiledApp } from './compile.js'
import {
  engineOf,
  isFramework,
  namesInSettings,
  needsFramework,
  readPackageRules,
  scanSpecifiers,
} from './dependencies.js'
import { Exclusions, IGNORE_FILE } from './exclusions.js'
import { buildFolderOf, listedFoldersOf } from './listed-folders.js'
import { Listings } from './listings.js'
import {
  findPackage,
  installedPackageOf,
  isOptionalPeer,
  isProvided,
  linkedPackagesIn,
  packageNameOf,
  readPackageJson,
  runtimeDependencies,
  scopesOf,
  searchPathsOf,
} from './packages.js'
import { ancestorsOf, displayPath, emittedPathOf, isWithin, locate, sourceOfMissing, statsOf } from './paths.js'
import { stubOf } from './stubs.js'
import { referencesOf } from './syntax.js'

const SCRIPT = /\.([cm]?[jt]s|[jt]sx)$/
/** Hosts have source maps enabled for the app's sake, and would otherwise parse those of every package. */
const SOURCE_MAP = /\.[cm]?[jt]s\.map$/
const TYPESCRIPT = /(?<!\.d|\.test|\.spec)\.[cm]?tsx?$/
const RELATIVE = /^\.\.?\//
const TOOL_CONFIG = /\.config\.[cm]?ts$/
const PATH_LENGTH_MAX = 256
const STRAY_FILES_SHOWN = 10

/** All paths are absolute. */
export interface Selection {
  readonly cwd: string
  readonly files: ReadonlySet<string>
  /** The user's own folders that have no file in the release. The app may list them, or write to them. */
  readonly emptyFolders: ReadonlySet<string>
  /** The targets of symbolic links, by their paths. */
  readonly links: ReadonlyMap<string, string>
  /** The folders of the selected packages. */
  readonly packages: ReadonlySet<string>
  /** The TypeScript files that the app may load by their paths. */
  readonly loadedByPath: readonly string[]
  /** What the app gets if it loads any other TypeScript file in that way, by the path that `tsc` would emit. */
  readonly stubs: ReadonlyMap<string, Uint8Array>
  readonly warnings: readonly string[]
}

interface SelectOptions {
  readonly cwd: string
  onFile(path: string): void
}

/** @throws HoldfastError `TOO_LARGE` if there are too many files. */
export function selectFiles(app: CompiledApp, options: SelectOptions): Promise<Selection> {
  return new Selector(app, options).run()
}

class Selector {
  readonly #app: CompiledApp
  readonly #options: SelectOptions
  /** The app's project, or the folder of its file if it has none. */
  readonly #root: string
  #exclusions: Exclusions
  readonly #listings = new Listings()
  /** The user's own modules. The set grows while `run` iterates over it. */
  readonly #modules = new Set<string>()
  readonly #codeFolders = new Set<string>()
  /** The folders that directly contain a module for which `#addModule` was called. */
  readonly #moduleFolders = new Set<string>()
  /** The development dependencies of the project around a folder. */
  readonly #devDependencies = new Map<string, object>()
  /** The user's own packages: the app's project, and the workspaces that it uses. */
  readonly #projects = new Set<string>()
  readonly #packages = new Set<string>()
  /** The paths that strings in the code name, each with a module that does so. */
  readonly #named = new Map<string, string>()
  readonly #files = new Set<string>()
  readonly #emptyFolders = new Set<string>()
  readonly #links = new Set<string>()
  readonly #warnings = new Map<string, string>()
  readonly #packageRules: ReadonlyMap<string, boolean>
  /** The dependencies of the app's project for which no use has been found yet. */
  readonly #unreached = new Set<string>()
  /** The own files that the code names, or whose folder it names. */
  readonly #namedFiles = new Set<string>()
  /** TypeScript files that may be loaded under the name that `tsc` would give them. */
  readonly #loadedByPath = new Set<string>()
  /** How the paths of computed imports begin, including those that a library may make. */
  readonly #importPrefixes = new Set<string>()
  /** Patterns such as `dist/*.js`, each with a module that has it. */
  readonly #buildPatterns = new Map<string, string>()
  /** Whether the code has a computed import that could load anything. */
  #hasOpenImport = false
  #readsSources = false
  #cwd: string

  constructor(app: CompiledApp, options: SelectOptions) {
    this.#app = app
    this.#options = options
    this.#root = projectOf(app.source) ?? dirname(app.source)
    this.#exclusions = new Exclusions(this.#root, this.#codeFolders)
    this.#packageRules = readPackageRules(this.#root)
    this.#cwd = isWithin(options.cwd, this.#root) ? options.cwd : this.#root
  }

  async run(): Promise<Selection> {
    this.#options.onFile(join(this.#root, IGNORE_FILE))
    for (const file of this.#app.modules) this.#addModule(file)
    for (const [name, isDeployed] of this.#packageRules) if (isDeployed) this.#addDependency(name, this.#root)
    let ownCount: number
    do {
      await this.#addOwnFiles()
      ownCount = this.#modules.size + this.#projects.size
      await this.#addIndirectDependencies()
      // Such a dependency may be a workspace, with modules and files of its own.
    } while (this.#modules.size + this.#projects.size > ownCount)
    this.#removeStrayFiles()
    const links = this.#resolveLinks()
    this.#removeReplacedSources()
    this.#checkBuildPatterns()
    const warnings = [...this.#warnings.values()]
    return {
      cwd: this.#cwd,
      files: this.#files,
      emptyFolders: this.#emptyFolders,
      links,
      packages: this.#packages,
      loadedByPath: [...this.#loadedByPath],
      stubs: this.#createStubs(),
      warnings,
    }
  }

  async #addOwnFiles(): Promise<void> {
    for (const file of this.#modules) await this.#followReferences(file)
    // The exclusions depend on where modules are, which is known only now.
    this.#exclusions = new Exclusions(this.#root, this.#codeFolders)
    for (const folder of this.#projects) this.#addProjectFolder(folder)
    for (const [path, module] of this.#named) this.#addNamed(path, module)
    const prefixes = [...this.#importPrefixes]
    for (const file of this.#files) {
      const hasPrefix = prefixes.some((prefix) => file.startsWith(prefix)) && installedPackageOf(file) === null
      if (hasPrefix) this.#namedFiles.add(file)
      if (!isOwnTypeScript(file)) continue
      const mayBeImported = hasPrefix || (this.#hasOpenImport && this.#namedFiles.has(file))
      if (mayBeImported) this.#noteMissing(emittedPathOf(file))
      if (!this.#exclusions.asksToCompile(file)) continue
      this.#loadedByPath.add(file)
      this.#options.onFile(`${dirname(file)}/`)
    }
  }

  /** Adds the dependencies of the project that something other than the app's modules may load. */
  async #addIndirectDependencies(): Promise<void> {
    if (this.#hasOpenImport) this.#reach([...this.#unreached].filter((name) => !needsFramework(name, this.#root)))
    const ownFiles = new Set([...this.#namedFiles, ...this.#app.inlined, ...this.#modules])
    for (const file of ownFiles) {
      if (this.#unreached.size === 0) return
      this.#reach(namesInSettings(file))
      // A library may load the scripts of a named folder, as it does migrations.
      for (const specifier of await scanSpecifiers(file)) {
        const imported = /^[.#]/.test(specifier) ? resolveRequired(specifier, file) : null
        if (imported === null) this.#reach([packageNameOf(specifier)])
        else ownFiles.add(imported)
      }
    }
    for (const file of this.#files) {
      if (this.#unreached.size === 0) return
      if (installedPackageOf(file) === null) this.#reach([engineOf(file)])
      else this.#reach((await scanSpecifiers(file)).map(packageNameOf))
    }
  }

  /** Acts on a sign that the app may use these packages. */
  #reach(names: readonly string[]): void {
    for (const name of names) if (this.#unreached.has(name)) this.#addDependency(name, this.#root)
  }

  /** Notes the source of a JavaScript file that would exist if `tsc` had run. */
  #noteMissing(path: string): void {
    const source = sourceOfMissing(path)
    if (source === null || installedPackageOf(source) !== null || this.#exclusions.of(source) !== null) return
    if (locate(source)?.path === source) this.#loadedByPath.add(source)
  }

  /** Leaves out files such as key.txt and customers.csv, unless the code names them or their folder (decision 0085). */
  #removeStrayFiles(): void {
    const isUsed = (file: string) =>
      this.#namedFiles.has(file) || this.#modules.has(file) || this.#app.inlined.has(file)
    const stray = [...this.#files].filter(
      (file) => installedPackageOf(file) === null && !isUsed(file) && this.#exclusions.mayBeStray(file),
    )
    if (stray.length === 0) return
    for (const file of stray) this.#files.delete(file)
    const names = stray.slice(0, STRAY_FILES_SHOWN).map((file) => relative(this.#root, file))
    if (stray.length > names.length) names.push(`and ${stray.length - names.length} more`)
    const problem = `these files are not deployed, because no code names them or their folder: ${names.join(', ')}`
    const advice = `Move them away, or list them in ${IGNORE_FILE}. If the app does read one, write !NAME there instead`
    this.#warnings.set(problem, `${problem}. ${advice}`)
  }

  /** Code that lists a folder often accepts both extensions, and would find each module twice. */
  #removeReplacedSources(): void {
    if (this.#readsSources) return
    for (const file of this.#loadedByPath)
      if (this.#app.compiled.has(file) && !this.#named.has(file)) this.#files.delete(file)
  }

  #createStubs(): Map<string, Uint8Array> {
    const stubs = new Map<string, Uint8Array>()
    for (const file of this.#files) {
      if (!isOwnTypeScript(file) || file === this.#app.source) continue
      const path = emittedPathOf(file)
      const exclusion = this.#exclusions.of(path)
      const isTaken =
        this.#app.outputs.has(path) || this.#files.has(path) || (exclusion === null && locate(path) !== null)
      // Vite and Next.js would prefer the stub to their configuration in TypeScript.
      const configuresTool = TOOL_CONFIG.test(file) && this.#files.has(join(dirname(file), 'package.json'))
      if (isTaken || configuresTool || exclusion?.isExplicit) continue
      const project = ancestorsOf(file).find((folder) => this.#projects.has(folder)) ?? this.#root
      stubs.set(path, Buffer.from(stubOf(file, project)))
    }
    return stubs
  }

  /** A pattern that matches nothing is not an error for the library that gets it. */
  #checkBuildPatterns(): void {
    const files = [...this.#files]
    for (const [pattern, module] of this.#buildPatterns) {
      const folder = join(this.#cwd, buildFolderOf(pattern)!)
      if (files.some((file) => isWithin(file, folder))) continue
      const problem = `${displayPath(module)} names ${pattern}, but the release has no folder ${basename(folder)}`
      const advice = 'modules are compiled beside their sources, so begin the pattern with the folder of that module'
      this.#warnings.set(pattern, `${problem}; ${advice}, as in __dirname + '/migrations/*.js'`)
    }
  }

  /** A module that the app imports is always deployed, with the package or project around it. */
  #addModule(file: string): void {
    const installed = installedPackageOf(file)
    if (installed !== null) return this.#addPackage(installed)
    this.#options.onFile(file)
    this.#modules.add(file)
    this.#addFile(file)
    // The rest is the same for all modules of a folder.
    if (this.#moduleFolders.has(dirname(file))) return
    this.#moduleFolders.add(dirname(file))
    for (const folder of ancestorsOf(dirname(file))) this.#codeFolders.add(folder)
    // The nearest package.json tells Node.js what kind of module this is.
    const [scope] = scopesOf(dirname(file))
    if (scope !== undefined && !isProvided(readPackageJson(scope).name)) this.#addFile(join(scope, 'package.json'))
    const project = projectOf(file)
    if (project !== null) this.#addPackage(project)
  }

  #addPackage(folder: string): void {
    if (this.#packages.has(folder)) return
    this.#packages.add(folder)
    if (installedPackageOf(folder) === null) this.#projects.add(folder)
    else this.#addInstalledFolder(folder)
    const json = readPackageJson(folder)
    for (const name of runtimeDependencies(json)) {
      if (isFramework(name) && isOptionalPeer(json, name)) continue
      if (folder !== this.#root) this.#addDependency(name, folder)
      else if (!isProvided(name) && !isFramework(name)) this.#unreached.add(name)
    }
  }

  #addDependency(name: string, from: string): void {
    if (from === this.#root) this.#unreached.delete(name)
    const found = isProvided(name) || this.#packageRules.get(name) === false ? null : findPackage(name, from)
    if (found === null) return
    if (found.path !== found.real) this.#links.add(found.path)
    this.#addPackage(found.real)
    // The main file of a workspace shows where its build output is.
    if (this.#projects.has(found.real)) this.#addRequired(name, join(from, 'package.json'))
  }

  #addRequired(specifier: string, importer: string): void {
    // Most imports of TypeScript name a file that only `tsc` would create, and a failed resolution is slow.
    const isMissing = RELATIVE.test(specifier) && !this.#listings.mayExist(join(dirname(importer), specifier))
    const file = isMissing ? null : resolveRequired(specifier, importer)
    if (file !== null && !this.#modules.has(file)) this.#addModule(file)
    const isCompiled = this.#app.compiled.has(importer) && importer !== this.#app.source
    if (file !== null || isCompiled || !/\.[cm]?js$/.test(importer)) return
    // JavaScript that runs as it is may require TypeScript.
    for (const suffix of ['', '.js', '/index.js']) this.#noteMissing(join(dirname(importer), specifier + suffix))
  }

  async #followReferences(module: string): Promise<void> {
    if (!SCRIPT.test(module)) return
    const folder = dirname(module)
    const references = await referencesOf(module)
    const { specifiers, strings, paths, prefixes } = references
    for (const path of paths) this.#reportMissingFolder(join(folder, path))
    for (const listed of listedFoldersOf(module, references)) this.#importPrefixes.add(listed)
    this.#readsSources ||= references.readsSources
    for (const specifier of specifiers) {
      if (/^[./#]/.test(specifier)) this.#addRequired(specifier, module)
      else if (!isBuiltin(specifier)) this.#addDependency(packageNameOf(specifier), folder)
    }
    this.#reach([...specifiers, ...strings].map(packageNameOf))
    for (const prefix of prefixes) {
      if (prefix.startsWith('.')) this.#importPrefixes.add(join(folder, prefix))
      else this.#hasOpenImport = true
    }
    const readDevDependencies = () => readPackageJson(projectOf(module) ?? folder).devDependencies ?? {}
    const devDependencies = this.#devDependencies.getOrInsertComputed(folder, readDevDependencies)
    for (const text of strings) {
      if (text.length > PATH_LENGTH_MAX) continue
      const name = packageNameOf(text)
      if (Object.hasOwn(devDependencies, name) && !isFramework(name)) this.#addDependency(name, folder)
      if (buildFolderOf(text) !== null) this.#buildPatterns.set(text, module)
      this.#followPath(text, module)
    }
  }

  /** Tries a string as a path, relative to its module and to the working directory. */
  #followPath(text: string, module: string): void {
    const { cwd } = this.#options
    const find = (base: string) => {
      const path = join(base, text).replace(/\/$/, '')
      if (!this.#listings.mayExist(path)) return []
      // A string such as '..' or '/' says where to start, and not what to read.
      const isStart = /^[./]*$/.test(text) || isWithin(module, path)
      return !isStart && locate(path) !== null ? [path] : []
    }
    for (const base of [dirname(module), this.#cwd]) this.#noteMissing(join(base, text))
    const paths = [dirname(module), this.#cwd].flatMap(find)
    // The app is started from a folder above its project, and its paths rely on that.
    if (paths.length === 0 && isWithin(this.#root, cwd) && find(cwd).some((path) => isWithin(path, this.#root))) {
      this.#cwd = cwd
      paths.push(...find(cwd))
    }
    for (const path of paths) this.#notePath(path, module)
  }

  #notePath(path: string, module: string): void {
    const found = locate(path)!
    const installed = installedPackageOf(found.path)
    if (found.path !== path) this.#links.add(path)
    if (installed !== null) return this.#addPackage(installed)
    if (basename(path) === 'node_modules') return
    // An excluded link, such as .env, must not bring in its target.
    const named = this.#exclusions.of(path) === null ? found.path : path
    this.#named.set(named, module)
    // A worker, for example, has imports of its own.
    if (found.stats.isFile() && SCRIPT.test(named) && this.#exclusions.of(named) === null) this.#modules.add(named)
  }

  #addProjectFolder(folder: string): void {
    if (isWithin(homedir(), folder)) {
      const problem = `${join(folder, 'package.json')} would make your whole home folder a project`
      const effect = 'so only the files that the code names are deployed'
      this.#warnings.set(folder, `${problem}, ${effect}; give the app a folder and a package.json of its own`)
    } else this.#addOwnFolder(folder)
  }

  #addNamed(path: string, module: string): void {
    const exclusion = this.#exclusions.of(path)
    if (exclusion === null) {
      const isFolder = locate(path)!.stats.isDirectory()
      const files = isFolder ? this.#addOwnFolder(path) : this.#addOwnFile(path)
      for (const file of files) {
        this.#namedFiles.add(file)
        this.#options.onFile(file)
      }
      if (isFolder) this.#reportFolders(path, files)
    } else if (!exclusion.isExplicit && !this.#files.has(path)) {
      const problem = `${displayPath(module)} names ${displayPath(path)}, which is not deployed`
      const why = `${displayPath(exclusion.path)} ${exclusion.reason}`
      const rule = relative(this.#root, exclusion.path)
      const line = rule.startsWith('../') ? basename(rule) : `/${rule}`
      const file = displayPath(join(rule.startsWith('../') ? dirname(exclusion.path) : this.#root, IGNORE_FILE))
      const advice = `In ${file}, write !${line} to deploy it, or ${line} to confirm that it stays out`
      this.#warnings.set(exclusion.path, `${problem}, because ${why}. ${advice}`)
    }
  }

  /** Reports a named folder and its subfolders, because a new file in one of them changes the app too. */
  #reportFolders(top: string, files: readonly string[]): void {
    const innermost = new Set([...files.map((file) => dirname(file)), ...this.#emptyFolders])
    for (const folder of new Set([...innermost].flatMap(ancestorsOf)))
      if (isWithin(folder, top)) this.#options.onFile(`${folder}/`)
  }

  /** A folder of assets may not be built yet. Reports the first missing part of its path, whose parent can be watched. */
  #reportMissingFolder(path: string): void {
    const folder = path.replace(/\/$/, '')
    if (extname(folder) !== '' || !isWithin(folder, this.#root)) return
    const missing = ancestorsOf(folder).findLast((each) => locate(each) === null)
    if (missing !== undefined) this.#options.onFile(missing)
  }

  /** Adds the files below a folder that are not excluded, and returns them. */
  #addOwnFolder(folder: string): string[] {
    const files = readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
      const path = join(folder, entry.name)
      if (entry.name === 'node_modules' || this.#exclusions.of(path) !== null) return []
      if (entry.isSymbolicLink()) this.#links.add(path)
      if (entry.isDirectory()) return this.#addOwnFolder(path)
      return entry.isFile() ? this.#addOwnFile(path) : []
    })
    if (files.length === 0) this.#emptyFolders.add(folder)
    return files
  }

  #addOwnFile(path: string): string[] {
    if (!statsOf(path)?.isFile()) return []
    this.#addFile(path)
    return [path]
  }

  /** Leaves out the packages that are nested in this one. Those that are needed are found as dependencies. */
  #addInstalledFolder(folder: string, isTop = true): void {
    for (const entry of readdirSync(folder, { withFileTypes: true })) {
      const path = join(folder, entry.name)
      if (isTop && (entry.name === 'node_modules' || entry.name === '.git')) continue
      if (entry.isDirectory()) this.#addInstalledFolder(path, false)
      else if (entry.isSymbolicLink()) this.#links.add(path)
      else if (entry.isFile() && !SOURCE_MAP.test(path)) this.#addFile(path)
    }
  }

  #addFile(path: string): void {
    this.#files.add(path)
    if (this.#files.size <= RELEASE_FILES_MAX) return
    const problem = `the app has more than ${RELEASE_FILES_MAX} files, among them ${displayPath(path)}`
    throw new HoldfastError('TOO_LARGE', `${problem}; list what it does not need in ${IGNORE_FILE}`)
  }

  /** Keeps the links that lead to something in the release. Through those of pnpm, packages find undeclared ones. */
  #resolveLinks(): Map<string, string> {
    for (const folder of new Set([...this.#packages].flatMap(searchPathsOf)))
      for (const path of linkedPackagesIn(folder)) this.#links.add(path)
    const folders = new Set([...this.#files].map((file) => dirname(file)))
    const present = new Set([...folders, ...this.#emptyFolders].flatMap(ancestorsOf))
    const links = new Map<string, string>()
    for (const path of this.#links) {
      const target = locate(path)?.path
      if (target === undefined || isWithin(this.#root, target)) continue
      if (this.#files.has(target) || present.has(target)) links.set(path, target)
    }
    // A path below another link is reached through that one.
    for (const path of links.keys()) if (ancestorsOf(dirname(path)).some((each) => links.has(each))) links.delete(path)
    return links
  }
}

function isOwnTypeScript(file: string): boolean {
  return TYPESCRIPT.test(file) && installedPackageOf(file) === null
}

/** Returns null for a built-in module, and for one that is optional or that only the compiler can resolve. */
function resolveRequired(specifier: string, importer: string): string | null {
  try {
    const file = createRequire(importer).resolve(specifier)
    // Node.js caches what it has resolved, even after the file is deleted.
    return isBuiltin(file) || locate(file) === null ? null : file
  } catch {
    return null
  }
}

/**
 * Returns the project of one of the user's files. A package.json that only sets `type`, as in a build's output, does not
 * start a project of its own.
 */
function projectOf(file: string): string | null {
  const scopes = scopesOf(dirname(file))
  const declares = (folder: string) => Object.keys(readPackageJson(folder)).some((key) => key !== 'type')
  const project = scopes.find(declares) ?? scopes[0]
  if (project === undefined) return null
  return isProvided(readPackageJson(project).name) ? null : project
}
