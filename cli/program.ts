import { Command, Help } from 'commander'
import { packageVersion } from '../src/common/process/package.js'
import { CONNECTION_OPTIONS } from './command.js'
import type { Context } from './context.js'
import { reportFailure } from './output/failure.js'

type CommandLoader = () => Promise<(context: Context) => Command>

/** The top-level commands under their help headings. They are loaded on demand, to start quickly and save memory. */
const COMMANDS: Readonly<Record<string, Record<string, CommandLoader>>> = {
  'Getting started:': {
    new: async () => (await import('./commands/new.js')).newCommand,
    dev: async () => (await import('./commands/dev.js')).devCommand,
  },
  'Keys and values:': {
    get: async () => (await import('./commands/get.js')).getCommand,
    put: async () => (await import('./commands/put.js')).putCommand,
    delete: async () => (await import('./commands/delete.js')).deleteCommand,
    increment: async () => (await import('./commands/increment.js')).incrementCommand,
    expire: async () => (await import('./commands/expire.js')).expireCommand,
    scan: async () => (await import('./commands/scan.js')).scanCommand,
    count: async () => (await import('./commands/count.js')).countCommand,
    watch: async () => (await import('./commands/watch.js')).watchCommand,
    lock: async () => (await import('./commands/lock.js')).lockCommand,
    import: async () => (await import('./commands/import.js')).importCommand,
    export: async () => (await import('./commands/export.js')).exportCommand,
  },
  'Running a cluster:': {
    start: async () => (await import('./commands/start.js')).startCommand,
    init: async () => (await import('./commands/init.js')).initCommand,
    status: async () => (await import('./commands/status.js')).statusCommand,
    node: async () => (await import('./commands/node.js')).nodeCommand,
    range: async () => (await import('./commands/range.js')).rangeCommand,
    placement: async () => (await import('./commands/placement.js')).placementCommand,
    backup: async () => (await import('./commands/backup.js')).backupCommand,
    recovery: async () => (await import('./commands/recovery.js')).recoveryCommand,
  },
  'Deploying apps:': {
    deploy: async () => (await import('./commands/deploy.js')).deployCommand,
    rollback: async () => (await import('./commands/deploy.js')).rollbackCommand,
    logs: async () => (await import('./commands/logs.js')).logsCommand,
    release: async () => (await import('./commands/release.js')).releaseCommand,
    env: async () => (await import('./commands/env.js')).envCommand,
    runner: async () => (await import('./commands/runner.js')).runnerCommand,
  },
  'Apps:': {
    app: async () => (await import('./commands/app.js')).appCommand,
    host: async () => (await import('./commands/host.js')).hostCommand,
    entity: async () => (await import('./commands/entity.js')).entityCommand,
    index: async () => (await import('./commands/indexes.js')).indexCommand,
    workflow: async () => (await import('./commands/workflow.js')).workflowCommand,
    invoke: async () => (await import('./commands/invoke.js')).invokeCommand,
    schedule: async () => (await import('./commands/schedule.js')).scheduleCommand,
    limit: async () => (await import('./commands/limit.js')).limitCommand,
    consumer: async () => (await import('./commands/consumer.js')).consumerCommand,
    outbox: async () => (await import('./commands/outbox.js')).outboxCommand,
    'dead-letter': async () => (await import('./commands/dead-letter.js')).deadLetterCommand,
  },
  'Security:': {
    cert: async () => (await import('./commands/cert.js')).certCommand,
    user: async () => (await import('./commands/user.js')).userCommand,
    role: async () => (await import('./commands/role.js')).roleCommand,
    auth: async () => (await import('./commands/auth.js')).authCommand,
  },
  'Tools:': {
    console: async () => (await import('./commands/console.js')).consoleCommand,
    bench: async () => (await import('./commands/bench.js')).benchCommand,
    debug: async () => (await import('./commands/debug.js')).debugCommand,
  },
}

