import { Command } from 'commander'
import { certsOption } from './input/arguments.js'
import type { Context } from './context.js'
import { reportFailure } from './output/failure.js'
import { packageVersion } from './package-version.js'

/** In the order of the help. Commands are loaded on demand, to start quickly and save memory. */
const commands: Readonly<Record<string, () => Promise<(context: Context) => Command>>> = {
  dev: async () => (await import('./commands/dev.js')).devCommand,
  start: async () => (await import('./commands/start.js')).startCommand,
  init: async () => (await import('./commands/init.js')).initCommand,
  status: async () => (await import('./commands/status.js')).statusCommand,
  nodes: async () => (await import('./commands/nodes.js')).nodesCommand,
  node: async () => (await import('./commands/node-rejoin.js')).nodeCommand,
  recover: async () => (await import('./commands/recover.js')).recoverCommand,
  backup: async () => (await import('./commands/backup.js')).backupCommand,
  backups: async () => (await import('./commands/backups.js')).backupsCommand,
  restore: async () => (await import('./commands/restore.js')).restoreCommand,
  resume: async () => (await import('./commands/resume.js')).resumeCommand,
  fork: async () => (await import('./commands/fork.js')).forkCommand,
  cert: async () => (await import('./commands/cert.js')).certCommand,
  user: async () => (await import('./commands/user.js')).userCommand,
  role: async () => (await import('./commands/role.js')).roleCommand,
  login: async () => (await import('./commands/login.js')).loginCommand,
  whoami: async () => (await import('./commands/whoami.js')).whoamiCommand,
  ranges: async () => (await import('./commands/ranges.js')).rangesCommand,
  get: async () => (await import('./commands/get.js')).getCommand,
  put: async () => (await import('./commands/put.js')).putCommand,
  add: async () => (await import('./commands/add.js')).addCommand,
  del: async () => (await import('./commands/del.js')).delCommand,
  scan: async () => (await import('./commands/scan.js')).scanCommand,
  watch: async () => (await import('./commands/watch.js')).watchCommand,
  split: async () => (await import('./commands/split.js')).splitCommand,
  transfer: async () => (await import('./commands/transfer.js')).transferCommand,
  placement: async () => (await import('./commands/placement.js')).placementCommand,
  explain: async () => (await import('./commands/explain.js')).explainCommand,
  drain: async () => (await import('./commands/drain.js')).drainCommand,
  decommission: async () => (await import('./commands/decommission.js')).decommissionCommand,
  import: async () => (await import('./commands/import.js')).importCommand,
  export: async () => (await import('./commands/export.js')).exportCommand,
  hosts: async () => (await import('./commands/hosts.js')).hostsCommand,
  entities: async () => (await import('./commands/entities.js')).entitiesCommand,
  entity: async () => (await import('./commands/entity.js')).entityCommand,
  call: async () => (await import('./commands/call.js')).callCommand,
  runs: async () => (await import('./commands/runs.js')).runsCommand,
  run: async () => (await import('./commands/run.js')).runCommand,
  consumers: async () => (await import('./commands/consumers.js')).consumersCommand,
  console: async () => (await import('./commands/console.js')).consoleCommand,
  check: async () => (await import('./commands/check.js')).checkCommand,
  debug: async () => (await import('./commands/debug.js')).debugCommand,
  bench: async () => (await import('./commands/bench.js')).benchCommand,
}

/** Runs a command line (without node and script) and returns the exit code. Never rejects. */
export async function runCli(argv: readonly string[], context: Context): Promise<number> {
  try {
    const program = await createProgram(argv[0], context)
    await program.parseAsync([...argv], { from: 'user' })
    return context.exitCode
  } catch (error) {
    return reportFailure(context.terminal, error, argv.includes('--json'))
  }
}

/**
 * Loads only the command that was named. For the general help, completion and suggestions after a typing error it loads
 * all of them.
 */
async function createProgram(named: string | undefined, context: Context): Promise<Command> {
  const program = new Command('holdfast')
    .description('A Raft-replicated, sharded, disk-durable key-value store, with entities and workflows on it')
    .version(packageVersion())
    .exitOverride()
    .configureOutput({
      writeOut: (text) => void context.terminal.write(text),
      writeErr: (text) => context.terminal.note(text),
    })
    .showHelpAfterError('(use --help for usage and examples)')
    .addHelpText(
      'after',
      `
Keys: an argument is a string key, unless it begins with [: then it is a tuple key in JSON, as in
'["user",7]'.

With TLS: --certs or HOLDFAST_CERTS; to be known by a secret also HOLDFAST_USER and HOLDFAST_PASSWORD, or HOLDFAST_TOKEN.

Exit codes: 0 success, 1 not found or a condition failed, 2 wrong usage, 3 unavailable or deadline exceeded,
4 outcome unknown, 5 refused.`,
    )
  if (named === '--version' || named === '-V') return program
  const isNamed = named !== undefined && Object.hasOwn(commands, named)
  for (const load of isNamed ? [commands[named]!] : Object.values(commands)) {
    const create = await load()
    program.addCommand(fitted(create(context), program))
  }
  if (isNamed) return program
  const { default: tab } = await import('@bomb.sh/tab/commander')
  tab(program, { completionCommandName: 'completion' })
  program.commands
    .find((command) => command.name() === 'completion')!
    .description('print a script that completes commands and options in a shell')
    .addHelpText(
      'after',
      `
Examples:
  source <(holdfast completion bash)      # in ~/.bashrc; the same with zsh in ~/.zshrc
  holdfast completion fish | source       # in ~/.config/fish/config.fish`,
    )
  return program
}

/** Whatever connects to a cluster can do so with TLS. */
function fitted(command: Command, parent: Command): Command {
  command.copyInheritedSettings(parent)
  if (command.options.some(({ long }) => long === '--endpoint')) command.addOption(certsOption())
  for (const each of command.commands) fitted(each, command)
  return command
}
