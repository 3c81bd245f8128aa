import { readFileSync } from 'node:fs'
import { HoldfastError } from '../../src/common/base/errors.js'
import { parseSize } from '../input/size.js'

export const CONFIG_FILE = 'holdfast.yaml'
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

/** Variables of the client commands and of the test suite. They share the prefix, but are not settings of a node. */
const OTHER_VARIABLES = [
  'HOLDFAST_TIER',
  'HOLDFAST_SCREENSHOTS',
  'HOLDFAST_TEST_S3',
  'HOLDFAST_SEED',
  'HOLDFAST_FIRST_FAILURE',
  'HOLDFAST_NO_SKIP',
  'HOLDFAST_ENDPOINTS',
  'HOLDFAST_PYTHON',
  'HOLDFAST_USER',
  'HOLDFAST_PASSWORD',
  'HOLDFAST_TOKEN',
  'HOLDFAST_BACKUP_KEY',
]
/** Kubernetes sets these variables in every container if there is a service named holdfast. */
const SERVICE_VARIABLE =
  /^HOLDFAST(_[A-Z0-9_]+)?_(SERVICE_HOST|SERVICE_PORT(_[A-Z0-9_]+)?|PORT(_\d+_(TCP|UDP)(_[A-Z]+)?)?)$/

/**
 * Merges the settings of a node: flags override the environment, which overrides the file. An unknown name or invalid
 * value is an error that says where it was found.
 */
export async function readStartSettings(sources: {
  readonly file: string | null
  readonly env: Readonly<Record<string, string | undefined>>
  readonly flags: StartSettings
}): Promise<StartSettings> {
  return {
    ...(sources.file === null ? {} : await fromFile(sources.file)),
    ...fromEnvironment(sources.env),
    ...sources.flags,
  }
}

async function fromFile(path: string): Promise<StartSettings> {
  // Loaded on demand: most nodes are configured by flags or variables.
  const { parse } = await import('yaml')
  let parsed: unknown
  try {
    parsed = parse(readFileSync(path, 'utf8'))
  } catch (error) {
    throw configError(path, error instanceof Error ? error.message : String(error))
  }
  return check(parsed ?? {}, path)
}

function fromEnvironment(env: Readonly<Record<string, string | undefined>>): StartSettings {
  const settings: Record<string, string> = {}
  for (const [variable, value] of Object.entries(env)) {
    if (!variable.startsWith('HOLDFAST_') || value === undefined) continue
    if (OTHER_VARIABLES.includes(variable) || SERVICE_VARIABLE.test(variable)) continue
    settings[variable.slice('HOLDFAST_'.length).toLowerCase().replaceAll('_', '-')] = value
  }
  return check(settings, 'the environment (HOLDFAST_…)')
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