const GENERAL_HELP = `
Run "holdfast COMMAND --help" for the subcommands, options and examples of a command.

Keys        A key is a string, unless it begins with [. Then it is a tuple in JSON: '["user",7]'.
Durations   Milliseconds, or a number with a unit: 500ms, 5s, 10m, 2h, 7d.
Sizes       Bytes, or a number with a unit: 256B, 4KiB, 64MiB, 1GiB.
TLS         Pass --certs or set HOLDFAST_CERTS. Without a client certificate, also set
            HOLDFAST_USER and HOLDFAST_PASSWORD, or HOLDFAST_TOKEN.
Exit codes  0 success, 1 not found or condition failed, 2 usage error, 3 unavailable or timed out,
            4 outcome unknown, 5 rejected.`

/** Runs a command line, given without the paths of Node.js and the script, and returns its exit code. Never rejects. */
export async function runCli(argv: readonly string[], context: Context): Promise<number> {
  try {
    const program = await createProgram(context, argv[0])
    await program.parseAsync([...argv], { from: 'user' })
    return context.exitCode
  } catch (error) {
    const options = argv.includes('--') ? argv.slice(0, argv.indexOf('--')) : argv
    return reportFailure(context.terminal, error, options.includes('--json'))
  }
}

/**
 * Builds the command tree. If `firstArgument` names a command, only that one is loaded. Otherwise all are, for the general
 * help, for shell completion, and for suggestions after a typing error.
 */
export async function createProgram(context: Context, firstArgument?: string): Promise<Command> {
  const program = new Command('holdfast')
    .description('A replicated, sharded, durable key-value store, with entities and workflows on top')
    .version(packageVersion())
    .enablePositionalOptions()
    .addHelpText('after', GENERAL_HELP)
  const all = Object.entries(COMMANDS).flatMap(([heading, loaders]) =>
    Object.entries(loaders).map(([name, load]) => ({ heading, name, load })),
  )
  const named = all.filter(({ name }) => name === firstArgument)
  const needsAll = named.length === 0 && firstArgument !== '--version' && firstArgument !== '-V'
  for (const { heading, load } of needsAll ? all : named) {
    const create = await load()
    program.addCommand(create(context).helpGroup(heading))
  }
  if (needsAll) await addCompletion(program.commandsGroup('Tools:').helpCommand(true))
  configureTree(program, context)
  return program
}

async function addCompletion(program: Command): Promise<void> {
  const { default: tab } = await import('@bomb.sh/tab/commander')
  tab(program, { completionCommandName: 'completion' })
  program.commands
    .find((command) => command.name() === 'completion')!
    .description('print a shell completion script')
    .addHelpText(
      'after',
      `
Examples:
  source <(holdfast completion bash)      # in ~/.bashrc; likewise with zsh in ~/.zshrc
  holdfast completion fish | source       # in ~/.config/fish/config.fish`,
    )
}

/** Makes a command and its subcommands print to the context's terminal, and throw instead of exiting the process. */
function configureTree(command: Command, context: Context): void {
  command
    .exitOverride()
    .showHelpAfterError('(use --help for usage and examples)')
    .configureHelp({ subcommandTerm: (subcommand) => subcommand.name(), groupItems: connectionOptionsLast })
    .configureOutput({
      writeOut: (text) => void context.terminal.write(text),
      writeErr: (text) => context.terminal.note(text),
      outputError: (text, write) => write(text + dashHint(command, text)),
    })
  for (const subcommand of command.commands) configureTree(subcommand, context)
}

const connectionOptionsLast: Help['groupItems'] = (...args) => {
  const groups = [...new Help().groupItems(...args)]
  return new Map(groups.sort(([a], [b]) => Number(a === CONNECTION_OPTIONS) - Number(b === CONNECTION_OPTIONS)))
}

/** An "unknown option" may be an argument given by its name, or a key or value that begins with a dash. */
function dashHint(command: Command, error: string): string {
  const [, text] = /unknown option '(.*)'/s.exec(error) ?? []
  if (text === undefined || command.registeredArguments.length === 0) return ''
  if (command.registeredArguments.some((argument) => text === `--${argument.name()}`))
    return `(the ${text.slice(2)} is an argument of this command: leave out ${text})\n`
  return `(to pass it as an argument, end the options with -- first: … -- ${text.includes('\n') ? 'VALUE' : text})\n`
}
