import { parseArgs } from 'node:util'

/** A numeric command line option. `value` is its default. */
export interface NumberSetting {
  readonly value: number
  readonly min: number
  readonly max: number
  readonly about: string
}

/** A string command line option. `value` is its default. */
export interface StringSetting {
  readonly value: string
  readonly about: string
}

/** A command's options by name. A plain string declares a boolean flag and is its help text. */
type Settings = Readonly<Record<string, NumberSetting | StringSetting | string>>

type SettingValues<S extends Settings> = {
  readonly [Name in keyof S]: S[Name] extends NumberSetting ? number : S[Name] extends StringSetting ? string : boolean
}

export interface CommandSpec<S extends Settings> {
  /** As in `npm run NAME`, including the words after it that select this command: 'bench -- large'. */
  readonly name: string
  readonly about: string
  readonly settings: S
  /** Time limit for the whole run; exceeding it is a failure. */
  readonly secondsMax: (settings: SettingValues<S>) => number
}

/** Collects clean-up actions, which run in reverse order however the run ends. */
export class Scope {
  readonly #cleanups: { description: string; action: () => Promise<unknown> | unknown }[] = []

  defer(description: string, action: () => Promise<unknown> | unknown): void {
    this.#cleanups.push({ description, action })
  }

  /** Runs all cleanup actions, and prints the errors of those that fail. */
  async close(): Promise<void> {
    for (let next = this.#cleanups.pop(); next !== undefined; next = this.#cleanups.pop()) {
      try {
        await next.action()
      } catch (error) {
        console.error(`cleanup of ${next.description} failed: ${messageOf(error)}`)
      }
    }
  }
}

/** Thrown if this machine lacks something that the command needs. */
export class SkipError extends Error {}

/** Thrown if the options are invalid. */
export class UsageError extends Error {}

/**
 * The entry point of a test or benchmark command. It parses the options, handles `--help`, enforces the time limit, and
 * always cleans up. `main` resolves to the violations found, or to null if it only measures.
 *
 * The process exits with 0 on success, 1 after a violation or failure, 2 after a usage error, and 130 after Ctrl-C. A
 * skipped command exits with 0, or with 1 if HOLDFAST_NO_SKIP=1.
 */
export async function runCommand<const S extends Settings>(
  spec: CommandSpec<S>,
  main: (settings: SettingValues<S>, scope: Scope) => Promise<readonly string[] | null>,
): Promise<never> {
  const settings = readSettings(spec)
  const scope = new Scope()
  let isExiting = false
  const exit = async (code: number, line: string | null): Promise<void> => {
    if (isExiting) return
    isExiting = true
    if (line !== null) console.log(line)
    await scope.close()
    process.exit(code)
  }
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const)
    process.on(signal, () => void exit(130, `${signal}: cleaning up`))
  process.on('uncaughtException', (error) => void exit(1, `${spec.name}: ${error.stack ?? error.message}`))
  const secondsMax = spec.secondsMax(settings)
  setTimeout(() => void exit(1, `${spec.name}: timed out after ${secondsMax} s`), secondsMax * 1_000).unref()
  try {
    const violations = await main(settings, scope)
    if (violations === null) await exit(0, null)
    for (const violation of violations ?? []) console.log(`VIOLATION ${violation}`)
    if (violations !== null)
      await exit(
        violations.length === 0 ? 0 : 1,
        violations.length === 0 ? 'no violations' : `${violations.length} violations`,
      )
  } catch (error) {
    if (error instanceof SkipError) {
      const isFailure = process.env.HOLDFAST_NO_SKIP === '1'
      await exit(
        isFailure ? 1 : 0,
        `skipped: ${error.message}${isFailure ? ' (a failure because HOLDFAST_NO_SKIP=1)' : ''}`,
      )
    } else if (error instanceof UsageError) await exit(2, `${spec.name}: ${error.message}`)
    else await exit(1, `${spec.name}: ${detailsOf(error)}`)
  }
  // A signal or the time limit has already started the shutdown.
  return new Promise<never>(() => {})
}

function readSettings<S extends Settings>(spec: CommandSpec<S>): SettingValues<S> {
  const entries = Object.entries(spec.settings)
  const options = Object.fromEntries(
    entries.map(([name, setting]) => [name, { type: typeof setting === 'string' ? 'boolean' : 'string' } as const]),
  )
  try {
    const { values } = parseArgs({ options: { ...options, help: { type: 'boolean' } } })
    if (values.help === true) {
      console.log(helpText(spec))
      process.exit(0)
    }
    const raw = values as Readonly<Record<string, string | boolean | undefined>>
    return Object.fromEntries(
      entries.map(([name, setting]) => [name, parseSetting(name, raw[name], setting)]),
    ) as SettingValues<S>
  } catch (error) {
    console.error(`${messageOf(error)}\n\n${helpText(spec)}`)
    process.exit(2)
  }
}

function parseSetting(
  name: string,
  raw: string | boolean | undefined,
  setting: NumberSetting | StringSetting | string,
): number | string | boolean {
  if (typeof setting === 'string') return raw === true
  if (typeof setting.value === 'string') return raw === undefined ? setting.value : String(raw)
  const { value, min, max } = setting as NumberSetting
  const number = raw === undefined ? value : Number(raw)
  if (number >= min && number <= max) return number
  throw new Error(`--${name}: expected ${min} to ${max}, got ${raw}`)
}

function helpText<S extends Settings>({ name, about, settings }: CommandSpec<S>): string {
  const rows = Object.entries(settings).map(([flag, setting]) => {
    if (typeof setting === 'string') return `  --${flag.padEnd(16)} ${setting}`
    const { value, about: description } = setting
    const bounds =
      typeof value === 'number' ? `; ${(setting as NumberSetting).min} to ${(setting as NumberSetting).max}` : ''
    const defaultText = value === '' ? '' : ` (default ${value}${bounds})`
    return `  --${`${flag} ${bounds === '' ? '<word>' : '<n>'}`.padEnd(16)} ${description}${defaultText}`
  })
  const line = name.includes(' -- ') ? name : `${name} --`
  return `npm run ${line} [options]\n\n${about}\n\n${rows.join('\n')}\n  --${'help'.padEnd(16)} this text`
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}

/** The error message with its causes. */
function detailsOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  const { cause, stack } = error
  return cause === undefined ? (stack ?? error.message) : `${stack}\n  because: ${messageOf(cause)}`
}
