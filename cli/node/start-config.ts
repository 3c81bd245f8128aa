import { existsSync, readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { HoldfastError } from '../../src/common/base/errors.js'
import { decodeText } from '../../src/common/process/user-text.js'
import { parseSize } from '../input/size.js'

export const CONFIG_FILE = 'holdfast.yaml'
const MISNAMED_CONFIG_FILE = 'holdfast.yml'
const ENVIRONMENT = 'the environment (HOLDFAST_…)'
/** By default the HTTP port is this much above the client port. */
export const HTTP_PORT_OFFSET = 200
export const logLevels = ['debug', 'info', 'warn', 'error'] as const

/**
 * The type of a setting. `read` returns undefined for invalid input. Values from the environment are always strings.
 */
interface SettingType<Value> {
  readonly expected: string
  read(input: unknown): Value | undefined
}

const text: SettingType<string> = {
  expected: 'a non-empty string',
  read: (input) => (typeof input === 'string' && input !== '' ? input : undefined),
}
const list: SettingType<string[]> = {
  expected: 'non-empty strings, as a list or separated by commas',
  read(input) {
    const items = typeof input === 'string' ? input.split(',').map((item) => item.trim()) : input
    return Array.isArray(items) && items.every((item) => text.read(item) !== undefined) ? items : undefined
  },
}
const flag: SettingType<boolean> = {
  expected: 'true or false',
  read: (input) =>
    new Map<unknown, boolean>([
      ['true', true],
      ['1', true],
      ['false', false],
      ['0', false],
      [true, true],
      [false, false],
    ]).get(input),
}
/** The minimum also catches a forgotten unit, as in `range-max-size: 64`. */
export const SIZE_SETTING_MIN = 2 ** 20

const size: SettingType<number> = {
  expected: 'a size of at least 1MiB, such as 64MiB',
  read(input) {
    const bytes = parseSize(String(input))
    return bytes >= SIZE_SETTING_MIN ? bytes : undefined
  },
}
const level: SettingType<(typeof logLevels)[number]> = {
  expected: `one of ${logLevels.join(', ')}`,
  read: (input) => logLevels.find((each) => each === input),
}

/**
 * The settings of `holdfast start`, by their names in the configuration file. `peer-listen` is also the flag
 * `--peer-listen` and the environment variable HOLDFAST_PEER_LISTEN.
 */
const settings = {
  'data-dir': text,
  listen: text,
  'peer-listen': text,
  http: text,
  advertise: text,
  'peer-advertise': text,
  join: list,
  moved: flag,
  certs: text,
  insecure: flag,
  locality: list,
  'range-max-size': size,
  'disk-reserve': size,
  'cache-size': size,
  'log-level': level,
} as const

type Settings = typeof settings
export type StartSettings = {
  -readonly [Name in keyof Settings]?: Settings[Name] extends SettingType<infer Value> ? Value | undefined : never
}

export const settingNames = Object.keys(settings) as readonly (keyof Settings)[]

export function variableOf(setting: string): string {
  return `HOLDFAST_${setting.toUpperCase().replaceAll('-', '_')}`
}

/** Holdfast's variables that are not settings of a node. docs/reference/environment.md describes them. */
export const OTHER_VARIABLES: readonly string[] = [
  // Clients and commands read these.
  'HOLDFAST_ENDPOINTS',
  'HOLDFAST_USER',
  'HOLDFAST_PASSWORD',
  'HOLDFAST_TOKEN',
  'HOLDFAST_BACKUP_KEY',
  'HOLDFAST_CHECK_REPLAY',
  'HOLDFAST_QUEUE_KEYS_SINCE',
  // Holdfast sets these for the programs that it starts.
  'HOLDFAST_APP',
  'HOLDFAST_RELEASE',
  'HOLDFAST_URL',
  'HOLDFAST_DEV',
  'HOLDFAST_DEV_PERMISSIONS',
  'HOLDFAST_LOCK_TOKEN',
  // The test suite reads these.
  'HOLDFAST_TIER',
  'HOLDFAST_SEED',
  'HOLDFAST_NO_SKIP',
  'HOLDFAST_FIRST_FAILURE',
  'HOLDFAST_SCREENSHOTS',
  'HOLDFAST_KUBERNETES_DIR',
  'HOLDFAST_PYTHON',
  'HOLDFAST_TEST_S3',
]
/** A variable whose name has one of these parts was probably meant to secure the node. */
const SECURITY_WORDS = /CERT|CRT|TLS|SSL|SECUR/
const SECURITY_VARIABLES = [variableOf('certs'), variableOf('insecure')]
const TYPOS_MAX = 2
/** Kubernetes sets these variables in every container if there is a service named holdfast. */
const SERVICE_VARIABLE =
  /^HOLDFAST(_[A-Z0-9_]+)?_(SERVICE_HOST|SERVICE_PORT(_[A-Z0-9_]+)?|PORT(_\d+_(TCP|UDP)(_[A-Z]+)?)?)$/

type Environment = Readonly<Record<string, string | undefined>>

/**
 * Merges the settings of a node: flags override the environment, which overrides the file. An invalid value, or an unknown
 * name in the file, is an error that says where it was found. An unknown variable is one only if it could leave the node open.
 */
export async function readStartSettings(sources: {
  readonly file: string | null
  readonly env: Environment
  readonly flags: StartSettings
}): Promise<StartSettings> {
  const merged = {
    ...(sources.file === null ? {} : await fromFile(sources.file)),
    ...fromEnvironment(sources.env),
    ...sources.flags,
  }
  expectLiteralPaths(merged)
  const requiresTls = merged.certs !== undefined && merged.insecure !== true
  const suspect = unknownVariables(sources.env).find(resemblesSecuritySetting)
  if (requiresTls || suspect === undefined) return merged
  const problem = `${suspect} is unknown but looks like a TLS setting, and this node would not require TLS`
  throw configError(ENVIRONMENT, `${problem}; use ${SECURITY_VARIABLES.join(' or ')}, or unset it`)
}

/** Only a shell expands `~` and `$HOME`. Expanding them here would start a node that has data on an empty directory. */
function expectLiteralPaths(given: StartSettings): void {
  for (const name of ['data-dir', 'certs'] as const) {
    const path = given[name]
    if (path === undefined || !/^[~$]/.test(path)) continue
    const problem = `${name} is ${path}, but ~ and $ are not expanded; write an absolute path`
    const place = `If this node has run with that setting, its ${name === 'certs' ? 'certificates are' : 'data is'} in`
    throw new HoldfastError('INVALID_ARGUMENT', `${problem}. ${place} ${resolve(path)}`)
  }
}

/**
 * Refuses to start beside a file that looks like the configuration, but is not read: the node would run without its
 * `certs`. Reading it could start a node that has data in `dataDir` on an empty directory.
 */
export function expectNoMisnamedConfig(dataDir: string): void {
  if (!existsSync(MISNAMED_CONFIG_FILE)) return
  const problem = `${MISNAMED_CONFIG_FILE} is not read; rename it to ${CONFIG_FILE}, or name a file with --config`
  const advice = `If this node has run here before, its data is in ${resolve(dataDir)}, so set data-dir to that first`
  throw new HoldfastError('INVALID_ARGUMENT', `${problem}. ${advice}`)
}

/** Lists the variables that have Holdfast's prefix, but that no part of Holdfast uses. */
export function unknownVariables(env: Environment): string[] {
  const isKnown = (name: string) =>
    settingOf(name) !== undefined || OTHER_VARIABLES.includes(name) || SERVICE_VARIABLE.test(name)
  return Object.keys(env).filter((name) => name.startsWith('HOLDFAST_') && env[name] !== undefined && !isKnown(name))
}

/** After the prefix, a variable may also be written in lower case or with dashes. */
function settingOf(variable: string): string | undefined {
  if (!variable.startsWith('HOLDFAST_')) return undefined
  const canonical = variable.toUpperCase().replaceAll('-', '_')
  return settingNames.find((name) => variableOf(name) === canonical)
}

function resemblesSecuritySetting(variable: string): boolean {
  const name = variable.toUpperCase()
  return SECURITY_WORDS.test(name) || SECURITY_VARIABLES.some((known) => isWithinEdits(name, known, TYPOS_MAX))
}

/** Whether at most `edits` insertions, deletions and replacements of a letter turn one text into the other. */
function isWithinEdits(a: string, b: string, edits: number): boolean {
  if (a === b) return true
  if (a[0] === b[0]) return isWithinEdits(a.slice(1), b.slice(1), edits)
  if (edits === 0) return false
  return (
    isWithinEdits(a.slice(1), b, edits - 1) ||
    isWithinEdits(a, b.slice(1), edits - 1) ||
    isWithinEdits(a.slice(1), b.slice(1), edits - 1)
  )
}

async function fromFile(path: string): Promise<StartSettings> {
  // Loaded on demand: most nodes are configured by flags or variables.
  const { parse } = await import('yaml')
  let parsed: unknown
  try {
    parsed = parse(decodeText(readFileSync(path), 'the file'))
  } catch (error) {
    throw configError(path, error instanceof Error ? error.message : String(error))
  }
  return check(parsed ?? {}, path)
}

function fromEnvironment(env: Environment): StartSettings {
  const given = Object.entries(env)
    .map(([variable, value]) => [settingOf(variable), value])
    .filter(([setting, value]) => setting !== undefined && value !== undefined)
  return check(Object.fromEntries(given), ENVIRONMENT)
}

function check(value: unknown, source: string): StartSettings {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) {
    throw configError(source, `expected an object of settings, got ${JSON.stringify(value)}`)
  }
  const unknown = Object.keys(value).filter((name) => !Object.hasOwn(settings, name))
  if (unknown.length > 0) {
    throw configError(source, `unknown setting ${unknown.join(', ')}: expected ${settingNames.join(', ')}`)
  }
  const read = Object.entries(value).map(([name, input]) => {
    const kind: SettingType<unknown> = settings[name as keyof Settings]
    const found = kind.read(input)
    if (found === undefined)
      throw configError(source, `${name}: expected ${kind.expected}, got ${JSON.stringify(input)}`)
    return [name, found]
  })
  return Object.fromEntries(read) as StartSettings
}

function configError(source: string, reason: string): HoldfastError {
  return new HoldfastError('INVALID_ARGUMENT', `configuration in ${source}: ${reason}`)
}
