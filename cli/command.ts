import { Command, Option } from 'commander'
import { formatDuration } from '../src/common/base/duration.js'
import { limits } from '../src/common/base/limits.js'
import { addressList, DEFAULT_ENDPOINT, duration } from './input/arguments.js'
import { CONNECTION_OPTIONS } from './output/help.js'

/** The help of a command, and how it differs from the defaults. The help is also the source of docs/reference/cli.md. */
interface CommandSpec {
  /** One line, shown in the list of subcommands. A top-level command has its summary in top-level.ts. */
  readonly summary?: string
  /** Shown below the options, with its line breaks as they are written. */
  readonly details?: string
  readonly examples?: readonly string[]
  /** The description of --json, or false if the command has no such flag. */
  readonly json?: string | false
  /** The default of --timeout. */
  readonly timeoutMs?: number
}

export const JSON_LINES = 'print one JSON object per line'

/** Creates a command that does not connect to a cluster. */
export function localCommand(name: string, { summary, details, examples, json = 'print JSON' }: CommandSpec): Command {
  const command = new Command(name)
  if (summary !== undefined) command.description(summary)
  if (json !== false) command.option('--json', json)
  if (details !== undefined) command.addHelpText('after', `\n${details.trim()}`)
  if (examples !== undefined) command.addHelpText('after', `\nExamples:\n  ${examples.join('\n  ')}`)
  return command
}

/** Creates a command that connects to a cluster. Its action receives the flags as `ClusterOptions`. */
export function clusterCommand(name: string, spec: CommandSpec): Command {
  const { timeoutMs = limits.defaultTimeoutMs } = spec
  const options = [
    new Option(
      '-e, --endpoints <host:port,…>',
      `client addresses of nodes; one reachable node is enough (default: HOLDFAST_ENDPOINTS, else ${DEFAULT_ENDPOINT})`,
    ).argParser(addressList),
    new Option('--certs <folder>', 'connect with TLS, using this certificate folder (default: HOLDFAST_CERTS)'),
    new Option('--timeout <duration>', 'time limit of each request, or of a stall in a slow transfer')
      .argParser(duration({ maxMs: limits.timeoutMsMax }))
      .default(timeoutMs, formatDuration(timeoutMs)),
  ]
  const command = localCommand(name, spec)
  for (const option of options) command.addOption(option.helpGroup(CONNECTION_OPTIONS))
  return command
}

/** Creates a noun such as `backup`, whose subcommands are its verbs. */
export function commandGroup(name: string, spec: CommandSpec, subcommands: readonly Command[]): Command {
  const group = localCommand(name, { ...spec, json: false })
  for (const subcommand of subcommands) group.addCommand(subcommand)
  return group
}
