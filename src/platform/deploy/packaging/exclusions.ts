/** Decides which of the user's own files stay out of a release. */
import { spawnSync } from 'node:child_process'
import { closeSync, existsSync, openSync, readFileSync, readSync, type Stats } from 'node:fs'
import { homedir } from 'node:os'
import { basename, dirname, extname, join, relative, resolve } from 'node:path'
import ignore, { type Ignore } from 'ignore'
import { decodeText } from '../../../common/process/user-text.js'
import { FileCache } from './file-cache.js'
import { ancestorsOf, emittedPathOf, isWithin, statsOf } from './paths.js'

export const IGNORE_FILE = '.holdfastignore'
const SECRET_NAME = /\.(env|key|p12|pfx|jks|keystore|tfvars(\.json)?|tfstate)(~|\.(bak|backup|old|orig|local))?$/i
const DATA_NAME = /\.(log|rdb|(db|sqlite3?)(-wal|-shm|-journal)?)$/
/** Notes, tables, dumps, archives and certificates. An app may read one, but more often it was just left there. */
const STRAY_NAME =
  /(\.(txt|jsonl|ndjson|csv|tsv|xlsx?|parquet|duckdb|har|dump|out|secret|token|bak|old|orig|tar|zip|gz|zst|xz|pem|crt|cer|csr)|~)$/i
