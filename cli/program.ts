import { Command, CommanderError } from 'commander'
import { packageVersion } from '../src/common/process/package.js'
import type { Context } from './context.js'
import { EXIT_SUCCESS, EXIT_USAGE } from './output/exit-codes.js'
import { connectionOptionsLast } from './output/help.js'
import { showLevels } from './stability.js'
import { TOP_LEVEL_COMMANDS } from './top-level.js'

const GENERAL_HELP = `
Run "holdfast COMMAND --help" for the subcommands, options and examples of a command.

Keys        A key is a string, unless it begins with [. Then it is a tuple in JSON: '["user",7]'.
Durations   Milliseconds, or a number with a unit: 500ms, 5s, 10m, 2h, 7d.
Sizes       Bytes, or a number with a unit: 256B, 4KiB, 64MiB, 1GiB.
TLS         Pass --certs or set HOLDFAST_CERTS. Without a client certificate, also set
            HOLDFAST_USER and HOLDFAST_PASSWORD, or HOLDFAST_TOKEN.
Exit codes  0 success, 1 not found or condition failed, 2 usage error, 3 unavailable or timed out,
            4 outcome unknown, 5 rejected.
Stability   Scripts can rely on commands and flags without a mark. An [experimental] one may change
            after a release that warns of it, and a [diagnostic] one in any release. Tables are for
            people, so parse --json instead. See docs/reference/stability.md.`

/** Runs a command line, given without the paths of Node.js and the script, and returns its exit code. Never rejects. */
export async function runCli(argv: readonly string[], context: Context): Promise<number> {
  try {
    const program = await createProgram(context, argv)
    await program.parseAsync([...argv], { from: 'user' })
    return context.exitCode
  } catch (error) {
    // Commander has already printed its message, or the help.
    if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT_SUCCESS : EXIT_USAGE
    const { reportFailure } = await import('./output/failure.js')
    const options = argv.includes('--') ? argv.slice(0, argv.indexOf('--')) : argv
    return reportFailure(context.terminal, error, options.includes('--json'))
  }
}

/**
 * Builds the command tree for a command line, or the whole tree without one. A command that the line cannot reach has only
 * its name and summary, which is enough for the general help and for suggestions after a typing error.
 */
export async function createProgram(context: Context, argv?: readonly string[]): Promise<Command> {
  const program = new Command('holdfast')
    .description('A replicated, sharded, durable key-value store, with entities and workflows on top')
    .version(packageVersion())
    .enablePositionalOptions()
    .addHelpText('after', GENERAL_HELP)
  const named = argv === undefined ? undefined : commandNamedBy(argv)
  const needsAll = argv === undefined || named === 'completion' || named === 'complete'
  for (const [heading, commands] of Object.entries(TOP_LEVEL_COMMANDS)) {
    for (const [name, { summary, load }] of Object.entries(commands)) {
      const create = needsAll || name === named ? await load() : () => new Command(name)
      program.addCommand(create(context).description(summary).helpGroup(heading))
    }
  }
  const isNamedLoaded = program.commands.some((command) => command.name() === named)
  if (!isNamedLoaded) await addCompletion(program.commandsGroup('Tools:').helpCommand(true))
  showLevels(program)
  configureTree(program, context)
  return program
}

/** No option of the program itself takes a value, so the first other word is the command. */
function commandNamedBy(argv: readonly string[]): string | undefined {
  const [first, second] = argv.filter((word) => !word.startsWith('-'))
  return first === 'help' ? second : first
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

/** An "unknown option" may be an argument given by its name, or a key or value that begins with a dash. */
function dashHint(command: Command, error: string): string {
  const [, text] = /unknown option '(.*)'/s.exec(error) ?? []
  if (text === undefined || command.registeredArguments.length === 0) return ''
  if (command.registeredArguments.some((argument) => text === `--${argument.name()}`))
    return `(the ${text.slice(2)} is an argument of this command: leave out ${text})\n`
  return `(to pass it as an argument, end the options with -- first: … -- ${text.includes('\n') ? 'VALUE' : text})\n`
}
