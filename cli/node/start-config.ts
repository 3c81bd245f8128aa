import { readFileSync } from 'node:fs'
import { HoldfastError } from '../../src/common/base/errors.js'

export const CONFIG_FILE = 'holdfast.yaml'
/** By default the HTTP port is this much above the client port. */
export const HTTP_PORT_OFFSET = 200
export const logLevels = ['debug', 'info', 'warn', 'error'] as const

/** A type of setting. `read` returns undefined for invalid input; values from the environment are strings. */
interface Kind<Value> {
  readonly expected: string
  read(given: unknown): Value | undefined
}

const text: Kind<string> = {
  expected: 'a string that is not empty',
  read: (given) => (typeof given === 'string' && given !== '' ? given : undefined),
}
const list: Kind<string[]> = {
  expected: 'strings that are not empty, as a list or separated by commas',
  read(given) {
    const items = typeof given === 'string' ? given.split(',').map((item) => item.trim()) : given
    return Array.isArray(items) && items.every((item) => text.read(item) !== undefined) ? items : undefined
  },
}
const flag: Kind<boolean> = {
  expected: 'true or false',
  read: (given) =>
    new Map<unknown, boolean>([
      ['true', true],
      ['1', true],
      ['false', false],
      ['0', false],
      [true, true],
      [false, false],
    ]).get(given),
}
const count: Kind<number> = {
  expected: 'a whole number from 1',
  read: (given) => (/^[1-9]\d{0,8}$/.test(String(given)) ? Number(given) : undefined),
}
const level: Kind<(typeof logLevels)[number]> = {
  expected: `one of ${logLevels.join(', ')}`,
  read: (given) => logLevels.find((each) => each === given),
}

/**
 * The settings of `start`: names in the file; with other spelling in the environment (HOLDFAST_PEER_LISTEN) and as
 * flags.
 */
const settings = {
  data: text,
  listen: text,
  'peer-listen': text,
  http: text,
  advertise: text,
  'peer-advertise': text,
  join: list,
  moved: flag,
  certs: text,
  insecure: flag,
  domain: list,
  'snapshot-mib': count,
  'split-mib': count,
  'log-level': level,
} as const

type Settings = typeof settings
export type StartSettings = {
  -readonly [Name in keyof Settings]?: Settings[Name] extends Kind<infer Value> ? Value | undefined : never
}

export const settingNames = Object.keys(settings) as readonly (keyof Settings)[]

/** The environment variable of a setting. */
export function variableOf(setting: string): string {
  return `HOLDFAST_${setting.toUpperCase().replaceAll('-', '_')}`
}

/** Variables with the same prefix that are not settings of a node. */
const OTHER_VARIABLES = [
  'HOLDFAST_CI',
  'HOLDFAST_ENDPOINTS',
  'HOLDFAST_PYTHON',
  'HOLDFAST_USER',
  'HOLDFAST_PASSWORD',
  'HOLDFAST_TOKEN',
]
/** Kubernetes sets these variables in every container if there is a service named holdfast. */
const SERVICE_VARIABLE =
  /^HOLDFAST(_[A-Z0-9_]+)?_(SERVICE_HOST|SERVICE_PORT(_[A-Z0-9_]+)?|PORT(_\d+_(TCP|UDP)(_[A-Z]+)?)?)$/

/** Merges the settings; precedence: flags, environment, file. Refuses unknown names, and says where they were found. */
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
    throw damaged(path, error instanceof Error ? error.message : String(error))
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

function check(value: unknown, place: string): StartSettings {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) {
    throw damaged(place, `expected an object of settings, got ${JSON.stringify(value)}`)
  }
  const unknown = Object.keys(value).filter((name) => !Object.hasOwn(settings, name))
  if (unknown.length > 0) {
    throw damaged(place, `unknown setting ${unknown.join(', ')}: expected ${settingNames.join(', ')}`)
  }
  const read = Object.entries(value).map(([name, given]) => {
    const kind: Kind<unknown> = settings[name as keyof Settings]
    const found = kind.read(given)
    if (found === undefined) throw damaged(place, `${name}: expected ${kind.expected}, got ${JSON.stringify(given)}`)
    return [name, found]
  })
  return Object.fromEntries(read) as StartSettings
}

function damaged(place: string, reason: string): HoldfastError {
  return new HoldfastError('INVALID_ARGUMENT', `configuration in ${place}: ${reason}`)
}