/** The files of a backup, and the file or folder of an interrupted export. */
const OUTPUT_NAME = /^\d{16}-(full|incremental|changes)-\d+-[\da-f]{32}-|\.[\da-f]{8}\.part$/
/** How the output of `holdfast export`, `auth export`, `debug` and `workflow journal` begins. */
const OUTPUT_CONTENTS = [
  /^[\s[]*\{\s*"key":[\s\S]*,\s*"codec": ?"(utf8|json|msgpack|bytes)"(,\s*"expiresAt": ?\d+)?\s*\}/,
  /^\{\s*"users":[\s\S]*"scrypt-\d+-\d+-\d+/,
  /^\{\s*"at": "[^"]+",\s*"missing": \{/,
  /^\{\s*"format": ?[^,]+,\s*"workflow":[\s\S]*"turns":/,
]
/** How manifest.json begins in the export of an app. */
const EXPORT_MANIFEST = /^\{\s*"app": "[^"]+",\s*"cluster": "[\da-f]{32}"/
/** Keys of PEM (also inside JSON), PuTTY, age, AWS, Kubernetes and backups. A mere mention has no key after it. */
const SECRET_CONTENTS = [
  /-----BEGIN [A-Z ]*PRIVATE KEY( BLOCK)?-----(\s|\\[rn])+([\w+/]{32}|[\w-]+: )/,
  /^PuTTY-User-Key-File-\d/,
  /AGE-SECRET-KEY-1[A-Z\d]{58}/,
  /^aws_secret_access_key *= *[\w+/]{40}/m,
  /client-key-data: [\w+/]{32}/,
  /HOLDFAST-BACKUP-KEY-1-[\da-f]{64}/,
]
const OUTPUT_REASON = 'looks like an export or a backup'
const SECRET_REASON = 'looks like a secret'
const KEY_SEARCH_BYTES = 64 * 1024
/** The files that identify the folders of a node, `holdfast dev`, LevelDB, PostgreSQL, MySQL and MongoDB. */
const DATA_MARKERS = [
  ['FORMAT', 'node.json'],
  ['dev.json', 'node-1'],
  ['CURRENT', 'LOCK'],
  ['PG_VERSION'],
  ['ibdata1'],
  ['WiredTiger'],
]

const contentRisks = new FileCache<string | null>()

/** Why a path is left out. `isExplicit` means that the user has asked for that in the ignore file. */
export interface Exclusion {
  readonly path: string
  readonly reason: string
  readonly isExplicit: boolean
}

/** `forced` is a path that is deployed although Git ignores it, or that lies in such a folder. */
type Verdict = Exclusion | 'included' | 'forced'

/** In order of precedence, the rules are `.holdfastignore`, the built-in ones for secrets and data, and `.gitignore`. */
export class Exclusions {
  readonly #root: string
  readonly #codeFolders: ReadonlySet<string>
  /** The highest folder whose ignore files count: the root of the repository, or else of the project. */
  readonly #top: string
  /** The ignore files that Git applies to the whole repository, on this machine only. */
  readonly #localIgnoreFiles: readonly string[]
  readonly #verdicts = new Map<string, Verdict>()
  readonly #matchers = new Map<string, Ignore | null>()

  /** `codeFolders` contain modules that the app imports. If Git ignores such a folder, it is the output of a build. */
  constructor(root: string, codeFolders: ReadonlySet<string>) {
    this.#root = root
    this.#codeFolders = codeFolders
    this.#top = ancestorsOf(root).find((folder) => existsSync(join(folder, '.git'))) ?? root
    this.#localIgnoreFiles = localIgnoreFilesOf(this.#top)
    // A repository that ignores the whole project has no say about its files.
    if (this.#isIgnoredByGit(root, true)) {
      this.#top = root
      this.#localIgnoreFiles = []
    }
  }

  /** Returns the exclusion of a path or of a folder above it, or null if it may be deployed. */
  of(path: string): Exclusion | null {
    const verdict = this.#verdictOf(path)
    return typeof verdict === 'string' ? null : verdict
  }

  /** Whether a file that is not excluded should still be deployed only if the code names it. */
  mayBeStray(file: string): boolean {
    return STRAY_NAME.test(file) && this.#verdictOf(file) === 'included'
  }

  /** Whether a rule such as `!jobs/*.ts` selects a TypeScript file. One such as `!src/**` only deploys it. */
  asksToCompile(source: string): boolean {
    const isRequested = (path: string) => this.#isListed(IGNORE_FILE, path, false) === false
    const anySibling = join(dirname(source), `*${extname(source)}`)
    return isRequested(anySibling) && !isRequested(emittedPathOf(anySibling))
  }

  #verdictOf(path: string): Verdict {
    return this.#verdicts.getOrInsertComputed(path, () => this.#judge(path))
  }

  #judge(path: string): Verdict {
    if (isWithin(this.#root, path)) return 'included'
    const inherited = this.#verdictOf(dirname(path))
    if (typeof inherited !== 'string') return inherited
    const stats = statsOf(path)
    const isFolder = stats?.isDirectory() ?? false
    const isListed = this.#isListed(IGNORE_FILE, path, isFolder)
    if (isListed === true) return { path, reason: `is in ${IGNORE_FILE}`, isExplicit: true }
    // Whoever asks to compile a folder does not mean to deploy the secrets in it.
    if (isListed === false && !this.asksToCompile(path)) return 'forced'
    const reason = isFolder ? folderRisk(path) : fileRisk(path, stats)
    if (reason !== null) return { path, reason, isExplicit: false }
    if (inherited === 'forced' || !this.#isIgnoredByGit(path, isFolder)) return inherited
    return this.#codeFolders.has(path)
      ? 'forced'
      : { path, reason: 'is in .gitignore or excluded by Git', isExplicit: false }
  }

  #isIgnoredByGit(path: string, isFolder: boolean): boolean {
    const isListed = this.#isListed('.gitignore', path, isFolder)
    if (isListed !== undefined || !isWithin(dirname(path), this.#top)) return isListed ?? false
    const name = relative(this.#top, path) + (isFolder ? '/' : '')
    const results = this.#localIgnoreFiles.map((file) => this.#matcherOf(file)?.test(name))
    return results.find((result) => result?.ignored || result?.unignored)?.ignored ?? false
  }

  /** Asks the ignore files of that name, nearest first. Returns false for a rule with `!`, and undefined without a rule. */
  #isListed(name: string, path: string, isFolder: boolean): boolean | undefined {
    for (const folder of ancestorsOf(dirname(path))) {
      if (folder !== this.#top && isWithin(this.#top, folder)) break
      const result = this.#matcherOf(join(folder, name))?.test(relative(folder, path) + (isFolder ? '/' : ''))
      if (result?.ignored || result?.unignored) return result.ignored
    }
    return undefined
  }

  #matcherOf(file: string): Ignore | null {
    return this.#matchers.getOrInsertComputed(file, () => {
      const options = { ignorecase: false, allowRelativePaths: true }
      return existsSync(file) ? ignore(options).add(decodeText(readFileSync(file), file).split(/\r\n?|\n/)) : null
    })
  }
}

/** Asks Git for a repository's `info/exclude` and the user's global ignore file, in order of precedence. */
function localIgnoreFilesOf(repository: string): string[] {
  if (!existsSync(join(repository, '.git'))) return []
  const git = (...args: string[]) => spawnSync('git', args, { cwd: repository, encoding: 'utf8' }).stdout?.trim()
  const configFolder = process.env.XDG_CONFIG_HOME || join(homedir(), '.config')
  const exclude = git('rev-parse', '--git-path', 'info/exclude') || '.git/info/exclude'
  const global = git('config', '--path', 'core.excludesFile') || join(configFolder, 'git/ignore')
  return [exclude, global].map((file) => resolve(repository, file))
}

function folderRisk(path: string): string | null {
  if (isHidden(path)) return 'is hidden'
  if (OUTPUT_NAME.test(basename(path)) || EXPORT_MANIFEST.test(readStart(join(path, 'manifest.json'))))
    return OUTPUT_REASON
  const holdsData = DATA_MARKERS.some((names) => names.every((name) => existsSync(join(path, name))))
  return holdsData ? 'is the folder of a database' : null
}

/** `stats` is null if there is no such file, as for a stub. */
function fileRisk(path: string, stats: Stats | null): string | null {
  if (isHidden(path)) return 'is hidden'
  if (DATA_NAME.test(path)) return 'looks like a database or a log'
  if (OUTPUT_NAME.test(basename(path))) return OUTPUT_REASON
  const risk = stats === null ? null : contentRisks.getSync(path, stats, () => contentRisk(readStart(path)))
  return risk ?? (SECRET_NAME.test(path) ? SECRET_REASON : null)
}

function contentRisk(start: string): string | null {
  if (OUTPUT_CONTENTS.some((pattern) => pattern.test(start))) return OUTPUT_REASON
  return SECRET_CONTENTS.some((pattern) => pattern.test(start)) ? SECRET_REASON : null
}

function isHidden(path: string): boolean {
  return basename(path).startsWith('.') && basename(path) !== '.well-known'
}

/** Returns the ASCII characters at the start of any file, binary ones too. So no mark or encoding hides a pattern. */
function readStart(path: string): string {
  // Opening a named pipe would block.
  if (!statsOf(path)?.isFile()) return ''
  const descriptor = openSync(path, 'r')
  try {
    const buffer = Buffer.allocUnsafe(KEY_SEARCH_BYTES)
    return buffer.toString('latin1', 0, readSync(descriptor, buffer)).replace(/[\0\x80-\xff]+/g, '')
  } finally {
    closeSync(descriptor)
  }
}
