import type { Command } from 'commander'
import { CONNECTION_OPTIONS } from '../../cli/output/help.js'
import { levelOf } from '../../cli/stability.js'

const HELP_WIDTH = 110
const CONNECTION_SECTION = new RegExp(`${CONNECTION_OPTIONS}\n(  .*\n)+`)

/** The subcommands of `command`, without hidden ones such as the one that shells call for completions. */
function subcommandsOf(command: Command): Command[] {
  const visible = command.createHelp().visibleCommands(command)
  return command.commands.filter((each) => visible.includes(each))
}

/** All commands below `command`, each group followed by its subcommands. */
export function descendantsOf(command: Command): Command[] {
  return subcommandsOf(command).flatMap((each) => [each, ...descendantsOf(each)])
}

/** The words that invoke a command, as in `holdfast node list`. */
export function pathOf(command: Command): string {
  return command.parent === null ? command.name() : `${pathOf(command.parent)} ${command.name()}`
}

/** The output of --help, at a width that does not depend on the terminal. */
export function helpOf(command: Command): string {
  const parts: string[] = []
  command.configureOutput({ writeOut: (text) => parts.push(text), getOutHelpWidth: () => HELP_WIDTH }).outputHelp()
  return parts.join('')
}

/** Generates docs/reference/cli.md from the help of all commands. */
export function renderReference(program: Command): string {
  const fenced = (text: string) => `\`\`\`text\n${text.trimEnd()}\n\`\`\``
  const link = (command: Command) => `[${command.name()}](#${pathOf(command).replaceAll(' ', '-')})`
  const markedLink = (command: Command) =>
    levelOf(command) === levelOf(command.parent!) ? link(command) : `${link(command)} (${levelOf(command)})`
  const index = subcommandsOf(program).map(
    (each) => `| ${link(each)} | ${each.description()} | ${each.commands.map(markedLink).join(', ')} |`,
  )
  const connectionOptions = CONNECTION_SECTION.exec(helpOf(program.commands.find((each) => each.name() === 'get')!))![0]
  const sections = descendantsOf(program).flatMap((command) => [
    `${command.parent === program ? '##' : '###'} ${pathOf(command)}`,
    fenced(
      helpOf(command)
        .replace(
          CONNECTION_SECTION,
          (section) =>
            `${CONNECTION_OPTIONS} --endpoints, --certs, --timeout (default: ${/(\w+)\)\n$/.exec(section)![1]})\n`,
        )
        .replace(/^ {2}(-h, --help|help) .*\n/gm, '')
        .replace('Options:\n\n', ''),
    ),
  ])
  const generalHelp = helpOf(program)
  const blocks = [
    '# Command line reference',
    '<!-- Generated from the help texts in cli/ by test/cli/documentation.test.ts. Do not edit. -->',
    'This page contains the `--help` output of every command. Commands and flags without a mark are [stable](stability.md).',
    ['| command | purpose | subcommands |', '|---|---|---|', ...index].join('\n'),
    '## Conventions',
    fenced(generalHelp.slice(generalHelp.lastIndexOf('\nKeys ') + 1)),
    'Every command that connects to a cluster has these options:',
    fenced(connectionOptions),
    ...sections,
  ]
  return `${blocks.join('\n\n')}\n`
}
