import type { Command } from 'commander'
import type { WaitingMessage } from '../../src/app/index.js'
import { listWaitingMessages } from '../../src/app/runtime/storage/inspect/outbox.js'
import { jsonOf, timeOf } from '../../src/platform/console/commit-text.js'
import {
  type AppCommandOptions,
  appOption,
  type EntityName,
  entityArgument,
  findTypes,
  withAppOf,
} from '../admin/apps.js'
import { clusterCommand, commandGroup, JSON_LINES } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { integer } from '../input/arguments.js'
import { printable } from '../output/printable.js'
import { writeLine, writeResult } from '../output/terminal.js'

export function outboxCommand(context: Context): Command {
  return commandGroup('outbox', {}, [listCommand(context), discardCommand(context)])
}

function listCommand(context: Context): Command {
  const { terminal } = context
  return clusterCommand('list', {
    summary: 'list messages that have not been delivered yet',
    details: `
It works without a running host, and includes the messages of deleted entities. With --json it also
prints the arguments of each message.`,
    examples: ['holdfast outbox list', 'holdfast outbox list room/lobby --json --limit 0'],
    json: JSON_LINES,
  })
    .argument('[sender]', 'only messages from this type, or from this type/id')
    .option('--limit <n>', 'print at most this many, or all with 0', integer({ min: 0 }), 100)
    .addOption(appOption('only messages of this app'))
    .action((sender: string | undefined, options: AppCommandOptions & { limit: number }) =>
      withCluster(context, options, async (db) => {
        const [, name = sender, id] = /^([^/]+)\/(.+)$/s.exec(sender ?? '') ?? []
        let remaining = options.limit || Number.POSITIVE_INFINITY
        for (const type of await findTypes(db, options, 'any', name)) {
          for await (const message of listWaitingMessages(db, type, id)) {
            if (remaining === 0) return terminal.note(`there are more than ${options.limit}; --limit 0 prints all\n`)
            remaining--
            await writeLine(terminal, options.json ? jsonOf({ app: type.app, ...message }) : describe(message))
          }
        }
      }),
    )
}

function describe({ id, sentAt, name, type, to }: WaitingMessage): string {
  return printable(`${id}  ${timeOf(sentAt)}  ${name} to ${type}/${to}`)
}

function discardCommand(context: Context): Command {
  return clusterCommand('discard', {
    summary: 'permanently drop the messages that wait for a receiver',
    details: `
The sender's onRejected handler does not run. A message that is on its way may still arrive. A host
of the sender must be running.`,
    examples: ['holdfast outbox discard room/lobby inbox/ann', 'holdfast outbox discard shop/main analytics'],
  })
    .addArgument(entityArgument('<type/id>', 'the sender: an entity, even a deleted one, or a consumer partition'))
    .argument('<receiver>', 'a type, or one type/id')
    .addOption(appOption())
    .action(async ({ type, id }: EntityName, to: string, options: AppCommandOptions) => {
      const discarded = await withAppOf(context, options, ['any', type], (app) =>
        app.discardWaitingMessages(type, id, { to }),
      )
      await writeResult(context.terminal, options, { discarded }, `discarded ${discarded}`)
    })
}
