import type { Command } from 'commander'
import type { DeadLetter } from '../../src/app/index.js'
import { parseMessageId } from '../../src/app/model/entity/messages/message.js'
import { readDeadLetters } from '../../src/app/runtime/storage/inspect/dead-letters.js'
import { invalidArgument } from '../../src/common/base/arguments.js'
import { jsonOf, timeOf } from '../../src/platform/console/commit-text.js'
import { type AppCommandOptions, appOption, findTypes, withAppOf } from '../admin/apps.js'
import { clusterCommand, commandGroup, JSON_LINES } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { integer } from '../input/arguments.js'
import { EXIT_NOT_FOUND } from '../output/exit-codes.js'
import { printable } from '../output/printable.js'
import { writeLine } from '../output/terminal.js'

export function deadLetterCommand(context: Context): Command {
  const resend = clusterCommand('resend', {
    summary: 'send dead-lettered messages again',
    details: `
A message that fails again becomes a new dead letter. One whose reason is OUTCOME_UNKNOWN may have
run already, and is refused without --force. Exits with 1 if a dead letter does not exist.`,
    examples: ["holdfast dead-letter resend 'room/lobby#17.0' 'room/lobby#18.0'"],
    json: JSON_LINES,
  }).option('--force', 'also resend messages that may have run already')
  const discard = clusterCommand('discard', {
    summary: 'permanently delete dead-lettered messages',
    details: 'Exits with 1 if a dead letter does not exist.',
    examples: ["holdfast dead-letter discard 'room/lobby#17.0'"],
    json: JSON_LINES,
  })
  return commandGroup('dead-letter', {}, [
    listCommand(context),
    withRepair(context, 'resend', resend),
    withRepair(context, 'discard', discard),
  ])
}

function listCommand(context: Context): Command {
  const { terminal } = context
  return clusterCommand('list', {
    summary: 'list dead-lettered messages',
    details: `
It works without a running host. With --json it also prints the arguments of each message. For the
commits that a consumer could not handle, see \`holdfast consumer list\`.`,
    examples: ['holdfast dead-letter list', 'holdfast dead-letter list room --json --limit 0'],
    json: JSON_LINES,
  })
    .argument('[type]', 'only messages from this entity type or consumer')
    .option('--limit <n>', 'print at most this many, or all with 0', integer({ min: 0 }), 100)
    .addOption(appOption('only messages of this app'))
    .action((name: string | undefined, options: AppCommandOptions & { limit: number }) =>
      withCluster(context, options, async (db) => {
        let remaining = options.limit || Number.POSITIVE_INFINITY
        for (const sender of await findTypes(db, options, 'any', name)) {
          for await (const letter of readDeadLetters(db, sender)) {
            if (remaining === 0) return terminal.note(`there are more than ${options.limit}; --limit 0 prints all\n`)
            remaining--
            await writeLine(terminal, options.json ? jsonOf({ app: sender.app, ...letter }) : describe(letter))
          }
        }
      }),
    )
}

function describe({ id, sentAt, name, type, to, reason }: DeadLetter): string {
  return printable(`${id}  ${timeOf(sentAt)}  ${name} to ${type}/${to}  ${reason}`)
}

/** Adds the arguments, options and action that `resend` and `discard` share to `command`. */
function withRepair(context: Context, verb: 'resend' | 'discard', command: Command): Command {
  const done = verb === 'resend' ? 'resent' : 'discarded'
  return command
    .argument('<ids...>', 'dead letters of one type, as `holdfast dead-letter list` shows them')
    .addOption(appOption())
    .action(async (ids: string[], options: AppCommandOptions & { force?: true }) => {
      const { type } = parseMessageId(ids[0]!)
      const other = ids.find((id) => parseMessageId(id).type !== type)
      if (other !== undefined) throw invalidArgument('the message id', other, `one from ${type}, like the first`)
      await withAppOf(context, options, ['any', type], async (app) => {
        for (const id of ids) {
          const existed = await app[`${verb}DeadLetter`](id, { force: options.force })
          if (!existed) context.exitCode = EXIT_NOT_FOUND
          const text = printable(`${existed ? done : 'not found:'} ${id}`)
          await writeLine(context.terminal, options.json ? jsonOf({ id, [done]: existed }) : text)
        }
      })
    })
}
