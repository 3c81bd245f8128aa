import { Command, InvalidArgumentError, Option } from 'commander'
import { invalidArgument } from '../../src/common/base/arguments.js'
import { readConsumer } from '../../src/app/host/inspect/consumers.js'
import { type AppCommandOptions, storedKind, storedKinds, withApp, withAppOptions } from '../admin/apps.js'
import { type Context, withCluster } from '../context.js'
import { oneLine, table } from '../output/tables.js'
import { writeJson, writeLine } from '../output/terminal.js'

interface ConsumersOptions extends AppCommandOptions {
  readonly retry?: true
  readonly skip?: readonly [id: string, n: number]
}

export function consumersCommand(context: Context): Command {
  const command = new Command('consumers')
    .description('show how far consumers are behind, and what they have set aside')
    .argument('[name]', 'only this one')
    .option('--retry', 'try what it has set aside now')
    .addOption(
      new Option('--skip <id#n>', 'go on without this commit, for good').argParser(parseCommit).conflicts('retry'),
    )
  return withAppOptions(command)
    .addHelpText(
      'after',
      `
BEHIND and SET ASIDE count commits. GAPS: how often an entity's history had cut commits that the
consumer may not have had.

Examples:
  holdfast consumers
  holdfast consumers leaders --skip 't-17#4711'`,
    )
    .action((name: string | undefined, options: ConsumersOptions) =>
      withCluster(context, options, async (db) => {
        const { terminal } = context
        const { retry, skip, json } = options
        const kinds =
          name === undefined
            ? await storedKinds(db, options, 'consumer')
            : [await storedKind(db, options, name, 'consumer')]
        if (retry || skip) {
          if (name === undefined) throw invalidArgument('the consumer', name, 'its name')
          await withApp(db, { app: kinds[0]!.app, deadlineMs: options.deadline }, (app) => {
            return skip ? app.consumer(name).skip(...skip) : app.consumer(name).retry()
          })
          return json ? writeJson(terminal, {}) : writeLine(terminal, skip ? 'skipped' : 'it is trying again')
        }
        const all = await Promise.all(
          kinds.map(async (each) => ({ app: each.app, name: each.type, ...(await readConsumer(db, each)) })),
        )
        if (json) return writeJson(terminal, all)
        const rows = all.map(({ deadLetters, ...each }) => {
          return [
            each.app,
            each.name,
            each.source,
            each.partitions,
            each.lag,
            deadLetters.reduce((sum, { commits }) => sum + commits, 0),
            each.gaps,
          ]
        })
        const held = all.flatMap((each) =>
          each.deadLetters.map(({ id, revision, error }) => [each.name, `${id}#${revision}`, error].map(oneLine)),
        )
        await terminal.write(table(['APP', 'CONSUMER', 'OF', 'PARTS', 'BEHIND', 'SET ASIDE', 'GAPS'], rows))
        if (held.length > 0) await terminal.write(`\n${table(['CONSUMER', 'COMMIT', 'ERROR'], held)}`)
      }),
    )
}

function parseCommit(text: string): [string, number] {
  const [, id, n] = /^(.+)#(\d{1,15})$/s.exec(text) ?? []
  if (id === undefined) throw new InvalidArgumentError("Expected ID#N, as in 't-17#4711'.")
  return [id, Number(n)]
}
